-- A meeting: the rules of a room and the seats of its participants.
--
-- A seat lets a participant return with the rights that it had. A meeting outlives its room while seats are reserved,
-- because Jicofo abandons an empty room after 15 seconds.

local id = require "util.id";
local iterators = require "util.iterators";
local json = require "cjson.safe";
local st = require "util.stanza";
local time = require "util.time";

---@module "roompin_recovery"
local Recovery = module:require "roompin_recovery";
---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

local MAX_SEATS = 2000;
local MAX_EARLIER_IDS = 16;
-- Seconds that a participant may take to switch rooms.
local SWITCH_TIMEOUT = 10;
-- Seconds by which the end of a connection can precede the loss of its replica, which stops gradually.
local LOSS_WINDOW = 60;
local seat_timeout = module:get_option_number("roompin_seat_timeout", 120);

---@alias Seats table<string, Rights[]> The tabs of one browser have the same seat ID.
---@alias Decision "reserved"|"granted"|"refused"|"deferred"|"kept"|"released"|"revoked"|"expired"

--- The seat of a session that has ended without leaving the room.
---@class CutOffSeat
---@field id string
---@field rights Rights
---@field at number
---@field rules_id string
---@field was_resumable boolean Whether the session would have outlived the loss of its replica.

---@class Meeting
---@field jid string
---@field generation number
---@field revision number
---@field rules Rules
---@field rules_id string
---@field earlier_ids string[] The IDs from which the rules have developed without a loss, oldest first.
---@field extras string?
---@field withheld table<string, Content> The content that the room gets when one of these seats is taken.
---@field reserved Seats The seats of participants who have yet to return.
---@field reserved_until number? The time until which the meeting waits for them.
---@field has_room boolean? Whether a room with these rules exists.
---@field lost_rules_at number? The time at which the room moved here without all of its rules.
---@field rights table<string, Rights> The rights at the last update, by real JID.
---@field away table<string, { nick: string, deadline: number? }> The participants in breakout rooms, by real JID.
---@field recovery Recovery
---@field has_new_focus boolean? Whether Jicofo has yet to learn which media are moderated.
---@field announcement table? The promise that Jicofo has learnt it, while joins wait for that.
---@field waiting table<string, boolean> The real JIDs of guests in the lobby.
---@field told table<string, string> The rules ID that each client has received.
---@field published table? The content of the last record.
---@field quiet_until number? The time until which only changes of the rules are published.
---@field check_at number? The time of the next update if no event causes one.
---@field departures_due number? The time at which recent departures are published.
---@field elected string? The bare JID of the participant whom Jicofo believes to be a moderator.
---@field election_due number? The time from which an expected moderator no longer delays that promotion.
---@field cut_off CutOffSeat[] Oldest first.
---@field outsiders table<string, boolean> The real JIDs that `explain_wait` has notified.
local Meeting = {};
Meeting.__index = Meeting;

---@param seats Seats
---@param seat_id string
---@param rights Rights
local function add_seat(seats, seat_id, rights)
    local tabs = seats[seat_id] or {};
    table.insert(tabs, rights.moderator and 1 or #tabs + 1, rights);
    seats[seat_id] = tabs;
end

---@param room_jid string
---@param previous Record? The record that this meeting supersedes.
---@return Meeting
function Meeting.new(room_jid, previous)
    local meeting = setmetatable({
        jid = room_jid,
        generation = math.max(math.floor(time.now() * 1000), previous and previous.generation + 1 or 0),
        revision = 0,
        rules = {},
        rules_id = id.medium(),
        earlier_ids = {},
        withheld = {},
        reserved = {},
        rights = {},
        away = {},
        waiting = {},
        told = {},
        cut_off = {},
        outsiders = {},
    }, Meeting);

    meeting.recovery = Recovery.new(meeting);
    return meeting;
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
    meeting.earlier_ids = state.earlier or {};
    meeting.extras = record.extras;
    -- A seat that nobody can take keeps the rules if no client had a machine ID.
    meeting:reserve(next(state.seats) and state.seats or { nobody = { {} } }, "the meeting is restored");

    local supported = rooms.supported();
    for protection, rule in pairs({ lobby = "lobby", moderation = "moderated" }) do
        if meeting.rules[rule] and not supported[protection] then
            module:log("warn", "%s loses its %s, which is not enabled on this shard", room_jid, protection);
            meeting.rules[rule] = nil;
            meeting.extras = nil;
            meeting:outdate_records();
            meeting.earlier_ids = {};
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

--- Starts the time for which the meeting waits for its participants, or starts it again.
function Meeting:start_waiting()
    self.reserved_until = time.monotonic() + seat_timeout;
    if not self.elected then self.election_due = nil; end
end

--- Replaces all reservations.
---@param seats Seats
---@param reason string
function Meeting:reserve(seats, reason)
    for seat_id in pairs(seats) do self:log_seat(seat_id, "reserved", reason); end

    self.reserved = seats;
    self:start_waiting();
end

--- Adds a reservation.
---@param seat_id string
---@param rights Rights
---@param reason string
function Meeting:reserve_seat(seat_id, rights, reason)
    if iterators.count(pairs(self.reserved)) >= MAX_SEATS then return; end

    self:log_seat(seat_id, "reserved", reason);
    add_seat(self.reserved, seat_id, rights);
    self:start_waiting();
end

--- Keeps a seat in the records, because its session has ended without leaving the room. A proxy does that when it moves
--- the room, and a replica that does not know of the move must not learn that the seat is gone.
---@param session table
---@param rights Rights
function Meeting:record_cut_off(session, rights)
    local seat_id = self.recovery:seat_id(session.full_jid);
    if not seat_id or #self.cut_off >= MAX_SEATS then return; end

    table.insert(self.cut_off, {
        id = seat_id,
        rights = rights,
        at = time.monotonic(),
        rules_id = self.rules_id,
        was_resumable = session.smacks ~= nil,
    });
    self:log_seat(seat_id, "kept", session.full_jid .. " was cut off");
end

--- Returns whether the loss of a replica at this moment would explain why a session was cut off.
---@param seat CutOffSeat
---@return boolean
function Meeting:is_casualty(seat)
    return not seat.was_resumable and seat.rules_id == self.rules_id and time.monotonic() - seat.at < LOSS_WINDOW;
end

---@return boolean
function Meeting:has_casualties()
    for _, seat in ipairs(self.cut_off) do
        if self:is_casualty(seat) then return true; end
    end
    return false;
end

--- Keeps the seats of a lost replica's clients. WebSocket sessions without stream management have already ended.
---@param room table?
function Meeting:lose_replica(room)
    self.recovery:lose_replica(room);

    local others = {};
    for _, seat in ipairs(self.cut_off) do
        if self:is_casualty(seat) then
            self:reserve_seat(seat.id, seat.rights, "its session has ended with a replica");
        else
            table.insert(others, seat);
        end
    end
    self.cut_off = others;
end

--- Keeps the seats when Jicofo has stopped, or has no bridge.
---@param room table
function Meeting:lose_jicofo(room)
    self:observe(room);
    self.recovery:lose_jicofo(room, seat_timeout);
end

--- Discards what was kept for a browser that has entered.
---@param session table
function Meeting:arrive(session)
    local seat_id, id_without_user = rooms.seat_id(self.jid, session);

    for _, own_id in ipairs({ seat_id, id_without_user }) do
        self.recovery.spare[own_id] = nil;
        for n = #self.cut_off, 1, -1 do
            if self.cut_off[n].id == own_id then table.remove(self.cut_off, n); end
        end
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

--- Returns the seat that a client can take: one that is reserved, that of its stranded session, or a spare one.
---@param session table
---@return Rights? rights
---@return string? seat_id
---@return string? stranded The real JID of the stranded session.
function Meeting:reservation(session)
    local room = self.has_room and rooms.find(self.jid) or nil;

    for _, seat_id in ipairs({ rooms.seat_id(self.jid, session) }) do
        if self.reserved[seat_id] then return self.reserved[seat_id][1], seat_id; end

        local rights, stranded = self.recovery:find(room, seat_id);
        if rights then return rights, seat_id, stranded; end
    end
    return nil;
end

--- Gives a client its seat, which no other client can take afterwards.
---@param session table
---@return Rights?
---@return string? seat_id
function Meeting:take_seat(session)
    local rights, seat_id, stranded = self:reservation(session);
    local client = session.full_jid or "a component";
    if not rights or not seat_id then
        -- An ordinary join of an open room needs no seat.
        if not self:is_protected() and not next(self.reserved) then return nil; end

        local own_id = rooms.seat_id(self.jid, session);
        self:log_seat(own_id, "refused", client .. (own_id and " has no reservation" or " has no valid machine ID"));
        return nil;
    end

    self:log_seat(seat_id, "granted", client .. (rights.moderator and " returns as a moderator" or " returns"));

    local tabs = self.reserved[seat_id];
    if tabs then
        table.remove(tabs, 1);
        if #tabs == 0 then self.reserved[seat_id] = nil; end
    elseif stranded then
        self.recovery.unseated[stranded] = true;
        self:start_waiting();
    end
    return rights, seat_id;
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
    table.insert(self.earlier_ids, self.rules_id);
    if #self.earlier_ids > MAX_EARLIER_IDS then table.remove(self.earlier_ids, 1); end

    self.rules_id = id.medium();
end

--- Revokes the seat of a participant who has been kicked, including the reservations of its other tabs.
---@param address string
function Meeting:revoke(address)
    local seat_id, id_without_user = rooms.seat_id(self.jid, prosody.full_sessions[address]);
    seat_id = seat_id or self.recovery.closed[address];
    self:log_seat(seat_id, "revoked", address .. " was removed from the room");

    for _, own_id in ipairs({ seat_id, id_without_user }) do
        self.reserved[own_id] = nil;
        self.recovery:revoke(own_id);
    end

    self.away[address] = nil;
    self.recovery:forget(address);
    self.recovery.unseated[address] = true;
    self:outdate_records();
end

---@return boolean
function Meeting:expects_moderator()
    for _, tabs in pairs(self.reserved_until and self.reserved or {}) do
        if tabs[1].moderator then return true; end
    end
    for _, spare in pairs(self.recovery:is_active() and self.recovery.spare or {}) do
        if spare.rights.moderator then return true; end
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

--- Withdraws the absent participants' approval for a medium, because a new moderation starts without approvals.
---@param media_type string
function Meeting:withdraw_approvals(media_type)
    for _, tabs in pairs(self.reserved) do
        for _, rights in ipairs(tabs) do rights[media_type] = nil; end
    end
    for _, spare in pairs(self.recovery.spare) do spare.rights[media_type] = nil; end
end

--- Reads the current rules and rights from the room.
---@param room table
function Meeting:observe(room)
    for address, away in pairs(self.away) do
        local now = time.monotonic();
        local is_switching = not rooms.is_in_breakout_room(room, address);
        away.deadline = is_switching and (away.deadline or now + SWITCH_TIMEOUT) or nil;

        local has_left = not prosody.full_sessions[address] or is_switching and now > away.deadline;
        if has_left then
            self.away[address] = nil;
            self.recovery:depart(room, address, away.nick);
        end
    end
    self.recovery:expire();

    -- Only modules can change an empty room, for example for a guest who arrives early. That must not cancel seats.
    local rules = self:is_interrupted(room) and self.rules or rooms.read_rules(room);
    local rights = rooms.read_rights(room, self.recovery:nicks(room));

    local is_outdated = not tasks.equals(rules, self.rules);
    for address, current in pairs(rights) do
        for right in pairs(self.rights[address] or current) do is_outdated = is_outdated or not current[right]; end
    end
    if is_outdated then self:outdate_records(); end

    for media_type in pairs(rules.moderated or {}) do
        local is_new = not (self.rules.moderated or {})[media_type];
        if is_new then self:withdraw_approvals(media_type); end
    end

    -- A new lock also applies to absent participants, whom a moderator cannot kick.
    if rules.password and rules.password ~= self.rules.password or rules.lobby and not self.rules.lobby then
        self:keep_only_moderators("revoked", "the room has a new password or lobby");
        for seat_id, spare in pairs(self.recovery.spare) do
            if not spare.rights.moderator then self.recovery.spare[seat_id] = nil; end
        end
    end

    for address in pairs(self.rights) do
        if not rights[address] then
            self:log_seat(rooms.seat_id(self.jid, prosody.full_sessions[address]), "released", address .. " has left");
        end
    end

    self.rules = rules;
    self.rights = rights;

    while self.cut_off[1] and time.monotonic() > self.cut_off[1].at + seat_timeout do
        self:log_seat(table.remove(self.cut_off, 1).id, "expired", "it was kept for a session that was cut off");
    end
end

--- Notes the content that this module has given to the room or withheld from it. That must not change the ID of the
--- rules, with which the other participants have yet to rejoin.
---@param room table
function Meeting:adopt_content(room)
    local current = rooms.read_rules(room);
    local rules = {};
    for name, value in pairs(self.rules) do rules[name] = value; end

    rules.subject, rules.started, rules.metadata = current.subject, current.started, current.metadata;
    self.rules = rules;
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

        add_seat(seats, seat_id, rights);
        count = count + 1;
    end

    for seat_id, tabs in pairs(self.reserved) do
        for _, rights in ipairs(tabs) do add(seat_id, rights); end
    end

    for address, rights in pairs(self.rights) do add(self.recovery:seat_id(address), rights); end

    for seat_id, spare in pairs(self.recovery.spare) do
        if not spare.needs_empty_room and not seats[seat_id] then add(seat_id, spare.rights); end
    end
    for _, seat in ipairs(self.cut_off) do
        if seat.rules_id == self.rules_id and not seats[seat.id] then add(seat.id, seat.rights); end
    end
    return seats;
end

--- Notes that the room is gone. Participants in breakout rooms lose their way back.
---@param room table
function Meeting:lose_room(room)
    for address, away in pairs(self.away) do self.recovery:depart(room, address, away.nick); end

    self.has_room = false;
    self.rights = {};
    self.away = {};
    self.elected = nil;
end

--- Cancels all seats, because a moderator has ended the meeting.
function Meeting:terminate()
    self:drop_reservations("revoked", "a moderator has ended the meeting");
    self.recovery = Recovery.new(self);
    self.cut_off = {};
end

--- Returns whether nobody is present or expected.
---@return boolean
function Meeting:is_empty()
    return not next(self.rights) and not self:expects_anybody();
end

--- Returns the meeting's record, if it has changed since the last call.
---@param room table?
---@param lacks_bridges boolean
---@return Record?
function Meeting:next_record(room, lacks_bridges)
    local content = not self:is_empty() and {
        rules_id = self.rules_id,
        seats = self:seats(),
        occupied = rooms.is_occupied(room),
        attendance = rooms.attendance(self.jid, self.rights, next(self.away) ~= nil, lacks_bridges),
        extras = self.extras,
    } or nil;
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
        attendance = content.attendance,
        state = json.encode({ rules = rules, seats = content.seats, earlier = self.earlier_ids }),
        extras = self.extras,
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

--- Tells a client that this meeting has ended. The script in config.js hangs up if it is rejoining with one of the IDs.
---@param address string
function Meeting:report_end(address)
    notify(address, "ended", { ids = self.rules_id .. " " .. table.concat(self.earlier_ids, " ") });
end

--- Sends a client the ID of the rules, which its proxy compares with the record before a rejoin. The script in
--- config.js also needs the ID of the seat, to report lost media. After a rejoin, it continues only if it finds the ID
--- that it knew, so a client that has taken a seat gets the earlier IDs too.
---@param address string
---@param is_waiting boolean?
function Meeting:send_rules(address, is_waiting)
    local session = prosody.full_sessions[address];
    ---@type Pass?
    local pass = session and session.roompin_pass;
    local has_returned = pass and pass.meeting == self and not is_waiting;

    self.told[address] = self.rules_id;
    notify(address, "rules", {
        id = self.rules_id,
        earlier = has_returned and self.earlier_ids[1] and table.concat(self.earlier_ids, " ") or nil,
        room = rooms.public_jid(self.jid),
        waiting = is_waiting and "true" or nil,
        seat = not is_waiting and rooms.seat_id(self.jid, session) or nil,
    });
end

--- Sends the ID of the rules to each client that lacks it.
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
        if seat_id and has_seat ~= is_waiting then self:send_rules(address, is_waiting); end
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
