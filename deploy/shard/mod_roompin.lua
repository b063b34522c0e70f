-- Lets a Jitsi meeting keep its password, lobby, moderators, moderation and subject when Roompin moves it to another
-- shard, or when Prosody restarts. Enable it on the main MUC component. See docs/reference/shard-module.md.
--
-- This file decides who joins, and with which role.

local async = require "util.async";
local id = require "util.id";
local jid = require "util.jid";
local st = require "util.stanza";

if module:get_option_string("component_module") ~= "muc" then
    error("mod_roompin must be enabled on the main MUC component, such as conference.meet.example.org");
end

local plugins = module:require "roompin_plugins";
local rooms = module:require "roompin_room";
local tasks = module:require "roompin_tasks";
local tracker = module:require "roompin_tracker";

local MUC = "http://jabber.org/protocol/muc";
local FOCUS = "http://jitsi.org/protocol/focus";
-- The status codes of an occupant who is banned, kicked or no longer a member (XEP-0045).
local REMOVED = { ["301"] = true, ["307"] = true, ["321"] = true, ["322"] = true };
-- Seconds for which returning participants wait for Jicofo to open their room.
local JICOFO_TIMEOUT = 5;
-- Seconds for which Prosody holds a BOSH request of Jigasi. A stopping proxy serves requests for 5 seconds by default.
local GATEWAY_BOSH_WAIT = 3;

local domain = module:get_option_string("muc_mapper_domain_base", module.host:match("%.(.+)"));
local meetings = tracker.meetings;

-- This module's unanswered requests to Jicofo, by the JID of the room.
local openings = {};
-- Whether Jicofo promotes those who have logged in, instead of the first participant.
local jicofo_has_login = false;

--- Refuses a join with the error after which Jitsi's clients ask Jicofo for the room again. A client on the domain for
--- guests does so every five seconds, and says meanwhile that it waits for a host.
---@param event table
---@return boolean
local function refuse(event)
    event.origin.send(st.error_reply(event.stanza, "cancel", "not-allowed", "Room creation is restricted"));
    return true;
end

-- Jigasi's URL says that it can follow a room to another shard.
module:hook_global("bosh-session", function(event)
    local query = "&" .. (event.request.url.query or "") .. "&";
    event.session.roompin_is_gateway = query:find("&roompin=gateway&", 1, true) ~= nil;
end);

-- Nobody enters or creates a room before it is known whether the room has rules.
module:hook("presence/full", function(event)
    local stanza = event.stanza;
    local session = event.origin;
    local join = not stanza.attr.type and stanza:get_child("x", MUC);
    local is_focus = join and jid.resource(stanza.attr.to) == "focus" and rooms.is_admin(stanza.attr.from);
    if not join or is_focus then return; end

    -- A client sends its machine ID here if it has asked Jicofo over HTTP.
    session.roompin_machine_id = session.roompin_machine_id or join:get_child_text("billingid");

    local room_jid = jid.bare(stanza.attr.to);
    local is_refused = tracker.resolve(room_jid, session);
    if session.destroyed then return true; end

    local meeting = meetings[room_jid];
    local awaits_jicofo = meeting and not meeting.has_room;
    if is_refused or awaits_jicofo then return refuse(event); end
end, -1);

-- This runs after the checks of the token and of the room's size, and before the rate limit.
module:hook("muc-occupant-pre-join", function(event)
    local room = event.room;
    local session = event.origin;
    if event.occupant.nick == room.jid .. "/focus" and rooms.is_admin(event.occupant.bare_jid) then return; end

    local reason = session.roompin_is_gateway and tracker.gateway_refusal(room.jid, session);
    if reason then
        module:log("warn", "Refusing a telephone call to %s, because %s", room.jid, reason);
        tracker.counts.refused_calls = tracker.counts.refused_calls + 1;
        return refuse(event);
    end

    -- Jigasi does not repeat a request that was cut off, so each must end before a proxy or web server has stopped.
    if session.roompin_is_gateway then session.bosh_wait = GATEWAY_BOSH_WAIT; end

    room._data.roompin_used = true;
    local meeting = meetings[room.jid];
    if not meeting then return; end
    if not meeting.has_room then return refuse(event); end

    local focus = meeting.has_new_focus and rooms.focus(room);
    if focus then
        rooms.announce_moderation(room, focus);
        meeting.has_new_focus = false;
    end

    -- Until somebody returns, guests wait for a host as they do in any empty room.
    local rights = meeting:reservation(session);
    if rights and meeting:is_interrupted(room) then
        rooms.resume(room, meeting.rules);
        if not meeting.rules.lobby then meeting.waiting = {}; end
    end

    -- muc_rate_limit would admit only three participants per second, however idle Prosody is.
    if rights then event.stanza.delayed_join_skip = true; end
end, 9.5);

--- Returns whether a client has not logged in.
---@param event table The muc-occupant-pre-join event.
---@return boolean
local function is_guest(event)
    return not event.origin.auth_token and jid.host(event.occupant.bare_jid) ~= domain;
end

-- This runs after token_affiliation, which would overwrite the role, and just before the lobby.
module:hook("muc-occupant-pre-join", function(event)
    local room = event.room;
    local session = event.origin;
    local address = event.stanza.attr.from;
    local meeting = meetings[room.jid];
    if not meeting or not meeting.has_room then return; end

    local rights = meeting:take_seat(session);
    local is_early = not rights and meeting:is_interrupted(room) and not rooms.is_admin(address);
    if is_early and (meeting.rules.password or meeting.rules.lobby) then meeting:explain_wait(address); end

    if rights then
        rooms.grant_role(event, rights);
        session.roompin_pass = { meeting = meeting, rights = rights, password = room:get_password() };
    elseif room:get_members_only() then
        meeting.waiting[address] = true;
        tracker.schedule(room.jid);

        -- Jitsi's lobby admits whoever knows the password, but a guest must not open the meeting.
        local join = event.stanza:get_child("x", MUC);
        if join and is_early and is_guest(event) then join:remove_children("password", MUC); end
    end

    -- The client has forgotten the password, and needs it again when it comes back from a breakout room.
    local pass = session.roompin_pass;
    local is_returning = rights or meeting.away[address];
    event.roompin_pass = is_returning and pass and pass.meeting == meeting and pass or nil;

    -- The lobby would turn away a returning participant who has no display name. The next hook undoes this.
    if event.roompin_pass and room:get_affiliation(address) then
        room._data.lobby_skip_display_name_check = room._data.lobby_skip_display_name_check or module.name;
    end
end, -3.9);

module:hook("muc-occupant-pre-join", function(event)
    local data = event.room._data;
    if data.lobby_skip_display_name_check == module.name then data.lobby_skip_display_name_check = nil; end

    local password = event.roompin_pass and event.roompin_pass.password;
    if password and password == event.room:get_password() then
        local join = event.stanza:get_child("x", MUC);
        join:remove_children("password", MUC);
        join:add_direct_child(st.stanza("password", { xmlns = MUC }):text(password));
    end
end, -4.1);

-- This runs after the client has been told which media are moderated.
module:hook("muc-occupant-joined", function(event)
    local room = event.room;
    local address = event.stanza.attr.from;
    event.origin.roompin_room = room.jid;

    local meeting = meetings[room.jid];
    if not meeting then return; end

    meeting.waiting[address] = nil;
    meeting.away[address] = nil;
    meeting.told[address] = nil;
    if not rooms.is_admin(address) then meeting:end_wait(); end

    local pass = event.origin.roompin_pass;
    if pass and pass.meeting == meeting and pass.rights then
        rooms.grant_media(room, event.occupant, pass.rights);
        pass.rights = nil;
    end
    tracker.schedule(room.jid);
end, -3);

--- Revokes the seat of a participant who is kicked from a meeting or from one of its breakout rooms.
---@param event table The muc-broadcast-presence event.
local function handle_kick(event)
    local address = event.occupant.jid;
    local session = not event.occupant.role and prosody.full_sessions[address];
    if not session then return; end

    local meeting = meetings[event.room.jid] or meetings[session.roompin_room];
    if not meeting or meeting.jid ~= event.room.jid and not meeting.away[address] then return; end

    for status in event.x:childtags("status") do
        if REMOVED[status.attr.code] then
            meeting.away[address] = nil;
            meeting:revoke(session);
            tracker.schedule(meeting.jid, true);
        end
    end
end

-- Jicofo makes the first participant a moderator. That is put off while a real one is present or expected.
module:hook("iq-set/bare/http://jabber.org/protocol/muc#admin:query", function(event)
    local stanza = event.stanza;
    local meeting = meetings[stanza.attr.to];
    local room = meeting and meeting.reserved_until and tracker.room(meeting.jid);
    if not room or jicofo_has_login or not rooms.is_admin(stanza.attr.from) then return; end

    local item = stanza.tags[1]:get_child("item");
    if not item or item.attr.affiliation ~= "owner" or not meeting:has_moderator(room) then return; end

    tracker.postpone_election(meeting, jid.bare(item.attr.jid));
    event.origin.send(st.reply(stanza));
    return true;
end, 20);

--- Repeats a client's conference request from the login domain, because Jicofo may open rooms only for hosts.
---@param room_jid string
---@param request table The client's IQ.
local function open_room(room_jid, request)
    local answered, resolve = tasks.deferred();
    local opening = { id = id.medium(), resolve = resolve };
    opening.done = answered:next(function() openings[room_jid] = nil; end);
    openings[room_jid] = opening;

    module:add_timer(JICOFO_TIMEOUT, function()
        if openings[room_jid] ~= opening then return; end

        module:log("warn", "Jicofo has not responded to the request for %s", room_jid);
        resolve(nil);
    end);

    local conference = st.clone(request:get_child("conference", FOCUS));
    conference.attr["machine-uid"] = id.long();
    conference.attr["session-id"] = nil;
    module:context(domain):send(st.iq({ type = "set", id = opening.id, from = domain, to = request.attr.to })
        :add_child(conference));
end

---@param event table
---@return boolean?
local function handle_conference_request(event)
    local session = event.origin;
    local conference = session.full_jid and event.stanza.attr.type == "set"
        and event.stanza:get_child("conference", FOCUS);
    local room_jid = conference and rooms.internal_jid(conference.attr.room);
    if not conference or not room_jid then return nil; end

    session.roompin_machine_id = session.roompin_machine_id or conference.attr["machine-uid"];
    tracker.resolve(room_jid, session);

    local meeting = meetings[room_jid];
    local has_seat = meeting and meeting:reservation(session);
    -- Only the previous shard's Jicofo knows the host's login session.
    if has_seat then conference.attr["session-id"] = nil; end

    -- A guest who returns first belongs in the lobby, and would otherwise be told that the meeting has not started.
    local may_open = has_seat or meeting and meeting.rules.lobby and meeting:expects_anybody();
    local is_open = openings[room_jid] or rooms.focus(tracker.room(room_jid));
    -- The module's own request would bypass the booking, and the booking system may accept only a host.
    local lacks_booking = rooms.needs_booking(domain) and not rooms.needs_booking(session.host);
    if may_open and not is_open and not lacks_booking and not session.destroyed then
        open_room(room_jid, event.stanza);
    end

    -- Jicofo would tell the client to try again in a second or two.
    if openings[room_jid] and async.ready() then async.wait_for(openings[room_jid].done); end
    return session.destroyed;
end

---@param event table
---@return boolean?
local function handle_conference_response(event)
    local stanza = event.stanza;
    if not rooms.is_admin(stanza.attr.from) then return nil; end

    local conference = stanza.attr.type == "result" and stanza:get_child("conference", FOCUS);
    local login = conference and conference:get_child_with_attr("property", nil, "name", "authentication");
    if login then jicofo_has_login = login.attr.value == "true"; end

    for _, opening in pairs(openings) do
        if opening.id == stanza.attr.id then
            opening.resolve();
            return true;
        end
    end
    return nil;
end

---@param name string
local function hook_host(name)
    local events = prosody.hosts[name].events;
    local component = module:context(name):get_option_string("component_module");

    for _, event_name in ipairs({ "smacks-hibernation-start", "smacks-hibernation-end" }) do
        module:hook_object_event(events, event_name, function(event)
            tracker.schedule((event.resumed or event.origin).roompin_room);
        end);
    end

    -- This runs before smacks, which keeps a session that can be resumed, and returns the unread stanzas of any other.
    module:hook_object_event(events, "pre-resource-unbind", tasks.guarded(function(event)
        if not event.session.resumption_token then tracker.end_session(event.session); end
    end), 10);

    if component == "muc" then
        module:hook_object_event(events, "muc-broadcast-presence", handle_kick, 100);
    elseif component == "client_proxy" then
        module:hook_object_event(events, "iq/host", handle_conference_request, 5);
        module:hook_object_event(events, "iq/host", handle_conference_response, 6);
    elseif component == "av_moderation_component" then
        module:hook_object_event(events, "message/host", function(event)
            tracker.schedule(event.origin.roompin_room, true);
        end, 5);
    end
end

plugins.start(tracker);

-- Prosody activates its hosts in random order.
module:hook_global("host-activated", hook_host);
for name in pairs(prosody.hosts) do hook_host(name); end
