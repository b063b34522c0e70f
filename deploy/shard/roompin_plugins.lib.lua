-- Keeps other modules from treating a restored room as a new meeting. Three rules apply to a participant who returns to
-- a seat, whichever modules are enabled:
--
-- 1. Its join changes neither the password nor the lobby.
-- 2. It stays a moderator, if it was one.
-- 3. If it is refused before a moderator has returned, the join is repeated afterwards.

local filters = require "util.filters";
local jid = require "util.jid";
local now = require "util.time".monotonic;
local st = require "util.stanza";

---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

-- Seconds after a return in which no module may demote a moderator. Some repeat their demotion for nine seconds.
local DEMOTION_WINDOW = 15;
local RELEASE_INTERVAL = 1;

---@type Tracker
local tracker;
-- The password and the lobby of each room to which a participant is returning at this moment.
---@type table<table, Rules>
local frozen = {};
-- The refused joins of each meeting, by real JID.
---@type table<Meeting, table<string, table>>
local held = {};

---@class PluginsLibrary
local plugins = {};

--- Returns the meeting in which a joining client has a seat.
---@param event table The muc-occupant-pre-join event.
---@return Meeting?
local function meeting_of_seat(event)
    local meeting = tracker.meetings[event.room.jid];
    return meeting and meeting.has_room and meeting:reservation(event.origin) and meeting or nil;
end

--- Notes the password and the lobby of a room to which a participant returns.
---@param event table The muc-occupant-pre-join event.
function plugins.freeze_access(event)
    if meeting_of_seat(event) then frozen[event.room] = rooms.read_access(event.room); end
end

--- Undoes the changes that modules have made to a frozen room.
---@param event table
function plugins.restore_access(event)
    local room = event.room;
    local access = frozen[room];
    if not access then return; end

    room:set_password(access.password);
    room:set_members_only(access.lobby);
end

--- Runs the handlers of an event. Afterwards, even if one fails, it calls `finish` and unfreezes the room.
---@param handlers function
---@param name string
---@param event table
---@param finish function
---@return any
local function run_handlers(handlers, name, event, finish)
    local is_ok, result = xpcall(handlers, debug.traceback, name, event);
    finish();

    plugins.restore_access(event);
    frozen[event.room] = nil;

    if not is_ok then error(result, 0); end
    return result;
end

---@param meeting Meeting
---@return boolean
local function awaits_moderator(meeting)
    local is_current = tracker.meetings[meeting.jid] == meeting;
    return is_current and meeting:expects_moderator() and not rooms.has_moderator(tracker.room(meeting.jid));
end

--- Holds back the refusal of a participant with a seat while a moderator is expected.
---@param handlers function
---@param name string
---@param event table
---@return any
function plugins.around_pre_join(handlers, name, event)
    local meeting = meeting_of_seat(event);
    if not meeting then return handlers(name, event); end

    local session = event.origin;
    local join = { origin = session, stanza = st.clone(event.stanza) };

    ---@param stanza table
    ---@return table?
    local function hold_refusal(stanza)
        local is_refusal = stanza.name == "presence" and stanza.attr.type == "error";
        if not is_refusal then return stanza; end

        local rights, seat_id = meeting:reservation(session);
        if not rights then return stanza; end

        local _, condition = stanza:get_error();
        module:log("info", "A module has refused a participant who returns to %s: %s", meeting.jid, condition);
        if not awaits_moderator(meeting) then return stanza; end

        meeting:log_seat(seat_id, "deferred", "the join is repeated when a moderator is back");
        held[meeting] = held[meeting] or {};
        held[meeting][join.stanza.attr.from] = join;
        return nil;
    end

    filters.add_filter(session, "stanzas/out", hold_refusal, 100);
    return run_handlers(handlers, name, event, function()
        filters.remove_filter(session, "stanzas/out", hold_refusal);
    end);
end

--- Repeats the refused joins of each meeting that has a moderator again, or no longer expects one.
local function release_joins()
    local due = {};

    for meeting, joins in pairs(held) do
        if not awaits_moderator(meeting) then
            held[meeting] = nil;
            for _, join in pairs(joins) do table.insert(due, join); end
        end
    end

    for _, join in ipairs(due) do module:fire_event("presence/full", join); end
end

--- Discards a held join, because its client has left or joins again.
---@param event table
function plugins.cancel_held_join(event)
    local attr = event.stanza.attr;
    local joins = next(held) and held[tracker.meetings[jid.bare(attr.to)]];
    if not joins then return; end

    local is_superseded = attr.type == "unavailable" or event.stanza:get_child("x", "http://jabber.org/protocol/muc");
    if is_superseded then joins[attr.from] = nil; end
end

--- Protects the room's access and a moderator's role while modules react to a return.
---@param handlers function
---@param name string
---@param event table
---@return any
function plugins.around_joined(handlers, name, event)
    ---@type Pass?
    local pass = event.origin.roompin_pass;
    if not pass or not pass.rights or pass.meeting ~= tracker.meetings[event.room.jid] then
        return handlers(name, event);
    end

    frozen[event.room] = rooms.read_access(event.room);
    if pass.rights.moderator then pass.moderator_until = now() + DEMOTION_WINDOW; end

    return run_handlers(handlers, name, event, function()
        if held[pass.meeting] then module:add_timer(0, tasks.guarded(release_joins)); end
    end);
end

---@param event table The muc-pre-set-affiliation event, which has no actor if it comes from a module.
local function prevent_demotion(event)
    local is_demotion = not event.actor and event.previous_affiliation == "owner" and event.affiliation == "member";
    local pass = is_demotion and tracker.pass_of(event.jid, event.room.jid);

    if pass and now() < (pass.moderator_until or 0) then event.allowed = false; end
end

---@param meeting_tracker Tracker
function plugins.start(meeting_tracker)
    tracker = meeting_tracker;

    module:hook("muc-pre-set-affiliation", prevent_demotion, 100);
    tasks.every(RELEASE_INTERVAL, release_joins);

    for _, name in ipairs({ "create-lobby-room", "create-persistent-lobby-room", "destroy-lobby-room" }) do
        module:hook_global(name, function(event) return frozen[event.room] and true; end, 100);
    end

    -- A moderator can change the room while a module suspends a join.
    module:hook("muc-config-submitted", function(event) frozen[event.room] = nil; end, 100);
end

return plugins;
