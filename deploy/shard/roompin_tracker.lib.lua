-- Keeps a Meeting for each room that is pinned to this shard: restores it, publishes its changes, and ends it.

local async = require "util.async";
local now = require "util.time".monotonic;

---@module "roompin_meeting"
local Meeting = module:require "roompin_meeting";
---@module "roompin_extras"
local extras = module:require "roompin_extras";
---@module "roompin_feed"
local feed = module:require "roompin_feed";
---@module "roompin_metadata"
local metadata = module:require "roompin_metadata";
---@module "roompin_pacer"
local pacer = module:require "roompin_pacer";
---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

-- The status codes of an occupant who is banned, kicked or no longer a member (XEP-0045).
local REMOVED = { ["301"] = true, ["307"] = true, ["321"] = true, ["322"] = true };
local SWEEP_INTERVAL = 2;
-- Mean seconds between checks of a quiet meeting, because other modules can change a room without an event.
local CHECK_INTERVAL = 30;
-- Seconds within which Jigasi tries to rejoin. It waits up to 300 between its attempts.
local GATEWAY_RETRY_WINDOW = 310;
-- Seconds by which a departure is delayed. It may be the effect of a move of which some replicas do not know yet.
local DEPARTURE_DELAY = 2;
-- Seconds after an outage in which participants are still on their way back.
local RECOVERY_WINDOW = 60;
-- Seconds for which a participant who has returned waits for a moderator, before it gets the role itself.
local ELECTION_DELAY = 20;
-- Seconds per participant between two records of a room, which limits the cost of a large room.
local DELAY_PER_PARTICIPANT = 0.002;
-- Seconds between two warnings about rooms that stay closed.
local WARNING_INTERVAL = 10;
-- Seconds for which clients are told that a meeting has ended. A page tries to rejoin for 100 seconds.
local ENDED_TTL = 120;

local muc = module:depends "muc";

---@type table<string, Meeting>
local meetings = {};
-- The meetings that have ended with a broken connection. They continue if its replica turns out to be lost.
---@type table<string, Meeting>
local dormant = {};
-- The meetings that were ended for all while participants may have been rejoining.
---@type table<string, Meeting?>
local ended = {};
local scheduled = {};
local is_stopping = false;
local warning_due = 0;
local refresh_extras = tasks.guarded(extras.refresh);

---@class Tracker
local tracker = { meetings = meetings, counts = feed.counts, room = rooms.find, ask_replicas = feed.look_up };

--- Returns whether a participant has returned to its seat, and waits for its turn to join.
---@param meeting Meeting
---@return boolean
local function is_returning(meeting)
    for _, session in ipairs(pacer.sessions(meeting.jid)) do
        if meeting:reservation(session) then return true; end
    end
    return false;
end

--- Cancels the reservations of participants who have not returned in time. Moderators keep theirs while the meeting has
--- no other, because nobody could admit them.
---@param meeting Meeting
---@param room table?
local function expire_seats(meeting, room)
    local is_due = meeting.reserved_until and now() >= meeting.reserved_until and not is_returning(meeting);
    if is_due and feed.had_outage(RECOVERY_WINDOW) then
        meeting:reserve(meeting.reserved, "an outage has kept its participant away");
    elseif is_due then
        meeting:keep_only_moderators("expired", "its participant has not returned in time");
        meeting.reserved_until = nil;
        meeting.withheld = {};
        meeting.recovery:expire();
        if room and meeting:is_empty() then room:destroy(nil, "The meeting has been terminated"); end
    end

    local has_late_moderator = not meeting.reserved_until and next(meeting.reserved);
    if has_late_moderator and room and meeting:has_moderator(room) then
        meeting:drop_reservations("expired", "the meeting has another moderator");
    end
end

--- Carries out Jicofo's choice of a moderator once it is needed, because Jicofo does not choose again.
---@param meeting Meeting
---@param room table
local function promote_elected(meeting, room)
    local elected = meeting.elected;
    if not elected then return; end

    -- Each absence of the moderators gets the whole delay.
    if rooms.has_moderator(room) then meeting.election_due = nil; else tracker.postpone_election(meeting, elected); end
    if meeting:has_moderator(room) then return; end

    -- Jitsi's moderation lets a new moderator speak only if the promotion has an actor.
    local focus = rooms.focus(room);
    local actor = focus and room:get_affiliation(focus.jid) == "owner" and focus.jid or true;

    meeting.elected = nil;
    for _, occupant in ipairs(rooms.participants(room)) do
        if occupant.bare_jid == elected then room:set_affiliation(actor, elected, "owner"); end
    end
end

--- Publishes the changes of a meeting.
---@param meeting Meeting
---@param room table?
local function publish_changes(meeting, room)
    if is_stopping or meetings[meeting.jid] ~= meeting then return; end

    -- A newcomer's seat must not be published with the extras that are withheld from it.
    if room then refresh_extras(meeting, room); end
    meeting.check_at = now() + CHECK_INTERVAL * (0.5 + math.random());
    if room then meeting:observe(room); end
    expire_seats(meeting, room);
    if room then promote_elected(meeting, room); end

    local has_ended = meeting:is_empty() and not meeting.has_room;
    local is_urgent = has_ended or not meeting.published or meeting.published.rules_id ~= meeting.rules_id;
    if not is_urgent and now() < (meeting.quiet_until or 0) then return tracker.schedule(meeting.jid); end

    local record = meeting:next_record(room, feed.lacks_bridges());
    if record then
        feed.publish(meeting.jid, record);
        local delay = #rooms.participants(room) * DELAY_PER_PARTICIPANT;
        meeting.quiet_until = math.max(meeting.quiet_until or 0, now() + delay);
    end

    meeting:announce();
    if has_ended then
        meetings[meeting.jid] = nil;
        dormant[meeting.jid] = meeting:has_casualties() and meeting or nil;
    end
end

local update = tasks.guarded(publish_changes);

--- Updates a meeting after the current stanza if `is_urgent`, and otherwise after its quiet period.
---@param room_jid string?
---@param is_urgent boolean?
function tracker.schedule(room_jid, is_urgent)
    local meeting = meetings[room_jid];
    if not meeting then return; end

    local due = math.max(now(), not is_urgent and meeting.quiet_until or 0);
    if scheduled[meeting] and scheduled[meeting] <= due then return; end

    scheduled[meeting] = due;
    module:add_timer(math.max(due - now(), 0), function()
        if scheduled[meeting] ~= due then return; end

        scheduled[meeting] = nil;
        update(meeting, meeting.has_room and tracker.room(meeting.jid) or nil);
    end);
end

--- Returns the pass of a participant who has returned to its seat in a room's current meeting.
---@param bare_jid string
---@param room_jid string
---@return Pass?
function tracker.pass_of(bare_jid, room_jid)
    local account = prosody.bare_sessions[bare_jid];

    for _, session in pairs(account and account.sessions or {}) do
        ---@type Pass?
        local pass = session.roompin_pass;
        if pass and pass.meeting == meetings[room_jid] then return pass; end
    end
    return nil;
end

--- Postpones Jicofo's choice of a moderator. A stranger has to wait until the seats expire.
---@param meeting Meeting
---@param elected string A bare JID.
function tracker.postpone_election(meeting, elected)
    meeting.elected = elected;

    local was_inside = tracker.pass_of(elected, meeting.jid) or meeting.recovery:is_survivor(elected);
    if meeting.election_due or not was_inside then return; end

    meeting.election_due = now() + ELECTION_DELAY;
    module:add_timer(ELECTION_DELAY + 0.1, function() tracker.schedule(meeting.jid); end);
end

--- Notes the seat of a participant whose session ends while it is in a room.
---@param session table
function tracker.end_session(session)
    local meeting = meetings[session.roompin_room];
    local room = meeting and meeting.has_room and tracker.room(meeting.jid);
    if not room then return; end

    local address = session.full_jid;
    local recovery = meeting.recovery;
    local away = meeting.away[address];
    local nick = away and away.nick or room:get_occupant_jid(address);
    if not nick then return; end

    if not away and not rooms.is_offline(session) and not recovery:is_stranded(address) then
        meeting:record_cut_off(session, recovery:read_rights(room, address, nick));
    end
    recovery.closed[address] = recovery:seat_id(address);

    -- The room fires no event for a participant in a breakout room.
    if away then
        meeting.away[address] = nil;
        recovery:depart(room, address, nick);
        tracker.schedule(meeting.jid);
    end
end

--- Revokes the seat of a participant who is kicked from a meeting or from one of its breakout rooms.
---@param event table The muc-broadcast-presence event.
function tracker.handle_kick(event)
    if event.occupant.role then return; end

    local address = event.occupant.jid;
    local session = prosody.full_sessions[address] or {};
    local meeting = meetings[event.room.jid] or meetings[session.roompin_room];
    if not meeting or meeting.jid ~= event.room.jid and not meeting.away[address] then return; end

    for status in event.x:childtags("status") do
        if REMOVED[status.attr.code] then
            meeting:revoke(address);
            tracker.schedule(meeting.jid, true);
        end
    end
end

--- Returns whether a participant leaves a room because no bridge is left. A client gives the same reason if only its
--- own network fails, so the shard must confirm the failure. Jicofo may notice it only after the clients have given up.
---@param event table The muc-occupant-left event.
---@return boolean
local function is_lost_with_bridges(event)
    local has_failed = event.stanza ~= nil and event.stanza:get_child_text("status") == "unrecoverable_error";
    return has_failed and (rooms.lacks_bridge(event.room) or feed.has_bridge_failure());
end

--- Reserves the seat of a participant who leaves a breakout room because no bridge is left.
---@param event table The muc-occupant-left event of another component.
function tracker.handle_breakout_departure(event)
    local address = event.stanza and event.stanza.attr.from;
    local meeting = meetings[(prosody.full_sessions[address] or {}).roompin_room];
    local away = meeting and meeting.away[address];
    local room = away and tracker.room(meeting.jid);
    if not room or not is_lost_with_bridges(event) then return; end

    meeting.away[address] = nil;
    meeting.recovery:depart(room, address, away.nick, true);
    tracker.schedule(meeting.jid);
end

--- Applies a restored meeting's rules as soon as Jicofo is in its room, because visitors are admitted elsewhere.
---@param room table?
local function attach(room)
    local meeting = room and meetings[room.jid];
    local focus = rooms.focus(room);
    if not room or not meeting or meeting.has_room or not focus then return; end

    rooms.apply_rules(room, focus, meeting.rules);
    room._data.roompin_used = true;
    meeting.has_room = true;
    meeting.has_new_focus = true;
    extras.withhold(meeting, room);
end

--- Acts on what the replicas know about a room.
---@param room_jid string
---@param answer Answer
---@return boolean is_refused Whether the room is protected, and belongs on another shard.
local function apply_answer(room_jid, answer)
    local meeting = meetings[room_jid];
    local room = tracker.room(room_jid);
    local record = feed.valid_record(room_jid, answer);
    local is_protected = record ~= nil and next(record.protections) ~= nil;

    if not answer.pinned then
        if room and not meeting and answer.pinned == false then room._data.roompin_misrouted = true; end
        return is_protected and not meeting;
    end

    -- A call in progress keeps its rules, unless its clients came here by naming another room to the proxy.
    local is_squatted = is_protected and not meeting and room and room._data.roompin_misrouted;
    local is_available = is_squatted or not rooms.is_occupied(room);
    local has_started = meeting and (meeting.revision > 0 or not meeting:is_empty());
    local is_newer = record and (not has_started or record.generation > meeting.generation);

    -- The meeting has continued elsewhere, so the rights of those who are absent here may have changed.
    if is_newer and meeting then meeting.recovery:revoke(); end

    if record and is_newer and is_available then
        meetings[room_jid] = nil;
        if room and room._data.roompin_used then room:destroy(nil, "The meeting has been terminated"); end

        meetings[room_jid] = Meeting.restore(room_jid, record);
        ended[room_jid] = nil;
        module:log("info", "Restoring the rules and seats of %s", room_jid);
    elseif record and is_newer and meeting and record.rules == meeting.rules_id then
        meeting:reunite(record);
    elseif not meeting and rooms.focus(room) then
        meetings[room_jid] = Meeting.new(room_jid, record);
        meetings[room_jid].has_room = true;
        meetings[room_jid].lost_rules_at = answer.moved and now() - answer.moved;
    end

    attach(tracker.room(room_jid));
    tracker.schedule(room_jid);
    return false;
end

---@param room_jid string
---@return table
local function look_up(room_jid)
    ---@param answer Answer
    ---@return Answer
    local function apply(answer)
        answer.is_refused = apply_answer(room_jid, answer);
        return answer;
    end

    return feed.look_up(room_jid):next(apply)
        :catch(function(problem) module:log("error", "Failed to restore %s: %s", room_jid, problem); end);
end

--- Returns whether this shard has a room's participants, or expects them.
---@param room_jid string
---@return boolean
local function is_in_use(room_jid)
    local meeting = meetings[room_jid];
    return meeting and meeting:expects_anybody() or rooms.is_occupied(tracker.room(room_jid));
end

--- Suspends the current session until it is known whether a room continues a meeting from elsewhere.
---@param room_jid string
---@param session table
---@return "elsewhere"|"unknown"|nil obstacle Whether the room is protected on another shard, or may have unknown rules.
function tracker.resolve(room_jid, session)
    local meeting = meetings[room_jid];
    local is_running = meeting and rooms.is_occupied(tracker.room(room_jid));
    local seat_id = is_running and select(2, meeting:reservation(session));
    local may_need_seat = is_running and (seat_id or meeting:is_protected()) and not meeting.reserved[seat_id]
        and session.roompin_resolved ~= room_jid;
    if is_running and not may_need_seat or not async.ready() then return nil; end

    session.roompin_resolved = room_jid;
    session.roompin_answer = nil;
    if is_in_use(room_jid) and not feed.has_followers() then return nil; end

    ---@type Answer
    local answer = async.wait_for(look_up(room_jid)) or {};
    session.roompin_answer = { pinned = answer.pinned, moved = answer.moved };
    if answer.is_refused then return "elsewhere"; end

    -- Jigasi would not try again, and has a stricter rule: see `gateway_refusal`.
    local is_unknown = answer.pinned == nil and feed.expects_answers() and not is_in_use(room_jid);
    if not is_unknown or session.roompin_is_gateway then return nil; end

    if now() >= warning_due then
        warning_due = now() + WARNING_INTERVAL;
        module:log("warn", "Keeping %s closed, because no proxy has answered whether it has rules", room_jid);
    end
    return "unknown";
end

--- Tells a client if the room's last meeting has just ended. A rejoining page would otherwise wait for the next one.
--- Call this after `resolve`, which may find that the meeting has continued on another shard.
---@param room_jid string
---@param session table
function tracker.report_end(room_jid, session)
    local meeting = ended[room_jid];
    if meeting and session.full_jid and not session.destroyed then meeting:report_end(session.full_jid); end
end

--- Returns why a telephone caller must not enter a room. After a lost connection Jigasi rejoins by itself, also for a
--- caller who was waiting in the lobby, and that join looks like a new call.
---@param room_jid string
---@param session table
---@return string?
function tracker.gateway_refusal(room_jid, session)
    local meeting = meetings[room_jid];
    local answer = session.roompin_resolved == room_jid and session.roompin_answer or {};
    if not meeting and not answer.pinned then return "no proxy has confirmed its rules"; end

    -- A caller can arrive before Jicofo, and so before the meeting exists.
    local since_loss = answer.moved;
    if meeting then since_loss = meeting.lost_rules_at and now() - meeting.lost_rules_at; end

    local is_recent = since_loss and since_loss < GATEWAY_RETRY_WINDOW;
    return is_recent and "it may have just lost its rules in a move, or in a start of all proxies without pins" or nil;
end

--- Returns whether a client joins ahead of the others. Jigasi gives up a join that takes long, and ends the call.
---@param room_jid string
---@param session table
---@return boolean
local function goes_first(room_jid, session)
    local rights = meetings[room_jid] and meetings[room_jid]:reservation(session);
    local is_moderator = rights and rights.moderator;
    return is_moderator or session.roompin_is_gateway or false;
end

---@param event table The presence/full event.
---@return boolean? is_held
function tracker.pace_presence(event)
    return pacer.pace("presence/full", event, goes_first);
end

--- Returns the rooms by JID. Fetching each would reorder Prosody's cache, and load those that it has swapped out.
---@return table<string, table>
local function live_rooms()
    local live = {};
    for room in muc.live_rooms() do live[room.jid] = room; end
    return live;
end

local function handle_lost_replica()
    local live = live_rooms();

    -- A meeting that has started meanwhile keeps the room.
    for room_jid, meeting in pairs(dormant) do
        local is_used = live[room_jid] and live[room_jid]._data.roompin_used;
        if not meetings[room_jid] and not is_used and meeting:has_casualties() then meetings[room_jid] = meeting; end
    end
    dormant = {};

    for room_jid, meeting in pairs(meetings) do
        meeting:lose_replica(meeting.has_room and live[room_jid] or nil);
        attach(live[room_jid]);
        if meeting.reserved_until then tracker.schedule(room_jid); end
    end
end

--- Reports the rooms whose participants are connected, but cannot meet because of a fault of the bridges.
---@param live table<string, table>
local function report_failed_rooms(live)
    local has_failure = feed.has_bridge_failure();
    feed.counts.failed_rooms = {};

    for room_jid, room in pairs(live) do
        if not has_failure then
            room.roompin_is_refused = nil;
        elseif room.roompin_is_refused or rooms.lacks_bridge(room) then
            feed.counts.failed_rooms[room_jid] = true;
        end
    end
    if not has_failure then return; end

    -- Jicofo needs no bridge for one participant. That one must not keep the room here while the others wait.
    for room_jid, meeting in pairs(meetings) do
        local is_waiting = meeting:expects_anybody() and #rooms.participants(live[room_jid]) < 2;
        if is_waiting then feed.counts.failed_rooms[room_jid] = true; end
    end
end

local function sweep()
    for room_jid, meeting in pairs(dormant) do
        if not meeting:has_casualties() then dormant[room_jid] = nil; end
    end

    local live = live_rooms();
    local started = now();
    for room_jid, meeting in pairs(meetings) do
        local room = meeting.has_room and live[room_jid] or nil;
        if room then refresh_extras(meeting, room); end

        local is_due = started >= math.min(meeting.check_at or 0, meeting.reserved_until or math.huge);
        local may_promote = meeting.elected and not meeting.recovery:is_active() and not rooms.has_moderator(room);
        if (is_due or may_promote) and (room or not meeting.has_room) then update(meeting, room); end
    end

    report_failed_rooms(live);
    feed.counts.misrouted_rooms = 0;
    feed.counts.rooms_without_bridge = 0;
    for room_jid, room in pairs(live) do
        if rooms.lacks_bridge(room) and rooms.is_occupied(room) then
            feed.counts.rooms_without_bridge = feed.counts.rooms_without_bridge + 1;
        end
        if not meetings[room_jid] and room._data.roompin_misrouted and rooms.is_occupied(room) then
            feed.counts.misrouted_rooms = feed.counts.misrouted_rooms + 1;
        end

        if not meetings[room_jid] and feed.has_followers() and started >= (room.roompin_check_at or 0) then
            room.roompin_check_at = started + (room._data.roompin_misrouted and CHECK_INTERVAL or 0);
            if rooms.focus(room) and rooms.is_occupied(room) then look_up(room_jid); end
        end
    end
end

-- This runs after Jitsi's modules have set up the room. If a client has asked Jicofo over HTTP, nothing is known yet.
module:hook("muc-room-created", tasks.guarded(function(event)
    attach(event.room);
    if not meetings[event.room.jid] then look_up(event.room.jid); end
end), -100);

module:hook("muc-occupant-left", function(event)
    local room = event.room;
    local meeting = meetings[room.jid];
    if not meeting or not meeting.has_room then return; end

    local is_focus = event.nick == room.jid .. "/focus" and rooms.is_admin(event.occupant.bare_jid);
    local status = event.stanza and event.stanza:get_child_text("status");
    meeting.has_new_focus = meeting.has_new_focus or is_focus;

    if room.destroying then
        meeting:terminate();
    elseif is_focus then
        -- BOSH clients look offline at this moment, because the presence has just ended their requests.
        if room:has_occupant() or rooms.is_occupied(room) then meeting:lose_jicofo(room); end
    elseif status == "switch_room" and room._data.breakout_rooms then
        meeting.away[event.stanza.attr.from] = { nick = event.nick };
        meeting:log_seat(rooms.seat_id(room.jid, event.origin), "kept", "its participant switches to a breakout room");
    else
        local has_failed = is_lost_with_bridges(event);
        if has_failed or rooms.lacks_bridge(room) then meeting:start_waiting(); end

        local address = event.occupant.jid or event.stanza.attr.from;
        meeting.recovery:depart(room, address, event.nick, has_failed);
    end

    -- Later departures do not extend the delay, so that a busy room still publishes its arrivals.
    if now() >= (meeting.departures_due or 0) then
        meeting.departures_due = now() + DEPARTURE_DELAY;
        meeting.quiet_until = meeting.departures_due;
    end
    tracker.schedule(room.jid, meeting.elected ~= nil);
end, 10);

-- Prosody's next handler destroys an empty room, which would dismiss the guests who wait for its moderator to return.
module:hook("muc-occupant-left", function(event)
    local room = event.room;
    local meeting = meetings[room.jid];
    local has_guests = meeting and meeting.has_room and next(meeting.waiting);
    if has_guests and meeting:expects_anybody() and not room:has_occupant() then return true; end
end, -0.9);

-- Jitsi destroys a room with breakout rooms 5 s after its last participant has left. That would revoke all seats.
module:hook_global("maybe-destroy-room", function(event)
    local meeting = meetings[event.room.jid];
    local has_focus = event.caller == "muc_breakout_rooms" and rooms.focus(event.room);
    if has_focus and meeting and meeting:expects_anybody() then return true; end
end);

-- An empty room is also destroyed when its meeting has moved away. This runs after plugins that could forbid the end.
module:hook("muc-pre-room-destroy", tasks.guarded(function(event)
    local room_jid = event.room.jid;
    local meeting = meetings[room_jid];
    if not event.allowed or not meeting or not meeting.recovery:is_active() then return; end
    if #rooms.participants(event.room) == 0 then return; end

    ended[room_jid] = meeting;
    module:add_timer(ENDED_TTL, function()
        if ended[room_jid] == meeting then ended[room_jid] = nil; end
    end);
end), -100);

module:hook("muc-room-destroyed", function(event)
    local meeting = meetings[event.room.jid];
    if not meeting then return; end

    meeting:lose_room(event.room);
    update(meeting);
end, 10);

module:hook("roompin-replica-lost", tasks.guarded(handle_lost_replica));

module:hook("answer-poll", tasks.guarded(extras.record_vote));
module:hook("jitsi-metadata-updated", function(event) metadata.record(event.room, event.key); end, 100);
for _, name in ipairs({ "muc-config-submitted", "jitsi-metadata-updated", "room-metadata-changed" }) do
    module:hook(name, function(event) tracker.schedule(event.room.jid, true); end, 100);
end
module:hook("muc-broadcast-message", function(event)
    -- The room itself announces the changes that other modules make to its configuration.
    local is_announcement = event.stanza.attr.from == event.room.jid;
    local is_subject = event.stanza:get_child("subject") and not event.stanza:get_child("body");
    if is_announcement or is_subject then tracker.schedule(event.room.jid, true); end
end, 100);
module:hook("muc-set-affiliation", function(event)
    tracker.schedule(event.room.jid, event.previous_affiliation == "owner");
end, 100);

-- A message of the type `error` removes its sender from the room, and is paced like any other leave.
for _, name in ipairs({ "message/full", "message/bare" }) do
    module:hook(name, function(event) return pacer.pace(name, event, goes_first); end, -1.5);
end

-- Sessions that a shutdown closes keep their seats.
module:hook_global("server-stopping", function() is_stopping = true; end, 1000);

tasks.every(SWEEP_INTERVAL, sweep);
feed.serve(rooms.supported);

function module.unload()
    feed.stop();
    if is_stopping then return; end

    pacer.stop();

    -- Later changes go unnoticed, so no client may rejoin with the last record.
    for _, meeting in pairs(meetings) do
        meeting:outdate_records();
        meeting:announce();
    end
end

return tracker;
