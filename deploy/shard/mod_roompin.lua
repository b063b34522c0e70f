-- Lets a Jitsi meeting keep its password, lobby, moderators, moderation and subject when Roompin moves it to another
-- shard, or when Prosody restarts. Enable it on the main MUC component. See docs/reference/shard-module.md.
--
-- This file connects Prosody's events to the libraries.

if module:get_option_string("component_module") ~= "muc" then
    error("mod_roompin must be enabled on the main MUC component, such as conference.meet.example.org");
end

---@module "roompin_recovery"
local Recovery = module:require "roompin_recovery";
---@module "roompin_jicofo"
local jicofo = module:require "roompin_jicofo";
---@module "roompin_join"
local join = module:require "roompin_join";
---@module "roompin_overlap"
local overlap = module:require "roompin_overlap";
---@module "roompin_pair"
local pair = module:require "roompin_pair";
---@module "roompin_plugins"
local plugins = module:require "roompin_plugins";
---@module "roompin_reconnect"
local reconnect = module:require "roompin_reconnect";
---@module "roompin_recorders"
local recorders = module:require "roompin_recorders";
---@module "roompin_restart"
local restart = module:require "roompin_restart";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";
---@module "roompin_tracker"
local tracker = module:require "roompin_tracker";

-- Each `module:require` runs its file again, so the libraries get the one tracker from here.
jicofo.start(tracker);
join.start(tracker, jicofo);
overlap.start(tracker);
plugins.start(tracker);
restart.start(tracker);
pair.start();

--- Hooks the steps of a join, in the order in which they run. A step that returns true ends the event. The numbers in
--- the comments are the priorities of Prosody's and Jitsi's own handlers.
local function hook_join()
    -- Before a step suspends the new presence, because the held join could be repeated meanwhile.
    module:hook("presence/full", plugins.cancel_held_join, -0.5);
    -- Before the MUC component (-2) creates the room or lets anybody in.
    module:hook("presence/full", join.await_rules, -1);
    -- After the lookup, at whose end many joins continue at once. A queued join starts again from the top.
    module:hook("presence/full", tracker.pace_presence, -1.5);

    -- Around all checks, because any plugin may refuse the join.
    module:wrap_event("muc-occupant-pre-join", plugins.around_pre_join);
    -- After the checks of the token (99) and of the room's size (10), and before a refused call could change the room.
    module:hook("muc-occupant-pre-join", join.check_call, 9.6);
    -- Before muc_rate_limit (9) and muc_wait_for_host (0), which a seat bypasses.
    module:hook("muc-occupant-pre-join", join.prepare_room, 9.5);
    -- As soon as the room has the meeting's password and lobby, and before plugins change them.
    module:hook("muc-occupant-pre-join", plugins.freeze_access, 9.4);
    -- After those plugins, and before the next step reads the password and the lobby.
    module:hook("muc-occupant-pre-join", plugins.restore_access, -3.8);
    -- After token_affiliation (-3.5), which would overwrite the role, and just before Jitsi's lobby (-4).
    module:hook("muc-occupant-pre-join", join.take_seat, -3.9);
    -- After the lobby, which admits whoever has the password, and before the check of the password (-20).
    module:hook("muc-occupant-pre-join", join.supply_password, -4.1);

    -- Around all handlers, because plugins also change the room and the role after the join.
    module:wrap_event("muc-occupant-joined", plugins.around_joined);
    -- After av_moderation_component (-2) has told the client which media are moderated.
    module:hook("muc-occupant-joined", join.finish, -3);
    module:hook("muc-occupant-joined", join.read_report, -3.1);
end

---@param host table The MUC component in which Jicofo finds its bridges and recorders.
local function hook_breweries(host)
    module:hook_object_event(host.events, "presence/full", function(event)
        return reconnect.handle_presence(host.modules.muc, event);
    end, 1);
    module:hook_object_event(host.events, "iq-get/bare/http://jabber.org/protocol/muc#owner:query",
        reconnect.handle_query, 1);
    module:hook_object_event(host.events, "iq/full", function(event)
        return overlap.handle_request(host.events, event);
    end, 2);

    -- Before `hide_shutdown` drops Jicofo's traffic.
    module:hook_global("server-stopping", tasks.guarded(function()
        reconnect.announce_shutdown(host.modules.muc);
    end), 910);
end

---@param name string
local function hook_host(name)
    local events = prosody.hosts[name].events;
    local component = module:context(name):get_option_string("component_module");

    for _, event_name in ipairs({ "smacks-hibernation-start", "smacks-hibernation-end" }) do
        module:hook_object_event(events, event_name, function(event)
            if event.resumed then Recovery.confirm(nil, event.resumed); end
            tracker.schedule((event.resumed or event.origin).roompin_room);
        end);
    end

    -- This runs before smacks, which keeps a session that can be resumed, and returns the unread stanzas of any other.
    module:hook_object_event(events, "pre-resource-unbind", tasks.guarded(function(event)
        if event.session.resumption_token then return; end

        tracker.end_session(event.session);
        overlap.end_session(event.session);
    end), 10);

    if component == "muc" and name:match("^internal[.-]") then hook_breweries(prosody.hosts[name]); end

    if component == "muc" and name ~= module.host then
        module:hook_object_event(events, "muc-occupant-left", tasks.guarded(tracker.handle_breakout_departure), 10);
    end

    if component == "muc" then
        module:hook_object_event(events, "muc-broadcast-presence", tracker.handle_kick, 100);
        module:hook_object_event(events, "iq/full", recorders.handle_iq, 1);
    elseif component == "client_proxy" then
        module:hook_object_event(events, "iq/host", jicofo.handle_request, 5);
        module:hook_object_event(events, "iq/host", jicofo.handle_response, 6);
    elseif component == "av_moderation_component" then
        module:hook_object_event(events, "message/host", function(event)
            tracker.schedule(event.origin.roompin_room, true);
        end, 5);
    elseif prosody.hosts[name].type == "local" then
        module:hook_object_event(events, "iq/host", jicofo.finish_request, 5);
    end
end

hook_join();
module:hook_global("bosh-session", join.detect_gateway);
module:hook("iq-set/bare/http://jabber.org/protocol/muc#admin:query", jicofo.handle_election, 20);
module:hook("muc-broadcast-presence", tasks.guarded(restart.handle_presence), 90);
module:hook("muc-occupant-left", tasks.guarded(overlap.handle_departure), 20);
-- Before smacks (-90) and c2s close the sessions.
module:hook_global("server-stopping", tasks.guarded(restart.hide_shutdown), 900);

-- Prosody activates its hosts in random order.
module:hook_global("host-activated", hook_host);
for name in pairs(prosody.hosts) do hook_host(name); end
