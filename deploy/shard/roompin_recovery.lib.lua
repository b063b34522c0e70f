-- Decides who keeps a seat after a failure on the server's side. Without such a failure, nobody does.
--
-- 1. A failure *strands* the sessions that it may have hit. A browser can take over the seat of its stranded session,
--    and the seat is reserved when that session leaves.
-- 2. Anybody else who leaves during the recovery keeps a *spare* seat for a reload. A spare seat keeps no room locked.
--
-- A stranded session is never closed, because it may belong to another tab that still works.

local filters = require "util.filters";
local id = require "util.id";
local iterators = require "util.iterators";
local jid = require "util.jid";
local now = require "util.time".monotonic;
local st = require "util.stanza";

---@module "roompin_room"
local rooms = module:require "roompin_room";

local MAX_SPARE_SEATS = 2000;
-- Minimum seconds between two pings to a client. Jitsi's clients send their own pings at this interval.
local PING_INTERVAL = 10;

---@class SpareSeat
---@field rights Rights
---@field needs_empty_room boolean Whether a moderator has seen the participant leave, and so decides about a return.

---@class Recovery
---@field meeting Meeting
---@field silent table<string, boolean> The real JIDs that have sent nothing since a replica was lost.
---@field reloading table<string, number> The real JIDs that have lost Jicofo, and until when they count as stranded.
---@field unseated table<string, boolean> The real JIDs whose seats were taken over or revoked.
---@field closed table<string, string> The seat IDs of closed sessions whose leave is still queued, by real JID.
---@field spare table<string, SpareSeat> By seat ID.
local Recovery = {};
Recovery.__index = Recovery;

---@param meeting Meeting
---@return Recovery
function Recovery.new(meeting)
    local recovery = { meeting = meeting, silent = {}, reloading = {}, unseated = {}, closed = {}, spare = {} };
    return setmetatable(recovery, Recovery);
end

--- Returns the ID of a participant's seat, unless it has lost that seat.
---@param address string
---@return string?
function Recovery:seat_id(address)
    if self.unseated[address] then return nil; end

    return self.closed[address] or rooms.seat_id(self.meeting.jid, prosody.full_sessions[address]);
end

---@param address string
---@return boolean
function Recovery:is_stranded(address)
    return self.silent[address] or self.reloading[address] ~= nil;
end

---@return boolean
function Recovery:has_stranded()
    return (next(self.silent) or next(self.reloading)) ~= nil;
end

--- Returns whether the meeting is still recovering from a failure or a move.
---@return boolean
function Recovery:is_active()
    return self.meeting.reserved_until ~= nil or self:has_stranded();
end

--- Returns the participants' occupant JIDs by their real JIDs, including those in breakout rooms.
---@param room table?
---@return table<string, string>
function Recovery:nicks(room)
    local nicks = {};
    for address, away in pairs(self.meeting.away) do nicks[address] = away.nick; end
    for _, occupant in ipairs(rooms.participants(room)) do nicks[occupant.jid] = occupant.nick; end
    return nicks;
end

--- Returns whether a participant is present and not stranded.
---@param room table?
---@param affiliation string? Limits the question to participants with this affiliation.
---@return boolean
function Recovery:is_attended(room, affiliation)
    for address in pairs(self:nicks(room)) do
        local matches = not affiliation or room and room:get_affiliation(address) == affiliation;
        if matches and not self:is_stranded(address) then return true; end
    end
    return false;
end

--- Notes that a client has survived the loss of a replica. This is also a filter for its stanzas.
---@param stanza table?
---@param session table
---@return table?
function Recovery.confirm(stanza, session)
    ---@type Recovery?
    local recovery = session.roompin_recovery;
    if recovery then recovery.silent[session.full_jid] = nil; end
    return stanza;
end

--- Strands a session until it sends anything. A client must respond to a ping, if only with an error (RFC 6120, 8.2.3).
---@param session table
function Recovery:challenge(session)
    self.silent[session.full_jid] = true;
    session.roompin_recovery = self;
    filters.add_filter(session, "stanzas/in", Recovery.confirm);
    if session.hibernating or now() < (session.roompin_ping_due or 0) then return; end

    session.roompin_ping_due = now() + PING_INTERVAL;
    module:send(st.iq({ type = "get", id = id.short(), from = module.host, to = session.full_jid })
        :tag("ping", { xmlns = "urn:xmpp:ping" }));
end

--- Keeps a new failure from reviving old spare seats. The room will look empty, although the call may continue.
function Recovery:begin()
    self:expire();

    for seat_id, spare in pairs(self.spare) do
        if spare.needs_empty_room then self.spare[seat_id] = nil; end
    end
end

--- Strands all sessions, because the shard does not know which of them used the lost replica. If its machine has
--- vanished, their sockets are even still open.
---@param room table?
function Recovery:lose_replica(room)
    self:begin();

    for address in pairs(self:nicks(room)) do
        local session = prosody.full_sessions[address];
        if session and session.full_jid then self:challenge(session); end
    end
end

--- Returns whether a participant was inside when a replica was lost.
---@param bare_jid string
---@return boolean
function Recovery:is_survivor(bare_jid)
    for address in pairs(self.meeting.rights) do
        local session = jid.bare(address) == bare_jid and prosody.full_sessions[address];
        if session and session.roompin_recovery == self then return not self:is_stranded(address); end
    end
    return false;
end

--- Strands all sessions, because their clients are about to reload.
---@param room table
---@param seconds number
function Recovery:lose_jicofo(room, seconds)
    self:begin();
    for address in pairs(self:nicks(room)) do self.reloading[address] = now() + seconds; end
end

--- Returns a participant's rights at this moment. The meeting's last update may have missed a demotion.
---@param room table
---@param address string
---@param nick string
---@return Rights
function Recovery:read_rights(room, address, nick)
    local rights = rooms.read_rights(room, { [address] = nick })[address];
    if self.closed[address] then rights.features = (self.meeting.rights[address] or {}).features; end
    return rights;
end

--- Returns the rights of a stranded session's seat together with its real JID, or else those of a spare seat.
---@param room table?
---@param seat_id string
---@return Rights?
---@return string?
function Recovery:find(room, seat_id)
    if room and self:has_stranded() then
        for address, nick in pairs(self:nicks(room)) do
            if self:is_stranded(address) and self:seat_id(address) == seat_id then
                return self:read_rights(room, address, nick), address;
            end
        end
    end

    local spare = self:is_active() and self.spare[seat_id];
    if not spare or spare.needs_empty_room and self:is_attended(room) then return nil; end

    return spare.rights;
end

--- Decides what becomes of the seat of a participant who has left.
---@param room table
---@param address string
---@param nick string
---@param has_failed boolean? Whether a failure of the shard has made the participant leave.
function Recovery:depart(room, address, nick, has_failed)
    local meeting = self.meeting;
    local seat_id = self:seat_id(address);

    if seat_id and (has_failed or self:is_stranded(address)) then
        meeting:reserve_seat(seat_id, self:read_rights(room, address, nick), address .. " was lost in a failure");
    elseif seat_id and self:is_active() and iterators.count(pairs(self.spare)) < MAX_SPARE_SEATS then
        local rights = self:read_rights(room, address, nick);
        local needs_empty_room = not rights.moderator and self:is_attended(room, "owner");

        self.spare[seat_id] = { rights = rights, needs_empty_room = needs_empty_room };
        meeting:log_seat(seat_id, "kept", address .. " has left during a recovery");
    end
    self:forget(address);
end

--- Discards the state of a session that has left or entered.
---@param address string
function Recovery:forget(address)
    self.silent[address] = nil;
    self.reloading[address] = nil;
    self.unseated[address] = nil;
    self.closed[address] = nil;
end

--- Cancels the spare seats, and those of stranded sessions.
---@param seat_id string? Limits this to one browser.
function Recovery:revoke(seat_id)
    if seat_id then self.spare[seat_id] = nil; else self.spare = {}; end

    for _, stranded in ipairs({ self.silent, self.reloading }) do
        for address in pairs(stranded) do
            if not seat_id or self:seat_id(address) == seat_id then self.unseated[address] = true; end
        end
    end
end

--- Discards what has expired. A session that turns out to work gets its seat back.
function Recovery:expire()
    for address, deadline in pairs(self.reloading) do
        if now() > deadline then self.reloading[address] = nil; end
    end
    for address in pairs(self.unseated) do
        if not self:is_stranded(address) then self.unseated[address] = nil; end
    end

    if not self:is_active() then self.spare = {}; end
end

return Recovery;
