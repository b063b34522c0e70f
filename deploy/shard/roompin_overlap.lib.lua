-- Delays Jicofo's end of a call on the bridge, so that pages keep their sound while they rejoin.
--
-- A participant who has left the room must not go on listening. Its endpoint therefore stays only if the proxies
-- confirm that the room has moved, and only until somebody leaves in another way, such as by a kick.

local jid = require "util.jid";

---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

local COLIBRI = "jitsi:colibri2";
-- Seconds for which the call of a moved room continues. Jicofo waits 15 seconds for a response.
local OVERLAP = 10;
-- Seconds within which a Jicofo that stops has left the brewery. The brewery then refuses its request.
local STOP_DELAY = 2;
-- Seconds after Prosody's start within which Jicofo has reconnected, and ends the calls that it had before.
local RECONNECT_WINDOW = 30;

---@class Delay
---@field endpoints table<string, boolean?> The participants whose sessions have been closed.
---@field requests fun()[] The functions that pass the delayed requests on.

-- The delays by the ID of their conference.
---@type table<string, Delay?>
local delays = {};

-- The conferences that were created during RECONNECT_WINDOW, by their IDs.
---@type table<string, boolean?>
local recent = {};

---@type Tracker
local tracker;

---@class OverlapLibrary
local overlap = {};

--- Passes a conference's delayed requests on, unless `delay` has already ended.
---@param meeting_id string
---@param delay Delay?
local function release(meeting_id, delay)
    if not delay or delays[meeting_id] ~= delay then return; end

    delays[meeting_id] = nil;
    for _, pass_on in ipairs(delay.requests) do pass_on(); end
end

---@param meeting_id string
---@param seconds number
---@return Delay
local function start_delay(meeting_id, seconds)
    local delay = { endpoints = {}, requests = {} };
    delays[meeting_id] = delay;

    module:add_timer(seconds, tasks.guarded(function() release(meeting_id, delay); end));
    return delay;
end

--- Starts the delay if a session is closed while it is in a room, which is what the proxy does in a move.
---@param session table
function overlap.end_session(session)
    local meeting = tracker.meetings[session.roompin_room];
    local room = meeting and meeting.has_room and tracker.room(meeting.jid);
    if not room or rooms.is_offline(session) then return; end

    local nick, meeting_id = room:get_occupant_jid(session.full_jid), room._data.meetingId;
    if not nick or not meeting_id then return; end

    local delay = delays[meeting_id] or start_delay(meeting_id, OVERLAP);
    delay.endpoints[jid.resource(nick)] = true;

    tracker.ask_replicas(room.jid):next(function(answer)
        if answer.pinned ~= false then release(meeting_id, delay); end
    end);
end

---@param event table The muc-occupant-left event.
function overlap.handle_departure(event)
    local meeting_id, name = event.room._data.meetingId, jid.resource(event.nick);
    local delay = meeting_id and delays[meeting_id];

    local is_focus = name == "focus" and rooms.is_admin(event.occupant.bare_jid);
    if delay and not is_focus and not delay.endpoints[name] then release(meeting_id, delay); end
end

--- Returns whether a conference still has participants who talk to each other.
---@param meeting_id string
---@return boolean
local function has_call(meeting_id)
    for room_jid, meeting in pairs(tracker.meetings) do
        local room = meeting.has_room and tracker.room(room_jid);
        if room and room._data.meetingId == meeting_id then return #rooms.participants(room) > 1; end
    end
    return false;
end

---@return boolean
local function has_just_started()
    return os.time() - prosody.start_time < RECONNECT_WINDOW;
end

--- Returns the delay that applies to a request.
---@param request table
---@param meeting_id string
---@return Delay?
local function delay_for(request, meeting_id)
    local delay = delays[meeting_id];

    if request.attr.expire == "true" then
        if delay then return delay; end

        -- A Jicofo that stops takes its bridges for lost, and sometimes ends their calls before it has disconnected.
        if has_call(meeting_id) then return start_delay(meeting_id, STOP_DELAY); end

        local is_from_before_restart = has_just_started() and not recent[meeting_id];
        return is_from_before_restart and start_delay(meeting_id, OVERLAP) or nil;
    end

    if not delay or not request:get_child("endpoint") then return nil; end

    -- Other children do not count, because Jicofo adds some to every request, such as `traceparent`.
    for endpoint in request:childtags("endpoint") do
        if endpoint.attr.expire ~= "true" or not delay.endpoints[endpoint.attr.id] then return nil; end
    end
    return delay;
end

--- Holds Jicofo's request to a bridge.
---@param events table The events of the brewery's component.
---@param event table The iq/full event.
---@return boolean? is_held
function overlap.handle_request(events, event)
    local stanza = event.stanza;
    local is_new = not event.roompin_is_released and (stanza.attr.type == "set" or stanza.attr.type == "get");
    local request = is_new and stanza:get_child("conference-modify", COLIBRI);
    local meeting_id = request and request.attr["meeting-id"];
    if not request or not meeting_id or not rooms.is_admin(stanza.attr.from) then return nil; end

    -- The bridge refuses a second conference with the same ID.
    if request.attr.create == "true" then
        recent[meeting_id] = has_just_started() or nil;
        return release(meeting_id, delays[meeting_id]);
    end

    local delay = delay_for(request, meeting_id);
    if not delay then return nil; end

    table.insert(delay.requests, function()
        events.fire_event("iq/full", { origin = event.origin, stanza = stanza, roompin_is_released = true });
    end);
    return true;
end

---@param meeting_tracker Tracker
function overlap.start(meeting_tracker)
    tracker = meeting_tracker;
end

return overlap;
