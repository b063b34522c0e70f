-- A meeting: the rules of a room and the seats of its participants.
--
-- A seat lets a participant return with the rights that it had. A meeting outlives its room while seats are reserved,
-- because Jicofo abandons an empty room after 15 seconds.

local id = require "util.id";
local json = require "cjson.safe";
local st = require "util.stanza";
local time = require "util.time";

---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

local MAX_SEATS = 2000;
-- Seconds that a participant may take to switch rooms.
local SWITCH_TIMEOUT = 10;
-- Seconds within which failed calls count as one outage.
local OUTAGE_WINDOW = 60;
local seat_timeout = module:get_option_number("roompin_seat_timeout", 120);

---@alias Seats table<string, Rights[]> The tabs of one browser have the same seat ID.
---@alias Decision "reserved"|"granted"|"refused"|"deferred"|"kept"|"released"|"revoked"|"expired"

---@class Meeting
---@field jid string
---@field generation number
---@field revision number
---@field rules Rules
---@field rules_id string
---@field reserved Seats The seats of participants who have yet to return.
---@field reserved_until number? The time until which the meeting waits for them.
---@field has_room boolean? Whether a room with these rules exists.
---@field lost_rules_at number? The time at which the room moved here without all of its rules.
---@field rights table<string, Rights> The rights at the last update, by real JID.
---@field away table<string, { nick: string, deadline: number? }> The participants in breakout rooms, by real JID.
---@field outage { seats: Seats, rights: table, ends: number, rules_id: string, is_reserved: boolean? }?
---@field has_new_focus boolean? Whether Jicofo has yet to learn which media are moderated.
---@field waiting table<string, boolean> The real JIDs of guests in the lobby.
---@field told table<string, string> The rules ID that each client has received.
---@field published table? The content of the last record.
---@field quiet_until number? The time until which only changes of the rules are published.
---@field check_at number? The time of the next update if no event causes one.
---@field departures_due number? The time at which recent departures are published.
---@field elected string? The bare JID of the participant whom Jicofo believes to be a moderator.
---@field election_due number? The time from which an expected moderator no longer delays that promotion.
---@field cut_off { id: string, rights: Rights, ends: number, rules_id: string }[] See `record_cut_off`.
---@field outsiders table<string, boolean> The real JIDs that `explain_wait` has notified.
local Meeting = {};
Meeting.__index = Meeting;

---@param room_jid string
---@param previous Record? The record that this meeting supersedes.
---@return Meeting
function Meeting.new(room_jid, previous)
    return setmetatable({
        jid = room_jid,
        generation = math.max(math.floor(time.now() * 1000), previous and previous.generation + 1 or 0),
        revision = 0,
        rules = {},
        rules_id = id.medium(),
        reserved = {},
        rights = {},
        away = {},
        waiting = {},
        told = {},
        cut_off = {},
        outsiders = {},
    }, Meeting);
end

--- Continues the meeting that a record describes, without the protections that this shard lacks.
---@param room_jid string
---@param record Record
---@return Meeting
function Meeting.restore(room_jid, record)
    local state = json.decode(record.state);
    local meeting = Meeting.new(room_jid, record);
    meeting.rules = state.rules;
    meeting.rules_id = record.rules;
    -- A seat that nobody can take keeps the rules if no client had a machine ID.
    meeting:reserve(next(state.seats) and state.seats or { nobody = { {} } }, "the meeting is restored");

    local supported = rooms.supported();
    for protection, rule in pairs({ lobby = "lobby", moderation = "moderated" }) do
        if meeting.rules[rule] and not supported[protection] then
            module:log("warn", "%s loses its %s, which is not enabled on this shard", room_jid, protection);
            meeting.rules[rule] = nil;
            meeting:outdate_records();
            meeting.lost_rules_at = time.monotonic();
        end
    end
    return meeting;
end

--- Logs a decision about a seat. A seat's ID is a hash, with which nobody can take the seat.
---@param seat_id string?
---@param decision Decision
---@param detail string
function Meeting:log_seat(seat_id, decision, detail)
    module:log("debug", "Seat %s in %s %s: %s", seat_id or "-", self.jid, decision, detail);
end

---@param seats Seats
---@param reason string
function Meeting:reserve(seats, reason)
    for seat_id in pairs(seats) do self:log_seat(seat_id, "reserved", reason); end

    self.reserved = seats;
    self.reserved_until = time.monotonic() + seat_timeout;
    self.election_due = nil;
end

--- Keeps a seat in the records, because its session has ended without leaving the room. A proxy does that when it moves
--- the room, and a replica that does not know of the move must not learn that the seat is gone.
---@param session table
function Meeting:record_cut_off(session)
    local seat_id = rooms.seat_id(self.jid, session);
    local rights = self.rights[session.full_jid];
    if not seat_id or not rights or #self.cut_off >= MAX_SEATS then return; end

    local ends = time.monotonic() + seat_timeout;
    table.insert(self.cut_off, { id = seat_id, rights = rights, ends = ends, rules_id = self.rules_id });
    self:log_seat(seat_id, "kept", session.full_jid .. " was cut off");
end

--- Notes the seats when the first call fails, and reserves them if the whole meeting is interrupted.
---@param is_interrupted boolean
function Meeting:record_failure(is_interrupted)
    local now = time.monotonic();
    local outage = self.outage;
    if not outage or now > outage.ends or outage.rules_id ~= self.rules_id then
        outage = { seats = self:seats(), rights = self.rights, ends = now + OUTAGE_WINDOW, rules_id = self.rules_id };
        self.outage = outage;
    end

    if is_interrupted and not outage.is_reserved then
        outage.is_reserved = true;
        self:reserve(outage.seats, "the meeting is interrupted");
    end
end

--- Reserves the seats of a record with the same rules. Somebody has stayed here while the meeting was elsewhere.
---@param record Record
function Meeting:reunite(record)
    self.generation = record.generation + 1;
    self.published = nil;
    self:reserve(json.decode(record.state).seats, "the meeting has returned to this shard");
end

---@return boolean
function Meeting:is_protected()
    return (self.rules.password or self.rules.lobby or self.rules.moderated) ~= nil;
end

--- Returns the ID of the seat that is reserved for a client.
---@param session table?
---@return string?
function Meeting:reserved_id(session)
    local seat_id, id_without_user = rooms.seat_id(self.jid, session);
    if self.reserved[seat_id] then return seat_id; end

    return self.reserved[id_without_user] and id_without_user;
end

--- Returns the rights that are reserved for a client.
---@param session table
---@return Rights?
function Meeting:reservation(session)
    local tabs = self.reserved[self:reserved_id(session)];
    return tabs and tabs[1];
end

--- Removes a client's reservation, which is valid only once.
---@param session table
---@return Rights?
function Meeting:take_seat(session)
    local seat_id = self:reserved_id(session);
    local tabs = self.reserved[seat_id];
    local client = session.full_jid or "a component";
    if not seat_id or not tabs then
        -- An ordinary join of an open room needs no seat.
        if not self:is_protected() and not next(self.reserved) then return nil; end

        local own_id = rooms.seat_id(self.jid, session);
        self:log_seat(own_id, "refused", client .. (own_id and " has no reservation" or " has no valid machine ID"));
        return nil;
    end

    self.outage = nil;
    self:log_seat(seat_id, "granted", client .. (tabs[1].moderator and " returns as a moderator" or " returns"));

    if #tabs == 1 then self.reserved[seat_id] = nil; end
    return table.remove(tabs, 1);
end

--- Cancels the reservations of everybody else.
---@param decision Decision
---@param reason string
function Meeting:keep_only_moderators(decision, reason)
    for seat_id, tabs in pairs(self.reserved) do
        if tabs[1].moderator then
            self:log_seat(seat_id, "kept", "it belongs to a moderator");
        else
            self:log_seat(seat_id, decision, reason);
            self.reserved[seat_id] = nil;
        end
    end
end

--- Cancels all reservations.
---@param decision Decision
---@param reason string
function Meeting:drop_reservations(decision, reason)
    for seat_id in pairs(self.reserved) do self:log_seat(seat_id, decision, reason); end
    self.reserved = {};
end

---@return boolean
function Meeting:expects_anybody()
    return self.reserved_until ~= nil and next(self.reserved) ~= nil;
end

--- Changes the rules ID, so that no client rejoins with an earlier record.
function Meeting:outdate_records()
    self.rules_id = id.medium();
end

--- Revokes the seat of a participant who has been kicked, including the reservations of its other tabs.
---@param session table
function Meeting:revoke(session)
    self:log_seat(rooms.seat_id(self.jid, session), "revoked", session.full_jid .. " was removed from the room");
    self.reserved[self:reserved_id(session) or ""] = nil;
    self:outdate_records();
end

---@return boolean
function Meeting:expects_moderator()
    for _, tabs in pairs(self.reserved_until and self.reserved or {}) do
        if tabs[1].moderator then return true; end
    end
    return false;
end

--- Returns whether a moderator is present, or is expected soon enough that nobody else needs the role.
---@param room table
---@return boolean
function Meeting:has_moderator(room)
    local may_wait = time.monotonic() < (self.election_due or math.huge);
    return may_wait and self:expects_moderator() or rooms.has_moderator(room);
end

--- Returns whether the meeting waits for its participants, and none has returned.
---@param room table
---@return boolean
function Meeting:is_interrupted(room)
    return self:expects_anybody() and not next(self.away) and #rooms.participants(room) == 0;
end

--- Reads the current rules and rights from the room.
---@param room table
function Meeting:observe(room)
    local nicks = {};
    for address, away in pairs(self.away) do
        local now = time.monotonic();
        local is_switching = not rooms.is_in_breakout_room(room, address);
        away.deadline = is_switching and (away.deadline or now + SWITCH_TIMEOUT) or nil;

        local has_left = not prosody.full_sessions[address] or is_switching and now > away.deadline;
        if has_left then self.away[address] = nil; else nicks[address] = away.nick; end
    end
    for _, occupant in ipairs(rooms.participants(room)) do nicks[occupant.jid] = occupant.nick; end

    -- Only modules can change an empty room, for example for a guest who arrives early. That must not cancel seats.
    local rules = self:is_interrupted(room) and self.rules or rooms.read_rules(room);
    local rights = rooms.read_rights(room, nicks);

    local is_outdated = not tasks.equals(rules, self.rules);
    for address, current in pairs(rights) do
        for right in pairs(self.rights[address] or current) do is_outdated = is_outdated or not current[right]; end
    end
    if is_outdated then self:outdate_records(); end

    -- A new lock also applies to absent participants, whom a moderator cannot kick.
    if rules.password and rules.password ~= self.rules.password or rules.lobby and not self.rules.lobby then
        self:keep_only_moderators("revoked", "the room has a new password or lobby");
    end

    for address in pairs(self.rights) do
        if not rights[address] then
            self:log_seat(rooms.seat_id(self.jid, prosody.full_sessions[address]), "released", address .. " has left");
        end
    end

    self.rules = rules;
    self.rights = rights;

    while self.cut_off[1] and time.monotonic() > self.cut_off[1].ends do
        self:log_seat(table.remove(self.cut_off, 1).id, "expired", "it was kept for a session that was cut off");
    end
end

--- Returns the taken and the reserved seats.
---@return Seats
function Meeting:seats()
    local seats = {};
    local count = 0;

    ---@param seat_id string?
    ---@param rights Rights
    local function add(seat_id, rights)
        if not seat_id or count >= MAX_SEATS then return; end

        local tabs = seats[seat_id] or {};
        table.insert(tabs, rights.moderator and 1 or #tabs + 1, rights);
        seats[seat_id] = tabs;
        count = count + 1;
    end

    for seat_id, tabs in pairs(self.reserved) do
        for _, rights in ipairs(tabs) do add(seat_id, rights); end
    end

    local already_reserved = self.outage and self.outage.is_reserved and self.outage.rights or {};
    for address, rights in pairs(self.rights) do
        local seat_id = rooms.seat_id(self.jid, prosody.full_sessions[address]);
        if not (already_reserved[address] and self.reserved[seat_id]) then add(seat_id, rights); end
    end

    for _, seat in ipairs(self.cut_off) do
        if seat.rules_id == self.rules_id and not seats[seat.id] then add(seat.id, seat.rights); end
    end
    return seats;
end

--- Returns whether nobody is present or expected.
---@return boolean
function Meeting:is_empty()
    return not next(self.rights) and not self:expects_anybody();
end

--- Returns the meeting's record, if it has changed since the last call.
---@param room table?
---@return Record?
function Meeting:next_record(room)
    local content = not self:is_empty()
        and { rules_id = self.rules_id, seats = self:seats(), occupied = rooms.is_occupied(room) } or nil;
    if tasks.equals(content, self.published) then return nil; end

    self.published = content;
    self.revision = self.revision + 1;
    if not content then return { generation = self.generation, revision = self.revision }; end

    local rules = self.rules;
    return {
        generation = self.generation,
        revision = self.revision,
        rules = self.rules_id,
        protections = {
            password = rules.password and true,
            lobby = rules.lobby,
            moderation = rules.moderated and true,
        },
        occupied = content.occupied,
        state = json.encode({ rules = rules, seats = content.seats }),
    };
end

---@param address string
---@param name string
---@param attributes table<string, string?>
local function notify(address, name, attributes)
    attributes.xmlns = "urn:roompin:1";
    module:send(st.message({ from = module.host, to = address, type = "headline" }):tag(name, attributes));
end

--- Tells a client without a seat for how long the empty room stays locked. The script in config.js shows that.
---@param address string
function Meeting:explain_wait(address)
    local seconds = math.max(math.ceil(self.reserved_until - time.monotonic()), 1);

    self.outsiders[address] = true;
    notify(address, "interrupted", { seconds = ("%d"):format(seconds) });
end

--- Withdraws those explanations, because somebody has entered.
function Meeting:end_wait()
    for address in pairs(self.outsiders) do
        if prosody.full_sessions[address] then notify(address, "interrupted", { seconds = "0" }); end
    end
    self.outsiders = {};
end

--- Sends the rules ID to the clients, which ignore it. Their proxy compares it with its record before a rejoin.
function Meeting:announce()
    local told = {};

    ---@param address string
    ---@param is_waiting boolean
    local function tell(address, is_waiting)
        told[address] = self.rules_id;
        if self.told[address] == self.rules_id then return; end

        -- A waiting guest must not rejoin if it would take the seat of another tab.
        local seat_id = rooms.seat_id(self.jid, prosody.full_sessions[address]);
        local has_seat = self.published ~= nil and self.published.seats[seat_id] ~= nil;
        if not seat_id or has_seat == is_waiting or not self:is_protected() then return; end

        local waiting = is_waiting and "true" or nil;
        notify(address, "rules", { id = self.rules_id, room = rooms.public_jid(self.jid), waiting = waiting });
    end

    for address in pairs(self.rights) do
        if not self.away[address] then tell(address, false); end
    end
    for address in pairs(self.waiting) do
        if prosody.full_sessions[address] then tell(address, true); else self.waiting[address] = nil; end
    end
    self.told = told;
end

return Meeting;
