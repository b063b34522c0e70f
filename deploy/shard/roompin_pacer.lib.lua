-- Lets participants join and leave at the pace that Prosody can take.
--
-- Each presence goes to all occupants, so a crowd would keep Prosody from serving its other meetings for many seconds.
-- Joins and leaves therefore get one slice of time after the other. Prosody runs a timer only when no socket is ready,
-- so the next turn comes when the previous presences are written, and the clients' responses have been handled.

local async = require "util.async";
local jid = require "util.jid";
local now = require "util.time".monotonic;
local st = require "util.stanza";

---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

local MUC = "http://jabber.org/protocol/muc";
-- Seconds after which a slice accepts no further presence.
local SLICE_TIMEOUT = 0.05;
-- Seconds after which a join is queued again if its session had no connection.
local HIBERNATION_DELAY = 1;
-- Clients that can wait for one room. A meeting has as many seats.
local MAX_WAITERS = 2000;
-- Stanzas that are kept for a waiting client. A further one replaces the last, whose state it supersedes.
local MAX_STANZAS = 4;

---@class Waiter
---@field address string The client's real JID.
---@field events table[] Its presences and errors to the room, in order.
---@field is_urgent boolean

---@class Queue
---@field room_jid string
---@field waiters table<string, Waiter> By real JID, including those whose sessions hibernate.
---@field count integer The number of `waiters`.
---@field urgent Waiter[]
---@field others Waiter[]
---@field has_runner boolean?

local muc = module:depends "muc";

---@type table<string, Queue>
local queues = {};
-- The functions that resume the runners of the queues, in the order of their turns.
---@type function[]
local turns = {};
---@type number?
local slice_ends;
local has_timer = false;

---@class PacerLibrary
local pacer = {};

---@type function
local run_turns;

local function start_timer()
    if has_timer then return; end

    has_timer = true;
    module:add_timer(0, run_turns);
end

--- Starts a slice unless one is running, and returns whether it has time left.
---@return boolean
local function has_time()
    start_timer();
    slice_ends = slice_ends or now() + SLICE_TIMEOUT;
    return now() < slice_ends;
end

--- Gives one slice to the queues. Rooms without a queue get their own afterwards, so they do not wait for a crowd.
function run_turns()
    has_timer = false;

    slice_ends = nil;
    while turns[1] and has_time() do table.remove(turns, 1)(); end
    slice_ends = nil;
end

--- Suspends the runner of a queue until the other queues have had their turns.
local function wait_for_turn()
    local wait, done = async.waiter();
    table.insert(turns, done);
    start_timer();
    wait();
end

--- Handles a stanza from the start, so that every check applies to the present state of the room.
---@param event table
local function replay(event)
    local is_obsolete = event.origin.destroyed and event.stanza.attr.type ~= "unavailable";
    if not is_obsolete then module:fire_event(event.roompin_replay, event); end
end

--- Replays a client's stanzas, including those that arrive while a lookup suspends the runner.
---@param queue Queue
---@param waiter Waiter
local function release(queue, waiter)
    while waiter.events[1] do tasks.guarded(replay)(table.remove(waiter.events, 1)); end

    queue.waiters[waiter.address] = nil;
    queue.count = queue.count - 1;
    if queue.count == 0 then queues[queue.room_jid] = nil; end
end

--- Returns whether a client is about to join without a connection. It may reload instead of resuming its session, and
--- would then find its seat taken.
---@param waiter Waiter
---@return boolean
local function is_hibernating(waiter)
    local last = waiter.events[#waiter.events];
    return last ~= nil and not last.stanza.attr.type and last.origin.hibernating ~= nil;
end

---@type fun(queue: Queue, waiter: Waiter)
local enqueue;

---@param queue Queue
local function work_off(queue)
    wait_for_turn();

    while queue.urgent[1] or queue.others[1] do
        local waiter = table.remove(queue.urgent, 1) or table.remove(queue.others, 1);
        if is_hibernating(waiter) then
            module:add_timer(HIBERNATION_DELAY, function() enqueue(queue, waiter); end);
        else
            release(queue, waiter);
        end

        if not has_time() then wait_for_turn(); end
    end
    queue.has_runner = false;
end

---@param queue Queue
---@param waiter Waiter
function enqueue(queue, waiter)
    table.insert(waiter.is_urgent and queue.urgent or queue.others, waiter);
    if queue.has_runner then return; end

    -- The session's own runner must stay free for its pings and acknowledgements.
    queue.has_runner = true;
    async.runner(work_off):run(queue);
end

--- Keeps a stanza for later. Prosody reuses the presence with which a closed session leaves its rooms.
---@param waiter Waiter
---@param name string The name of the event.
---@param event table
local function keep(waiter, name, event)
    local position = math.min(#waiter.events + 1, MAX_STANZAS);
    waiter.events[position] = { origin = event.origin, stanza = st.clone(event.stanza), roompin_replay = name };
end

--- Returns whether a stanza can remove its sender from a room. When a session closes, Prosody returns the stanzas that
--- it has not acknowledged as errors, and the first of those removes the occupant.
---@param stanza table
---@return boolean
local function is_leave(stanza)
    return stanza.attr.type == "unavailable" or stanza.attr.type == "error";
end

--- Returns whether a stanza is a participant's join or leave, in a room that exists.
---@param event table
---@return boolean
local function is_paced(event)
    local stanza = event.stanza;
    local is_join = not stanza.attr.type and stanza:get_child("x", MUC) ~= nil;
    if not is_join and not is_leave(stanza) then return false; end

    local address = stanza.attr.from;
    local is_client = event.origin.type == "c2s" or prosody.full_sessions[address] ~= nil;
    local is_participant = is_client and not rooms.is_service(address) and not rooms.is_recorder(address);
    return is_participant and muc.get_room_from_jid(jid.bare(stanza.attr.to)) ~= nil;
end

--- Queues a join or a leave if Prosody is busy, and any presence or error of a client that already waits.
---@param name string The name of the event.
---@param event table
---@param goes_first fun(room_jid: string, session: table): boolean Whether a join overtakes others, as a leave does.
---@return boolean? is_held
function pacer.pace(name, event, goes_first)
    local stanza = event.stanza;
    if event.roompin_replay or stanza.name == "message" and not is_leave(stanza) then return nil; end

    local address = stanza.attr.from;
    local room_jid = jid.bare(stanza.attr.to);
    local queue = queues[room_jid];
    if queue and queue.waiters[address] then
        keep(queue.waiters[address], name, event);
        return true;
    end

    if not is_paced(event) then return nil; end

    local would_overtake = queue and queue.has_runner;
    if not would_overtake and has_time() then return nil; end

    if queue and queue.count >= MAX_WAITERS then
        if is_leave(stanza) then return nil; end

        event.origin.send(st.error_reply(stanza, "wait", "resource-constraint", "Too many clients are waiting"));
        return true;
    end

    local is_urgent = is_leave(stanza) or goes_first(room_jid, event.origin);
    local waiter = { address = address, events = {}, is_urgent = is_urgent };
    keep(waiter, name, event);

    queue = queue or { room_jid = room_jid, waiters = {}, count = 0, urgent = {}, others = {} };
    queues[room_jid] = queue;
    queue.waiters[address] = waiter;
    queue.count = queue.count + 1;
    enqueue(queue, waiter);
    return true;
end

--- Returns the sessions that wait for a room.
---@param room_jid string
---@return table[]
function pacer.sessions(room_jid)
    local sessions = {};
    for address in pairs(queues[room_jid] and queues[room_jid].waiters or {}) do
        sessions[#sessions + 1] = prosody.full_sessions[address];
    end
    return sessions;
end

--- Releases all waiting clients at once.
function pacer.stop()
    for _, queue in pairs(queues) do
        for _, waiter in pairs(queue.waiters) do release(queue, waiter); end
    end
end

return pacer;
