-- The feed, which each proxy replica follows with a long poll. Responses carry the records of this shard's rooms and
-- lookups of other rooms. Requests carry the answers. docs/reference/shard-module.md specifies the protocol.

local cache = require "util.cache";
-- Unlike util.datamanager, this writes to disk whichever storage the component has.
local datamanager = require "core.storagemanager".olddm;
local http_server = require "net.http.server";
local id = require "util.id";
local json = require "cjson.safe";
local now = require "util.time".monotonic;
local promise = require "util.promise";

---@module "roompin_crypto"
local crypto = module:require "roompin_crypto";
---@module "roompin_health"
local health = module:require "roompin_health";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

local PROTOCOL = "1";
-- The release of Roompin that this module belongs to.
local VERSION = "0.5.0";
-- Seconds for which a poll waits for news.
local POLL_TIMEOUT = 5;
-- Seconds after its last poll at which a replica's clients may have lost their connections.
local SILENCE_TIMEOUT = POLL_TIMEOUT + 2;
-- Seconds after its last poll at which a replica counts as gone.
local FOLLOWER_TIMEOUT = 15;
-- Seconds for which the absence of all replicas, of Jicofo or of all bridges counts as an outage.
local MAX_OUTAGE = 300;
-- Seconds after the last poll for which an empty room needs an answer. Pages wait as long for a rejoin.
local ANSWER_WINDOW = 100;
-- Seconds for which a lookup waits for its first answer. A client gives up its request to Jicofo after ten.
local LOOKUP_TIMEOUT = SILENCE_TIMEOUT;
-- Seconds for which a lookup waits for the other replicas after the first has answered.
local STRAGGLER_TIMEOUT = 1;
-- Seconds for which the end of a meeting stays in the feed. Replicas keep an unconfirmed record for less time.
local TOMBSTONE_TTL = 360;
-- Seconds between two responses that only report arrivals and departures, and the number of them that may come at once.
local ROUTINE_INTERVAL = 1;
local ROUTINE_BURST = 10;
local TICK_INTERVAL = 0.25;
local PAGE_BYTES = 512 * 1024;
local PAGE_ITEMS = 500;

---@class Record
---@field generation number Increases whenever the meeting starts or is restored.
---@field revision number Increases with each change within a generation.
---@field rules string? A random ID that changes with the rules, and when somebody loses a right.
---@field protections table<string, boolean>?
---@field occupied boolean? Whether a participant is connected.
---@field attendance Attendance?
---@field state string? The rules and seats as JSON. It is absent if the meeting has ended.
---@field extras string? The polls and the names of the breakout rooms, as JSON.

---@class Answer
---@field pinned boolean? Whether the room is pinned to this shard. It is absent if no replica has answered.
---@field moved number? Seconds since the room moved to this shard, or may have done so.
---@field record Record?
---@field is_refused boolean? Whether the room is protected, and belongs on another shard.
---@field serial number? The position of the feed at the time of the question.

local key_file = module:get_option_path("roompin_key_file", "/etc/roompin/shard.key", "config");
local key_problem;

local boot = id.medium();
local serial = 0;
-- The position of the last change that must not wait: a change of rules, or the start or end of a meeting.
local urgent_serial = 0;
-- The latest record of each room, newest first.
local log = cache.new(2 ^ 31);
local lookups = {};
-- The first entry stands for the replicas that have yet to reconnect after a restart.
local followers = { starting = { seen = 0 } };
-- Whether replicas use this shard. It is kept on disk, because their records outlast a restart of Prosody.
local has_replicas = datamanager.load(nil, module.host, "roompin") ~= nil;
local last_poll = has_replicas and now() or -math.huge;
local last_outage = -math.huge;
-- The last time at which a health check showed that participants could meet.
local last_success = now();
local last_tick = now();
local uptime_at_last_tick = 0;
local is_flush_scheduled = false;
-- The result of the latest health check, while a replica wants it.
local shard_health;

---@class FeedLibrary
local feed = {};
-- What each page repeats: facts for the status of the proxies, and the set of rooms that get no bridge.
---@class Counts
feed.counts = {
    refused_calls = 0,
    misrouted_rooms = 0,
    rooms_without_bridge = 0,
    failed_rooms = {},
    missing_internals = {},
};

--- Returns the seconds since the start, without those in which Prosody was stalled. The replicas' timeouts use this
--- clock, because their requests wait unread during a stall.
---@return number
local function uptime()
    return uptime_at_last_tick + math.min(now() - last_tick, 2 * TICK_INTERVAL);
end

---@param value boolean
local function set_has_replicas(value)
    if value == has_replicas then return; end

    has_replicas = value;
    datamanager.store(nil, module.host, "roompin", value and { has_replicas = true } or nil);
    if not value then module:log("warn", "No proxy polls this shard any more, so rooms open without their rules"); end
end

--- Reads the keys for each request, so that they can be rotated without a reload.
---@return string[]?
local function read_keys()
    local keys, problem = crypto.read_keys(key_file);
    if problem and problem ~= key_problem then
        module:log("error", "Rooms lose their protection when they move, because roompin_key_file is unusable: %s",
            problem);
    end

    key_problem = problem;
    return keys;
end

--- Returns the oldest changes after `cursor`. Lookups follow the last change, so that their answers are up to date.
---@param follower_id string
---@param cursor number
---@return table
local function next_page(follower_id, cursor)
    local changes = {};
    for _, entry in log:items() do
        if entry.serial <= cursor then break; end
        table.insert(changes, entry);
    end

    local page = { boot = boot, cursor = serial, records = {}, lookups = {} };
    local bytes = 0;
    for count = 1, #changes do
        local entry = changes[#changes + 1 - count];
        if bytes > PAGE_BYTES or count > PAGE_ITEMS then
            page.cursor = entry.serial - 1;
            return page;
        end

        page.records[entry.room] = entry.record;
        bytes = bytes + #(entry.record.state or "") + #(entry.record.extras or "")
            + #((entry.record.attendance or {}).sessions or "");
    end

    local count = 0;
    for room, lookup in pairs(lookups) do
        if count < PAGE_ITEMS and not lookup.answered[follower_id] then
            page.lookups[room] = lookup.id;
            count = count + 1;
        end
    end
    return page;
end

--- Returns whether a page should be sent before its poll times out.
---@param follower table
---@param page table
---@return boolean
local function has_news(follower, page)
    local is_urgent = urgent_serial > follower.poll.cursor or page.cursor < serial or next(page.lookups) ~= nil;
    if is_urgent or follower.health ~= shard_health then return true; end

    return next(page.records) ~= nil and now() >= follower.routine_due;
end

--- Responds to each poll that has news or has waited long enough.
local function flush()
    is_flush_scheduled = false;

    for follower_id, follower in pairs(followers) do
        local poll = follower.poll;
        local page = poll and next_page(follower_id, poll.cursor);

        if page and (has_news(follower, page) or now() >= poll.deadline) then
            local earliest = now() - ROUTINE_BURST * ROUTINE_INTERVAL;
            follower.routine_due = math.min(math.max(follower.routine_due, earliest), now()) + ROUTINE_INTERVAL;
            follower.poll = nil;
            follower.health = shard_health;
            page.health = shard_health;
            poll.respond(page);
        end
    end
end

local function schedule_flush()
    if is_flush_scheduled then return; end

    is_flush_scheduled = true;
    module:add_timer(0, flush);
end

--- Fires an event if a replica has stopped polling, or has missed a lookup.
local function report_losses()
    local has_loss = false;

    for _, follower in pairs(followers) do
        local is_silent = follower.is_late or uptime() - follower.seen > SILENCE_TIMEOUT;
        if is_silent and not follower.is_lost then
            follower.is_lost = true;
            has_loss = true;
        end
    end
    if has_loss then module:fire_event("roompin-replica-lost", {}); end
end

--- Completes each lookup that all replicas have answered, or that none has answered in time.
local function complete_lookups()
    local completed = {};

    for room, lookup in pairs(lookups) do
        local is_overdue = lookup.deadline and uptime() >= lookup.deadline;
        local is_complete = lookup.deadline ~= nil;

        for follower_id, follower in pairs(followers) do
            if not lookup.answered[follower_id] then
                -- A replica that has stopped delays only one lookup.
                follower.is_late = follower.is_late or is_overdue;
                is_complete = is_complete and follower.is_late;
            end
        end

        -- A shard that may have no replicas at all only delays its first clients, and refuses none.
        local has_expired = has_replicas and uptime() >= lookup.expires or not feed.expects_answers();
        if is_complete or has_expired and not lookup.deadline then
            lookups[room] = nil;
            table.insert(completed, lookup);
        end
    end

    -- A waiting session may need the seat that it had through the lost replica.
    report_losses();

    -- The waiting sessions may start new lookups, which must not happen during the traversal.
    for _, lookup in ipairs(completed) do lookup.resolve(lookup.answer); end
end

---@param a Record
---@param b Record?
---@return boolean
local function is_newer(a, b)
    return not b or a.generation > b.generation or a.generation == b.generation and a.revision > b.revision;
end

--- Returns whether a replica's record is better than the best so far. A process that has handed over does not learn of
--- moves, so its later revisions may show a room that has been abandoned.
---@param lookup table
---@param record Record
---@param is_active boolean
---@return boolean
local function is_better(lookup, record, is_active)
    local best = lookup.answer.record;
    local is_same_generation = best and best.generation == record.generation;
    if is_same_generation and is_active ~= lookup.is_from_active then return is_active; end

    return is_newer(record, best);
end

---@param follower_id string
---@param answers table<string, Answer> The answers by the ID of their lookup.
local function merge_answers(follower_id, answers)
    local is_active = followers[follower_id].is_active == true;

    for _, lookup in pairs(lookups) do
        local answer = answers[lookup.id];
        if answer then
            local merged = lookup.answer;
            merged.pinned = merged.pinned or answer.pinned;
            merged.moved = answer.moved and math.min(answer.moved, merged.moved or math.huge) or merged.moved;
            if answer.record and is_better(lookup, answer.record, is_active) then
                merged.record = answer.record;
                lookup.is_from_active = is_active;
            end

            lookup.answered[follower_id] = true;
            lookup.deadline = lookup.deadline or uptime() + STRAGGLER_TIMEOUT;
        end
    end
end

--- Counts the replicas that are polling, and have set a flag.
---@param flag string
---@return number
local function count_followers(flag)
    local count = 0;
    for _, follower in pairs(followers) do
        if follower[flag] and uptime() - follower.seen <= SILENCE_TIMEOUT then count = count + 1; end
    end
    return count;
end

local check_health = tasks.guarded(function()
    local latest = count_followers("wants_health") > 0 and health.check() or nil;
    if tasks.equals(latest, shard_health) then return; end

    shard_health = latest;
    schedule_flush();
end);

---@param status number
---@param body string
---@return table
local function response(status, body)
    local headers = { roompin_feed = PROTOCOL, content_type = "application/octet-stream", cache_control = "no-store" };
    return { status_code = status, headers = headers, body = body };
end

---@param body string
---@param supported fun(): table<string, boolean>
---@return table
local function handle_poll(body, supported)
    local keys = read_keys();
    if not keys then return response(503, "The key file is unusable."); end

    local text, response_key = crypto.open_request(keys, body);
    if not text or not response_key then return response(403, "The key is wrong."); end

    local request = json.decode(text);
    local is_following = request.boot == boot;
    local page, respond = tasks.deferred();
    local poll = {
        cursor = is_following and request.cursor or 0,
        deadline = is_following and now() + POLL_TIMEOUT or 0,
        respond = respond,
    };

    last_poll = now();
    set_has_replicas(true);
    local previous = followers[request.follower] or {};
    followers[request.follower] = {
        seen = uptime(),
        poll = poll,
        is_active = request.active,
        wants_health = request.health,
        health = previous.health,
        routine_due = previous.routine_due or 0,
    };
    if request.health and not shard_health then check_health(); end

    merge_answers(request.follower, request.answers);
    if request.exits then
        followers[request.follower] = nil;
        respond({ boot = boot, cursor = serial, records = {}, lookups = {} });
    end

    complete_lookups();
    schedule_flush();

    return page:next(function(content)
        content.version = VERSION;
        for name, count in pairs(feed.counts) do content[name] = count; end
        content.supported = supported();
        content.proxies = count_followers("is_active");
        return response(200, crypto.seal_response(response_key, json.encode(content)));
    end);
end

--- Publishes the record of a room.
---@param room string
---@param record Record
function feed.publish(room, record)
    serial = serial + 1;

    local previous = log:get(room);
    if not previous or previous.record.rules ~= record.rules then urgent_serial = serial; end

    log:set(room, { room = room, serial = serial, record = record });
    schedule_flush();

    if record.state then return; end
    module:add_timer(TOMBSTONE_TTL, function()
        local latest = log:get(room);
        if latest and latest.record == record then log:set(room, nil); end
    end);
end

---@return boolean
function feed.has_followers()
    return next(followers) ~= nil;
end

--- Returns whether a replica may have records, even if none can poll at the moment.
---@return boolean
function feed.expects_answers()
    return has_replicas or feed.has_followers();
end

--- Returns whether the latest health check has found a lost bridge, or none that works.
---@return boolean
function feed.has_bridge_failure()
    local bridges = shard_health and shard_health.bridges;
    return bridges ~= nil and (bridges.lost ~= nil or not bridges.working);
end

--- Returns whether the latest health check has found no bridge that works.
---@return boolean
function feed.lacks_bridges()
    local bridges = shard_health and shard_health.bridges;
    return bridges ~= nil and not bridges.working;
end

---@return boolean
local function fails_health_check()
    return shard_health ~= nil and (shard_health.jicofo == false or feed.lacks_bridges());
end

--- Returns whether participants cannot return at the moment.
---@return boolean
local function has_outage()
    return not feed.has_followers() and now() - last_poll < MAX_OUTAGE
        or fails_health_check() and now() - last_success < MAX_OUTAGE;
end

--- Returns whether there has been an outage in the last `seconds`.
---@param seconds number
---@return boolean
function feed.had_outage(seconds)
    -- After a stall, other timers can run before the tick that updates `last_outage`.
    return has_outage() or now() - last_outage < seconds;
end

--- Asks all replicas about a room, and returns a promise of their merged Answer.
---@param room string
---@return table
function feed.look_up(room)
    if not feed.expects_answers() then return promise.resolve({}); end
    if lookups[room] then return lookups[room].promise; end

    local lookup = { id = id.medium(), answered = {}, answer = { serial = serial } };
    lookup.expires = uptime() + LOOKUP_TIMEOUT;
    lookup.promise, lookup.resolve = tasks.deferred();
    lookups[room] = lookup;
    schedule_flush();

    return lookup.promise;
end

--- Returns the record of an answer, unless its meeting has ended here since the question.
---@param room string
---@param answer Answer
---@return Record?
function feed.valid_record(room, answer)
    local record = answer.record;
    local latest = log:get(room);
    if not record or not latest or latest.serial <= answer.serial then return record; end

    local has_ended = not latest.record.state and is_newer(latest.record, record);
    return not has_ended and record or nil;
end

--- Serves the feed on a path that every shard's web server forwards to Prosody.
---@param supported fun(): table<string, boolean> Returns the protections that this shard can restore.
function feed.serve(supported)
    read_keys();

    module:hook_object_event(http_server, "GET /http-bind", function(event)
        if event.request.headers.roompin_feed then return response(200, event.request.ip or ""); end
    end, 100);
    module:hook_object_event(http_server, "POST /http-bind", function(event)
        local request = event.request;
        if request.headers.roompin_feed == PROTOCOL then return handle_poll(request.body or "", supported); end
    end, 100);

    tasks.every(1, check_health);
    tasks.every(TICK_INTERVAL, function()
        uptime_at_last_tick = uptime();
        last_tick = now();

        flush();
        for follower_id, follower in pairs(followers) do
            if uptime() - follower.seen > FOLLOWER_TIMEOUT then followers[follower_id] = nil; end
        end
        if shard_health and not fails_health_check() then last_success = now(); end
        if has_outage() then last_outage = now(); end

        -- `roompin-shard undo` deletes the key, without which no replica can answer.
        local is_waiting = has_replicas and not feed.has_followers();
        if is_waiting and (now() - last_poll >= ANSWER_WINDOW or not read_keys()) then set_has_replicas(false); end

        complete_lookups();
    end);
end

--- Releases the sessions that wait for a lookup.
function feed.stop()
    followers = {};
    has_replicas = false;
    for _, lookup in pairs(lookups) do lookup.resolve({}); end
end

return feed;
