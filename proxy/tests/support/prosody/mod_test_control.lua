-- Loads mod_roompin with a clock that tests can advance, and does on command what other plugins can do.
local async = require "util.async";
local moduleapi = require "core.moduleapi";
local modulemanager = require "core.modulemanager";
local st = require "util.stanza";
local time = require "util.time";

local TICK_INTERVAL = 0.25;

local muc = module:depends "muc";

local monotonic = time.monotonic;
local skipped = 0;
time.monotonic = function() return monotonic() + skipped; end;

-- The feed's clock advances only with its ticks, so `run` needs their timer.
local tick;
local add_timer = moduleapi.add_timer;
moduleapi.add_timer = function(self, delay, callback)
    if delay == TICK_INTERVAL then tick = callback; end
    return add_timer(self, delay, callback);
end;
assert(modulemanager.load(module.host, "roompin"));
moduleapi.add_timer = add_timer;

local resume_join;

---@type table<string, fun(value: string, session: table, room: table)>
local commands = {
    -- The module takes skipped time for a stall of Prosody, whereas `run` also counts against the replicas.
    skip = function(seconds) skipped = skipped + tonumber(seconds); end,
    run = function(seconds)
        for _ = 1, tonumber(seconds) / TICK_INTERVAL do
            skipped = skipped + TICK_INTERVAL;
            tick();
        end
    end,
    close = function(address) prosody.full_sessions[address]:close("reset"); end,
    unload = function() modulemanager.unload(module.host, "roompin"); end,

    set_token = function(token, session) session.auth_token = token; end,
    set_feature = function(name, session) session.jitsi_meet_context_features = { [name] = true }; end,
    set_password = function(password, _, room) room:set_password(password); end,
    set_members_only = function(_, _, room) room:set_members_only(true); end,
    announce = function(_, _, room) room:broadcast_message(st.message({ type = "groupchat", from = room.jid })); end,
    demote = function(_, session, room) room:set_affiliation(true, session.full_jid, "member"); end,

    -- Stands in for Jitsi's module, which sends the password to the visitor nodes.
    enable_visitors = function()
        local modules = modulemanager.get_modules(module.host);
        modules.visitors = { module = module };
        module:hook("jitsi-lobby-disabled", function(event)
            module:log("debug", "Visitors need the password %s", event.room:get_password());
        end);
    end,

    -- Selects one of the actions below for the sender's next join.
    on_join = function(action, session) session.test_action = action; end,
    resume_join = function() resume_join(); end,
};

module:hook("iq-set/host/test:control", function(event)
    local attr = event.stanza.tags[1].attr;
    commands[attr.command](attr.value, event.origin, muc.get_room_from_jid(attr.room));

    event.origin.send(st.reply(event.stanza));
    return true;
end);

---@param name string
---@param event_name string
---@param priority number
---@param action fun(event: table): boolean?
local function add_action(name, event_name, priority, action)
    module:hook(event_name, function(event)
        if event.origin.test_action ~= name then return; end

        event.origin.test_action = nil;
        return action(event);
    end, priority);
end

---@param event table
local function suspend(event)
    local wait;
    wait, resume_join = async.waiter();
    event.origin.send(st.message({ from = module.host }):tag("suspended"));
    wait();
end

---@param event table
local function lock(event)
    event.room:set_password("plugin");
end

add_action("suspend_early", "muc-occupant-pre-join", 99, suspend);
add_action("suspend", "muc-occupant-pre-join", 1, suspend);
add_action("lock", "muc-occupant-pre-join", 1, lock);
add_action("lock_afterwards", "muc-occupant-joined", 1, lock);
add_action("destroy_lobby", "muc-occupant-joined", 1, function(event)
    prosody.events.fire_event("destroy-lobby-room", { room = event.room });
end);
add_action("refuse", "muc-occupant-pre-join", 1, function(event)
    event.origin.send(st.error_reply(event.stanza, "cancel", "not-allowed"));
    return true;
end);
