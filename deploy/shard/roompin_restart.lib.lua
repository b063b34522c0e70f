-- Makes the stop of Prosody, Jicofo or the last bridge look like a crash of Prosody to clients that can resume.
--
-- A page reloads as soon as it hears of such a stop. If it only loses its connection, its call continues, and the proxy
-- asks it to rejoin once a shard can take the meeting.

local filters = require "util.filters";
local sessionmanager = require "core.sessionmanager";
local uuid = require "util.uuid";

---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

-- Seconds after which an interrupted client is disconnected. The proxies must learn of the fault before it returns, and
-- the health check runs once per second.
local DISCONNECT_DELAY = 1.2;

---@type Tracker
local tracker;

---@class RestartLibrary
local restart = {};

local function discard() end

--- Drops everything that a session sends or would receive.
---@param session table
local function isolate(session)
    session.roompin_is_isolated = true;
    filters.add_filter(session, "bytes/out", discard, 1000);
    filters.add_filter(session, "stanzas/in", discard, 1000);
end

--- Ends a session without a notice, after which its client tries to resume it.
---@param session table
local function disconnect(session)
    if session.destroyed then return; end

    -- Without a connection, `close` only keeps the session from hibernating.
    local connection = session.conn;
    session.conn = nil;
    session:close();

    sessionmanager.destroy_session(session, "the meeting is interrupted");
    if connection then connection:close(); end
end

--- Keeps the clients from seeing each other leave during a shutdown. Jicofo would end their calls on the bridge.
function restart.hide_shutdown()
    for address, session in pairs(prosody.full_sessions) do
        if session.resumption_token or session.conn and rooms.is_service(address) then isolate(session); end
    end
end

--- Interrupts a meeting if Jicofo is about to announce that it leaves, or that it has no bridge. The meeting must not
--- continue in the room, because no kick or mute would reach the bridge.
---@param event table The muc-broadcast-presence event.
function restart.handle_presence(event)
    local room, occupant = event.room, event.occupant;
    local meeting = tracker.meetings[room.jid];
    local is_focus = occupant.nick == room.jid .. "/focus" and rooms.is_admin(occupant.bare_jid);
    if not is_focus or not meeting or not meeting.has_room or room.destroying then return; end

    -- Jicofo repeats the element in each presence, until it has found a bridge for this room.
    local lacks_bridge = occupant.role and event.stanza:child_with_name("bridgeNotAvailable") ~= nil;
    local is_news = lacks_bridge and not room.roompin_lacked_bridge;
    room.roompin_lacked_bridge = lacks_bridge;

    local has_failed = not occupant.role or lacks_bridge;
    if not has_failed or not rooms.is_occupied(room) then return; end

    local sessions = {};
    for _, participant in ipairs(rooms.participants(room)) do
        local session = prosody.full_sessions[participant.jid];
        if session and session.resumption_token and not session.roompin_is_isolated then
            table.insert(sessions, session);
        end
    end
    if #sessions == 0 then return; end

    local cause = occupant.role and "has no bridge" or "has left";
    module:log("info", "Interrupting %d sessions in %s, because Jicofo %s", #sessions, room.jid, cause);
    meeting:lose_jicofo(room);
    if is_news then module:fire_event("roompin-no-bridge", {}); end

    -- The room may outlast the interruption, and the bridge refuses a second conference with the same ID.
    if not occupant.role and room._data.meetingId then room._data.meetingId = uuid.generate(); end

    for _, session in ipairs(sessions) do
        isolate(session);
        module:add_timer(DISCONNECT_DELAY, tasks.guarded(function() disconnect(session); end));
    end
end

---@param meeting_tracker Tracker
function restart.start(meeting_tracker)
    tracker = meeting_tracker;
end

return restart;
