-- Exchanges the accounts with the other host of a Compose pair, and tells the proxies whether this host has the current
-- ones. While the accounts may differ, only one of the hosts says so, and only that one gets new rooms.

local base64 = require "util.encodings".base64;
local hashes = require "util.hashes";
local http = require "net.http";
local http_server = require "net.http.server";
local json = require "cjson.safe";
local now = require "util.time".monotonic;
local storagemanager = require "core.storagemanager";

---@module "roompin_accounts"
local accounts = module:require "roompin_accounts";
---@module "roompin_crypto"
local crypto = module:require "roompin_crypto";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

-- Seconds between two requests to the other host.
local INTERVAL = 5;
-- Seconds without a response after which this host may lack a change.
local MAX_SILENCE = 25;
local MAX_NAMES = 5;
-- The statuses which show that the other host's Prosody runs, so that its accounts may change.
local REFUSALS = {
    [200] = "its shard module is outdated",
    [403] = "the key or the address is refused",
    [409] = "it is not set up to share them",
};

---@class OtherHost The content of the peer file.
---@field url string
---@field is_first boolean Whether this host is the first.
---@field credentials string? The content of `jitsi.credentials_file`.

local domain = module:get_option_string("muc_mapper_domain_base", module.host:match("%.(.+)"));
local key_file = module:get_option_path("roompin_key_file", "/etc/roompin/shard.key", "config");
local peer_file = key_file:gsub("[^/]*$", "peer.json", 1);

---@type OtherHost?
local peer;
---@type AccountState?
local state;
local is_unreadable = false;
local paired_at = now();
-- The last times at which this host has received the other's state, and has sent its own.
local received_at, sent_at = -math.huge, -math.huge;
-- The status of the last response that was of no use, or 0 if there was none.
local last_status = 0;
local only_here, only_there = {}, {};

---@class PairLibrary
local pair = {};

--- Returns nothing unless there is another host, and the site's accounts are in Prosody's files.
---@return OtherHost?
local function read_peer()
    local file = io.open(peer_file);
    if not file then return nil; end

    local content = json.decode(file:read("*a") or "");
    file:close();

    local provider = prosody.hosts[domain] and module:context(domain):get_option_string("authentication") or "";
    local has_files = provider:match("^internal_") and select(2, storagemanager.get_driver(domain, "accounts"));
    return has_files == "internal" and type(content) == "table" and content or nil;
end

--- Derives keys from the feed's, so that a message of one protocol is invalid in the other.
---@return string[]
local function read_keys()
    local keys = crypto.read_keys(key_file) or {};
    for index, key in ipairs(keys) do keys[index] = hashes.hmac_sha256(key, "roompin accounts"); end
    return keys;
end

---@param credentials string?
---@return string?
local function authorization(credentials)
    if not credentials then return nil; end

    local has_scheme = credentials:lower():match("^basic ") or credentials:lower():match("^bearer ");
    return has_scheme and credentials or "Basic " .. base64.encode(credentials);
end

--- Updates `state`, which is absent while the accounts' directory cannot be read.
---@param is_last boolean?
local function scan(is_last)
    local is_ok, result = pcall(accounts.scan, domain, is_last);
    if not is_ok and not is_unreadable then module:log("error", "Failed to read the accounts: %s", result); end
    state, is_unreadable = is_ok and result or nil, not is_ok;
end

---@param other AccountState It is empty if the other host has nothing that this one lacks.
local function receive(other)
    only_here, only_there = {}, {};
    if other.changes then scan(); end

    if other.changes and state then
        accounts.merge(domain, state, other);
        only_here, only_there = accounts.only_on(state, other), accounts.only_on(other, state);
    end
    received_at = now();
end

local function poll()
    peer = read_peer();
    if not peer then
        state, is_unreadable, paired_at = nil, false, now();
        return;
    end

    scan();
    if not state then return; end

    local key = read_keys()[1];
    if not key then
        last_status = 403;
        return;
    end

    local body, response_key = crypto.seal_request(key, state.summary);
    local headers = { ["Roompin-Feed"] = "accounts", ["Content-Type"] = "application/octet-stream" };
    headers.Authorization = authorization(peer.credentials);

    http.request(peer.url, { body = body, headers = headers }, tasks.guarded(function(content, status)
        local text = status == 200 and crypto.open_response(response_key, content);
        if text then receive(json.decode(text)); else last_status = status; end
    end));
end

--- Sends the accounts, unless the request shows that the other host has the same, and both have confirmed that.
---@param body string
---@return table
local function respond(body)
    local summary, response_key = crypto.open_request(read_keys(), body);
    if not response_key then return { status_code = 403, body = "The key is wrong." }; end
    if not peer then return { status_code = 409, body = "This host shares no accounts." }; end

    sent_at = now();
    local has_news = state and (summary ~= state.summary or not state.is_confirmed);
    local text = has_news and json.encode(state) or "{}";
    return { headers = { content_type = "application/octet-stream" }, body = crypto.seal_response(response_key, text) };
end

---@param names string[]
---@return string
local function list(names)
    local more = #names > MAX_NAMES and (" and %d more"):format(#names - MAX_NAMES) or "";
    return table.concat(names, ", ", 1, math.min(#names, MAX_NAMES)) .. more;
end

--- Returns whether this host has the current accounts, and a finding if the hosts may differ.
---@param is_first boolean
---@param failed string[]
---@return boolean
---@return table?
local function assess(is_first, failed)
    if #failed > 0 then
        return false, {
            cause = "Prosody cannot read or write the files of these accounts: " .. list(failed),
            cure = "Check the free space and the owner of Prosody's data. Its log has the error.",
            is_critical = true,
        };
    end

    if now() - received_at > MAX_SILENCE then
        -- A host that has just started may come from a backup.
        if now() - paired_at < MAX_SILENCE then return false, nil; end

        -- If only the other host receives, it has the changes of both.
        local is_other_running = now() - sent_at <= MAX_SILENCE;
        local reason = REFUSALS[last_status] or last_status == 0 and "no response" or "status " .. last_status;
        return is_first and not is_other_running, {
            cause = ("it gets no accounts from the other host (%s), so its own may be outdated"):format(reason),
            cure = "Check that host, the private network, and that both have the same roompin/shard/shard.key. After "
                .. "an upgrade, repeat 'init' and restart Prosody on both. See docs/docker-compose.md#accounts.",
            is_critical = is_other_running or REFUSALS[last_status] ~= nil,
        };
    end

    if #only_here == 0 then return true, nil; end
    return is_first and #only_there > 0, {
        cause = "the other host may have deleted these accounts, so they are not copied: " .. list(only_here),
        cure = "If you are restoring that host, finish that. Otherwise, delete each account on this host, or register "
            .. "it again. See docs/docker-compose.md#accounts.",
        is_critical = true,
    };
end

--- Starts the exchange, on the path of the feed.
function pair.start()
    module:hook_object_event(http_server, "POST /http-bind", function(event)
        if event.request.headers.roompin_feed == "accounts" then return respond(event.request.body or ""); end
    end, 101);

    module:hook_object_event(http_server, "GET /http-bind", function(event)
        if event.request.headers.roompin_feed ~= "pairing" then return nil; end

        local host = read_peer();
        if not host then return { status_code = 200, body = "null" }; end

        local is_current, finding = assess(host.is_first, state and state.failed or { is_unreadable and "all" or nil });
        local findings = finding and json.encode(finding) or "";

        -- cjson would encode an empty list as an object.
        local body = ('{"is_current":%s,"findings":[%s]}'):format(tostring(is_current), findings);
        return { headers = { content_type = "application/json" }, body = body };
    end, 101);

    -- After a restart, nothing would show that an account was deleted.
    module:hook_global("server-stopping", tasks.guarded(function()
        if peer then scan(true); end
    end));

    -- Prosody activates the other hosts before it runs a timer.
    module:add_timer(0, tasks.guarded(poll));
    tasks.every(INTERVAL, poll);
end

return pair;
