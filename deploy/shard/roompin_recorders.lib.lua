-- Keeps Jicofo from starting a recording or a stream that it has reported as failed.
--
-- If a recorder does not accept a session and no other is free, Jicofo refuses the client's request but keeps the
-- session. When that recorder goes offline, Jicofo starts the session on another one. It does not announce that
-- recording, and no moderator can stop it.

local cache = require "util.cache";
local jid = require "util.jid";
local st = require "util.stanza";

---@module "roompin_room"
local rooms = module:require "roompin_room";

local JIBRI = "http://jitsi.org/protocol/jibri";
local MAX_SESSIONS = 10000;

---@class RecordingSession
---@field is_refused boolean? Whether Jicofo has responded to the client with an error.
---@field withheld_from string? The occupant JID of the recorder that Jicofo takes for the session's own.

-- The sessions by their IDs.
local sessions = cache.new(MAX_SESSIONS);
-- The session whose client awaits Jicofo's response, by the room's public JID. Jicofo handles one at a time.
local undecided = cache.new(MAX_SESSIONS);

-- Jicofo keeps its sessions when an administrator reloads the module.
---@return table
function module.save()
    return { sessions = sessions, undecided = undecided };
end

---@param saved table Empty if the previous version saved nothing.
function module.restore(saved)
    sessions = saved.sessions or sessions;
    undecided = saved.undecided or undecided;
end

---@class RecordersLibrary
local recorders = {};

--- Responds in a recorder's place. After an error, Jicofo would avoid that recorder for a minute.
---@param event table
---@param status string
---@return boolean
local function respond(event, status)
    event.origin.send(st.reply(event.stanza):tag("jibri", { xmlns = JIBRI, status = status }));
    return true;
end

---@param event table
---@param request table The attributes of Jicofo's request to a recorder.
---@return boolean?
local function handle_start(event, request)
    ---@type RecordingSession?
    local session = sessions:get(request.session_id);
    if not session then
        session = {};
        sessions:set(request.session_id, session);
        undecided:set(jid.prep(request.room) or "", session);
    end

    session.withheld_from = session.is_refused and event.stanza.attr.to or nil;
    if not session.withheld_from then return nil; end

    module:log("info", "Not starting a recorder for %s, because Jicofo has refused that request", request.room);
    return respond(event, "pending");
end

--- Jicofo stops a session that stays pending. A recorder ignores the ID, and would end another room's recording.
---@param event table
---@param request table
---@return boolean?
local function handle_stop(event, request)
    local session = sessions:get(request.session_id);
    if session and session.withheld_from == event.stanza.attr.to then return respond(event, "off"); end
    return nil;
end

--- Notes how Jicofo responds to a room's request. An error does not say which request it belongs to.
---@param stanza table
---@param result table? The attributes of the response.
local function handle_response(stanza, result)
    local room_jid = rooms.public_jid(jid.bare(stanza.attr.to));
    local session = undecided:get(room_jid);
    if not session then return; end

    if stanza.attr.type == "error" then
        session.is_refused = true;
    elseif result and sessions:get(result.session_id or "") == session then
        session.is_refused = nil;
        undecided:set(room_jid, nil);
    end
end

--- Handles what Jicofo sends to an occupant of a meeting or of the recorders' brewery.
---@param event table The iq/full event of a MUC component.
---@return boolean?
function recorders.handle_iq(event)
    local stanza = event.stanza;
    local jibri = stanza:get_child("jibri", JIBRI);
    local is_relevant = jibri or stanza.attr.type == "error";
    if not is_relevant or not rooms.is_admin(stanza.attr.from) then return nil; end

    if stanza.attr.type ~= "set" then return handle_response(stanza, jibri and jibri.attr); end

    local request = jibri.attr;
    if not request.session_id then return nil; end
    if request.action == "start" then return handle_start(event, request); end
    if request.action == "stop" then return handle_stop(event, request); end
    return nil;
end

return recorders;
