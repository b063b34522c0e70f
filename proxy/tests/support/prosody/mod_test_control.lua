-- Loads mod_roompin with a clock that tests can advance, and does on command what other plugins can do.
local async = require "util.async";
local http_server = require "net.http.server";
local moduleapi = require "core.moduleapi";
local modulemanager = require "core.modulemanager";
local sessionmanager = require "core.sessionmanager";
local st = require "util.stanza";
local time = require "util.time";

local TICK_INTERVAL = 0.25;
local SWEEP_INTERVAL = 2;

local muc = module:depends "muc";

local monotonic = time.monotonic;
local skipped = 0;
time.monotonic = function() return monotonic() + skipped; end;

-- The feed's clock advances only with its ticks, so `run` needs their timer.
local tick;
local sweep;
local add_timer = moduleapi.add_timer;
moduleapi.add_timer = function(self, delay, callback)
    if delay == TICK_INTERVAL then tick = callback; end
    if delay == SWEEP_INTERVAL then sweep = callback; end
    return add_timer(self, delay, callback);
end;
if not module:get_option_boolean("test_without_roompin") then assert(modulemanager.load(module.host, "roompin")); end
moduleapi.add_timer = add_timer;

local resume_join;

--- Ends a session that has lost its client, as Prosody's and the web server's timeouts do.
---@param address string
local function expire(address)
    local session = prosody.full_sessions[address];
    if not session then return; end
    if session.requests then return session:close(); end

    -- With stream management, the first call only starts the hibernation.
    if not session.hibernating then sessionmanager.destroy_session(session, "closed"); end
    rawset(session, "resumption_token", nil);
    sessionmanager.destroy_session(session, "Hibernating too long");
end

--- Waits for the chains of timers that earlier stanzas have started.
local function settle()
    for _ = 1, 4 do
        local wait, done = async.waiter();
        module:add_timer(0.001, function() done(); end);
        wait();
    end
end

--- Returns a room's protection and occupants, or an empty string if it does not exist.
---@param room table?
---@return string
local function describe(room)
    if not room or room._data.destroyed then return ""; end

    local parts = { room:get_password() and "password" or "-", room:get_members_only() and "lobby" or "-" };
    for nick, occupant in room:each_occupant() do table.insert(parts, nick:match("/(.*)") .. "=" .. occupant.role); end
    table.sort(parts);
    return table.concat(parts, " ");
end

--- Lists a room's subject, breakout rooms, polls, keys of metadata, and whether its timer is an old one.
---@param room table
---@return string
local function list_content(room)
    local _, subject = room:get_subject();
    local parts = { subject ~= "" and subject or nil };

    for _, name in pairs(room._data.breakout_rooms or {}) do table.insert(parts, name); end
    for _, poll in ipairs(room.polls.order) do table.insert(parts, poll.pollId); end
    for key in pairs(room.jitsiMetadata or {}) do table.insert(parts, key); end
    if tonumber(room.created_timestamp) < (os.time() - 3600) * 1000 then table.insert(parts, "timer"); end

    table.sort(parts);
    return table.concat(parts, " ");
end

-- Stands in for Jitsi's component for polls.
module:hook("muc-room-created", function(event) event.room.polls = { by_id = {}, order = {}, count = 0 }; end);

---@type table<string, fun(value: string, session: table, room: table): string?>
local commands = {
    -- The module takes skipped time for a stall of Prosody, whereas `run` also counts against the replicas.
    skip = function(seconds) skipped = skipped + tonumber(seconds); end,
    run = function(seconds)
        for _ = 1, tonumber(seconds) / TICK_INTERVAL do
            skipped = skipped + TICK_INTERVAL;
            tick();
        end
    end,
    sweep = function() sweep(); end,
    settle = settle,
    describe = function(_, _, room) return describe(room); end,
    content = function(_, _, room) return list_content(room); end,
    expire = expire,
    close = function(address) prosody.full_sessions[address]:close("reset"); end,
    unload = function() modulemanager.unload(module.host, "roompin"); end,
    reload = function() assert(modulemanager.reload(module.host, "roompin")); end,

    set_token = function(token, session) session.auth_token = token; end,
    set_feature = function(name, session) session.jitsi_meet_context_features = { [name] = true }; end,
    set_password = function(password, _, room) room:set_password(password); end,
    set_meeting_id = function(meeting_id, _, room) room._data.meetingId = meeting_id; end,
    set_members_only = function(_, _, room) room:set_members_only(true); end,
    close_poll = function(poll_id, _, room) room.polls.by_id[poll_id].closed = true; end,
    add_poll = function(bytes, _, room)
        table.insert(room.polls.order, { pollId = "poll" .. #room.polls.order, question = ("?"):rep(tonumber(bytes)) });
    end,
    set_jicofo = function(fault) module:context("focus.meet.test"):fire_event("test-fault", fault); end,
    create_lobby = function(_, _, room) prosody.events.fire_event("create-lobby-room", { room = room }); end,
    -- Makes the module check a room, unless its own timer has already closed that.
    announce = function(_, _, room)
        if room then room:broadcast_message(st.message({ type = "groupchat", from = room.jid })); end
    end,
    kick = function(nick, _, room) assert(room:set_role(true, nick, nil)); end,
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
    local result = commands[attr.command](attr.value, event.origin, muc.get_room_from_jid(attr.room));

    event.origin.send(st.reply(event.stanza):text_tag("result", result or "", { xmlns = "test" }));
    return true;
end);

-- Responds after the timers that are already due. Prosody serves all ready sockets before it runs them.
http_server.add_handler("GET /due-timers", function(event)
    module:add_timer(0.001, function() event.response:send(""); end);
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

-- Stands in for a long queue of the pacer.
add_action("hold_presence", "presence/full", 1, function() return true; end);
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
