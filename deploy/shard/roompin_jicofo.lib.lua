-- Makes Jicofo continue a restored meeting: has it open and moderate the room, and postpones its choice of a moderator.

local async = require "util.async";
local filters = require "util.filters";
local id = require "util.id";
local jid = require "util.jid";
local now = require "util.time".monotonic;
local st = require "util.stanza";

---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

local FOCUS = "http://jitsi.org/protocol/focus";
-- Seconds for which returning participants wait for Jicofo to open their room.
local JICOFO_TIMEOUT = 5;
-- Seconds within which a returning participant gets a response to its request. It would give up after ten.
local RESPONSE_TIMEOUT = 8;

local domain = module:get_option_string("muc_mapper_domain_base", module.host:match("%.(.+)"));

---@type Tracker
local tracker;
-- The functions that resolve this module's requests to Jicofo, by their IDs.
local unanswered = {};
-- The promises of those requests that open a room, by its JID.
local openings = {};
-- Whether Jicofo promotes those who have logged in, instead of the first participant.
local jicofo_has_login = false;

---@class JicofoLibrary
local jicofo = {};

--- Sends a conference request from the login domain, because Jicofo may open rooms only for hosts.
---@param to string
---@param conference table
---@return table promise Resolves to whether a response came in time.
local function send_request(to, conference)
    local request_id = id.medium();
    local answered, resolve = tasks.deferred();
    unanswered[request_id] = resolve;

    module:add_timer(JICOFO_TIMEOUT, function()
        if not unanswered[request_id] then return; end

        module:log("warn", "Jicofo has not responded to the request for %s", conference.attr.room);
        unanswered[request_id] = nil;
        resolve(false);
    end);

    module:context(domain):send(st.iq({ type = "set", id = request_id, from = domain, to = to }):add_child(conference));
    return answered;
end

--- Repeats a client's conference request in the module's name.
---@param room_jid string
---@param request table The client's IQ.
local function open_room(room_jid, request)
    local conference = st.clone(request:get_child("conference", FOCUS));
    conference.attr["machine-uid"] = id.long();
    conference.attr["session-id"] = nil;

    openings[room_jid] = send_request(request.attr.to, conference):next(function() openings[room_jid] = nil; end);
end

--- Tells a new Jicofo which media are moderated, and waits until it has handled that. Jicofo handles joins in another
--- thread, and would not mute those that overtake the notice. It handles a conference request after the notice.
---@param meeting Meeting
---@return boolean is_confirmed
function jicofo.restore_moderation(meeting)
    local room = tracker.room(meeting.jid);
    local focus = meeting.has_new_focus and rooms.focus(room);
    if focus then meeting.has_new_focus = false; end

    if room and focus and rooms.announce_moderation(room, focus) then
        local conference = st.stanza("conference", { xmlns = FOCUS, room = rooms.public_jid(room.jid) });
        meeting.announcement = send_request(focus.jid, conference):next(function(has_responded)
            meeting.announcement = nil;
            meeting.has_new_focus = meeting.has_new_focus or not has_responded;
            return has_responded;
        end);
    end

    return not meeting.announcement or async.ready() and async.wait_for(meeting.announcement);
end

--- Returns the response after which a client repeats its conference request, with growing delays.
---@param request table The client's IQ.
---@return table
local function not_ready(request)
    local room = request:get_child("conference", FOCUS).attr.room;
    return st.reply(request):tag("conference", { xmlns = FOCUS, room = room, ready = "false" }):up();
end

--- A session's filter, which replaces the error that says that Jicofo is away.
---@param stanza table
---@param session table
---@return table
local function replace_failure(stanza, session)
    local fallback = session.roompin_fallback;
    if not fallback or stanza.name ~= "iq" or stanza.attr.id ~= fallback.attr.id then return stanza; end

    session.roompin_fallback = nil;
    local condition = stanza.attr.type == "error" and select(2, stanza:get_error());
    return (condition == "service-unavailable" or condition == "recipient-unavailable") and fallback or stanza;
end

--- Makes a client ask again if Jicofo is away or does not respond. The client would take either for final.
---@param event table The client's request.
---@param deadline number
local function retry_on_failure(event, deadline)
    local session = event.origin;
    local fallback = not_ready(event.stanza);

    session.roompin_fallback = fallback;
    filters.add_filter(session, "stanzas/out", replace_failure, 100);
    module:add_timer(math.max(deadline - now(), 0), function()
        if session.roompin_fallback == fallback and not session.destroyed then session.send(fallback); end
    end);
end

--- Holds a client's conference request until the room's rules are known, and opens the room if the client may.
---@param event table
---@return boolean?
function jicofo.handle_request(event)
    local session = event.origin;
    local conference = session.full_jid and event.stanza.attr.type == "set"
        and event.stanza:get_child("conference", FOCUS);
    local room_jid = conference and rooms.internal_jid(conference.attr.room);
    if not conference or not room_jid then return nil; end

    local deadline = now() + RESPONSE_TIMEOUT;
    session.roompin_machine_id = session.roompin_machine_id or conference.attr["machine-uid"];
    if tracker.resolve(room_jid, session) == "unknown" then
        session.send(not_ready(event.stanza));
        return true;
    end

    tracker.report_end(room_jid, session);

    local meeting = tracker.meetings[room_jid];
    local has_seat = meeting and meeting:reservation(session);
    if has_seat and not session.destroyed then
        -- Only the previous shard's Jicofo knows the host's login session.
        conference.attr["session-id"] = nil;
        retry_on_failure(event, deadline);
    end

    -- A guest who returns first belongs in the lobby, and would otherwise be told that the meeting has not started.
    local may_open = has_seat or meeting and meeting.rules.lobby and meeting:expects_anybody();
    local is_open = openings[room_jid] or rooms.focus(tracker.room(room_jid));
    -- The module's own request would bypass the booking, and the booking system may accept only a host.
    local lacks_booking = rooms.needs_booking(domain) and not rooms.needs_booking(session.host);
    if may_open and not is_open and not lacks_booking and not session.destroyed then
        open_room(room_jid, event.stanza);
    end

    -- Jicofo would tell the client to try again in a second or two.
    if openings[room_jid] and async.ready() then async.wait_for(openings[room_jid]); end
    return session.destroyed;
end

--- Notes whether Jicofo has a login, and consumes its responses to this module's requests.
---@param event table
---@return boolean?
function jicofo.handle_response(event)
    local stanza = event.stanza;
    if not rooms.is_admin(stanza.attr.from) then return nil; end

    local conference = stanza.attr.type == "result" and stanza:get_child("conference", FOCUS);
    local login = conference and conference:get_child_with_attr("property", nil, "name", "authentication");
    if login then jicofo_has_login = login.attr.value == "true"; end

    return jicofo.finish_request(event);
end

--- Consumes a response to this module's request. While Jicofo is offline, client_proxy responds in its place.
---@param event table
---@return boolean?
function jicofo.finish_request(event)
    local request_id = event.stanza.attr.id;
    local resolve = unanswered[request_id];
    if not resolve then return nil; end

    unanswered[request_id] = nil;
    resolve(true);
    return true;
end

--- Postpones Jicofo's promotion of the first participant while a real moderator is present or expected.
---@param event table
---@return boolean?
function jicofo.handle_election(event)
    local stanza = event.stanza;
    local meeting = tracker.meetings[stanza.attr.to];
    local room = meeting and meeting.recovery:is_active() and tracker.room(meeting.jid);
    if not room or jicofo_has_login or not rooms.is_admin(stanza.attr.from) then return; end

    local item = stanza.tags[1]:get_child("item");
    if not item or item.attr.affiliation ~= "owner" or not meeting:has_moderator(room) then return; end

    tracker.postpone_election(meeting, jid.bare(item.attr.jid));
    event.origin.send(st.reply(stanza));
    return true;
end

---@param meeting_tracker Tracker
function jicofo.start(meeting_tracker)
    tracker = meeting_tracker;
end

return jicofo;
