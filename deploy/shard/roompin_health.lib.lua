-- Reports whether a meeting can start on this shard. It pings Jicofo and the bridges, and reads the configuration.

local certmanager = require "core.certmanager";
local hashes = require "util.hashes";
local id = require "util.id";
local jid = require "util.jid";
local now = require "util.time".monotonic;
local rostermanager = require "core.rostermanager";
local set = require "util.set";
local st = require "util.stanza";
local usermanager = require "core.usermanager";

---@module "roompin_media"
local media = module:require "roompin_media";
---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";
---@module "roompin_warmup"
local warmup = module:require "roompin_warmup";

-- Checks, one per second, in which a ping may go unanswered. Unlike seconds, they do not pass while Prosody is stalled.
local MAX_SILENCE = 3;
-- Checks after which a ping is repeated. More pings would only queue up for a frozen peer.
local RETRY_CHECKS = 5;
-- Jicofo gives up on a request after 15 seconds, and then avoids the bridge for a minute.
local JICOFO_PATIENCE = 15;
local JICOFO_PENALTY = 60;
-- Seconds for which Prosody can be stalled before Jicofo's own health checks give up on every bridge.
local MAX_STALL = 35;
-- Seconds between two readings of the configuration and the accounts.
local SETTINGS_INTERVAL = 20;

local TOKEN_OPTIONS = {
    "app_id", "app_secret", "asap_key_server", "cache_keys_url", "signature_algorithm", "asap_accepted_issuers",
    "asap_accepted_audiences", "asap_require_room_claim", "enable_domain_verification",
};
local OPEN_PROVIDERS = { anonymous = true, ["jitsi-anonymous"] = true };

local domain = module:get_option_string("muc_mapper_domain_base", module.host:match("%.(.+)"));
local focus = module:get_option_string("roompin_focus", "focus." .. domain);
local brewery_name = module:get_option_string("roompin_brewery", "jvbbrewery"):lower();
local ping_id = id.medium();

---@class Peer
---@field silence number The checks since the oldest unanswered ping.
---@field is_refused boolean? Whether Prosody could not deliver the last ping.
---@field is_warmed boolean? Whether the bridge has been sent its warm-up.
---@field avoided_until number? The time until which Jicofo may avoid the bridge.
---@field rejected_until number? The same, if Jicofo has said that it has no bridge.

---@type table<string, Peer>
local peers = {};
-- Prosody destroys the brewery when Jicofo and all bridges have left it.
local has_seen_bridges = false;
local last_tick = now();
local configuration = { expires = 0 };

---@class HealthLibrary
local health = {};

tasks.every(1, function()
    if now() - last_tick > MAX_STALL then
        for _, peer in pairs(peers) do peer.avoided_until = now() + JICOFO_PENALTY; end
    end
    last_tick = now();
end);

-- An overloaded bridge can respond to pings, but not to Jicofo.
module:hook("roompin-no-bridge", function()
    for _, peer in pairs(peers) do peer.rejected_until = now() + JICOFO_PENALTY; end
end);

-- `send_iq` does not recognise a response that client_proxy has rewritten.
for _, outcome in ipairs({ "result", "error" }) do
    module:hook("iq-" .. outcome .. "/host/" .. ping_id, function(event)
        local peer = peers[event.stanza.attr.from];
        if not peer then return true; end

        if peer.silence >= JICOFO_PATIENCE then peer.avoided_until = now() + JICOFO_PENALTY; end
        peer.silence = 0;
        peer.is_refused = outcome == "error" and select(2, event.stanza:get_error()) ~= "feature-not-implemented";
        return true;
    end);
end

--- Pings a peer, and returns whether it has responded to the earlier pings.
---@param address string
---@param previous table<string, Peer>
---@return boolean
local function ping(address, previous)
    local peer = previous[address] or { silence = 0 };
    local is_due = peer.silence % RETRY_CHECKS == 0;
    peers[address] = peer;
    peer.silence = peer.silence + 1;

    if is_due then
        module:send(st.iq({ type = "get", id = ping_id, from = module.host, to = address })
            :tag("ping", { xmlns = "urn:xmpp:ping" }));
    end
    return peer.silence <= MAX_SILENCE and not peer.is_refused;
end

--- Returns the room in which bridges announce themselves.
---@return table?
local function find_brewery()
    for name, host in pairs(prosody.hosts) do
        local is_candidate = jid.node(brewery_name) and jid.host(brewery_name) == name or name:match("^internal[.-]");
        local muc = is_candidate and host.modules.muc;
        local room = muc and muc.get_room_from_jid(jid.join(jid.node(brewery_name) or brewery_name, name));
        if room then return room; end
    end
    return nil;
end

--- Counts the Jibris that have announced themselves in an internal room. Those for SIP do not record.
---@param room table
---@return number
local function recorders_in(room)
    if jid.node(room.jid):find("sip") then return 0; end

    local count = 0;
    for _, occupant in pairs(room._occupants) do
        local status = occupant:get_presence():child_with_name("jibri-status");
        if status and rooms.is_service(occupant.bare_jid) then count = count + 1; end
    end
    return count;
end

---@return number
local function count_recorders()
    local count = 0;
    for name, host in pairs(prosody.hosts) do
        if host.modules.muc and name:match("^internal[.-]") then
            for room in host.modules.muc.live_rooms() do count = count + recorders_in(room); end
        end
    end
    return count;
end

---@param occupant table
---@param values table<string, string> The bridge's statistics.
---@param previous table<string, Peer>
---@return string
local function bridge_state(occupant, values, previous)
    -- A bridge that was killed stays in the room until its session expires.
    local session = prosody.full_sessions[occupant.jid];
    if session and session.hibernating or not ping(occupant.jid, previous) then return "lost"; end

    if values.healthy == "false" then return "unhealthy"; end
    if values.graceful_shutdown == "true" or values.shutting_down == "true" then return "stopping"; end

    local peer = peers[occupant.jid];
    if now() < (peer.rejected_until or 0) then return "rejected by Jicofo"; end
    return now() < (peer.avoided_until or 0) and "recovering" or "working";
end

--- Counts the bridges by their state. Returns nothing if they seem to use another server.
---@param previous table<string, Peer>
---@param jicofo_responds boolean?
---@param found table<string, Bridge> Receives the bridges by their nicknames.
---@return table<string, number>?
local function count_bridges(previous, jicofo_responds, found)
    local brewery = find_brewery();
    local counts = {};
    local has_jicofo = false;

    for _, occupant in pairs(brewery and brewery._occupants or {}) do
        local presence = occupant:get_presence();
        local stats = presence:get_child("stats", "http://jitsi.org/protocol/colibri");

        -- A client can join a room of this name, or have Jicofo open a conference in it.
        if stats and rooms.is_service(occupant.bare_jid) then
            local values = {};
            for stat in stats:childtags() do values[stat.attr.name or ""] = stat.attr.value; end

            local _, host, name = jid.split(occupant.nick);
            found[name] = { jid = occupant.jid, host = host, stats = values };

            local state = bridge_state(occupant, values, previous);
            counts[state] = (counts[state] or 0) + 1;

            local is_cold = state == "working" and values.total_participants == "0";
            if brewery and is_cold and not peers[occupant.jid].is_warmed then
                peers[occupant.jid].is_warmed = true;
                warmup.run(brewery, occupant.jid);
            end
        elseif rooms.is_admin(occupant.bare_jid) then
            if presence:child_with_name("conference-properties") then return nil; end
            has_jicofo = true;
        end
    end

    has_seen_bridges = has_seen_bridges or next(counts) ~= nil;
    if has_jicofo then return counts; end
    if not next(counts) then return has_seen_bridges and { connected = 0 } or nil; end

    -- A Jicofo that runs, but is not in the room, looks for its bridges elsewhere.
    return jicofo_responds and { ["unknown to Jicofo"] = counts.working or 1 } or counts;
end

--- Returns a short hash of a value or a set. The proxies only compare it.
---@param value any
---@return string
local function fingerprint(value)
    local parts = {};
    for _, part in pairs(type(value) == "table" and value or { value }) do table.insert(parts, tostring(part)); end

    table.sort(parts);
    return hashes.sha256(table.concat(parts, "\0"), true):sub(1, 6);
end

--- Returns whether a domain cannot offer the TLS that it needs. Prosody also finds keys that no option names.
---@param host string
---@return boolean
local function lacks_key(host)
    local site = module:context(host);
    local options = site:get_option("c2s_ssl") or site:get_option("ssl");
    local context, _, used = certmanager.create_context(host, "server", options);

    local needs_tls = options ~= nil or site:get_option_boolean("c2s_require_encryption", true);
    return needs_tls and not (context and used.key);
end

--- Adds a flag for each mistake in Prosody's setup that keeps Jicofo from working.
---@param flags table<string, boolean?>
local function diagnose_jicofo(flags)
    local account = prosody.hosts[focus] and module:context(focus):get_option_string("target_address");
    local user, host = jid.prepped_split(account);
    if not user or not prosody.hosts[host] then return; end

    flags.jicofo_not_admin = not rooms.is_admin(jid.join(user, host)) or nil;

    local is_connected = prosody.bare_sessions[jid.join(user, host)];
    flags.jicofo_unsubscribed = is_connected and not rostermanager.is_contact_subscribed(user, host, focus) or nil;

    flags.unreadable_key = not is_connected and lacks_key(host) or nil;
end

--- Returns whether a MUC component can look up a room. Otherwise, it refuses every new one.
---@param context table
---@return boolean
local function has_room_storage(context)
    local is_ok, _, err = pcall(function() return context:open_store("config"):get(ping_id); end);
    return is_ok and not err;
end

--- A hash of each loaded module's file, as it was when the module was first seen.
local module_hashes = setmetatable({}, { __mode = "k" });

--- Returns a hash of a plugin's file. Prosody's own modules have none, because they differ between its versions.
---@param loaded table
---@return string
local function hash_module(loaded)
    local path = loaded.module.path or "";
    if not module_hashes[loaded] then
        local file = path:sub(1, #prosody.paths.source + 1) ~= prosody.paths.source .. "/" and io.open(path);
        module_hashes[loaded] = file and fingerprint(file:read("*a") or "") or "";
        if file then file:close(); end
    end
    return module_hashes[loaded];
end

--- Lists the modules that the configuration names and that have loaded. Prosody loads others only when they are needed.
---@return string
local function list_modules()
    local words = set.new();
    for host, session in pairs(prosody.hosts) do
        local context = module:context(host);
        local names = context:get_option_inherited_set("modules_enabled", {});
        names:add(context:get_option_string("component_module", ""));
        names:add("auth_" .. context:get_option_string("authentication", ""));

        for name in names do
            local loaded = session.modules[name];
            if loaded and not name:match("^roompin") then words:add(name .. ":" .. hash_module(loaded)); end
        end
    end

    local list = {};
    for word in words do table.insert(list, word); end
    table.sort(list);
    return table.concat(list, " ");
end

---@return table
local function read_configuration()
    local site = module:context(domain);
    local authentication = prosody.hosts[domain] and site:get_option_string("authentication") or "";
    local supported = rooms.supported();
    local settings = {
        ["lobby support"] = fingerprint(supported.lobby),
        ["moderation support"] = fingerprint(supported.moderation),
    };

    if authentication == "token" then
        for _, name in ipairs(TOKEN_OPTIONS) do settings[name] = fingerprint(site:get_option(name)); end
    elseif authentication:match("^internal_") then
        -- Not every storage can list its accounts.
        pcall(function()
            local accounts = {};
            for name in usermanager.users(domain) do table.insert(accounts, name); end
            settings.accounts = fingerprint(accounts);
        end);
    end

    local modules = prosody.hosts[module.host].modules;
    -- muc_wait_for_host takes everybody on the main domain for a host, with or without a token.
    local admits_everybody = authentication == "token" and site:get_option("allow_empty_token");
    local flags = {
        token_verification = modules.token_verification and true,
        waits_for_host = (modules.muc_wait_for_host and not admits_everybody or modules.token_owner_party) and true,
        time_limit = (modules.time_restricted or modules.per_room_time_restricted) and true,
        reservations = rooms.needs_booking(domain) or nil,
        shard_name = site:get_option_string("shard_name", "") ~= "" or nil,
        tokens_without_room = not site:get_option_boolean("asap_require_room_claim", true) or nil,
    };
    diagnose_jicofo(flags);

    for name, host in pairs(prosody.hosts) do
        local context = module:context(name);
        local provider = context:get_option_string("authentication", "");
        local is_open = OPEN_PROVIDERS[provider] or provider == "token" and context:get_option("allow_empty_token");
        if host.type == "local" and is_open then flags.guests = true; end
        if host.type == "local" and not host.modules.smacks then flags["no_smacks " .. name] = true; end
        if host.modules.muc and not has_room_storage(context) then flags.no_room_storage = true; end
    end

    for _, service in ipairs(site:get_option_array("external_services", {})) do
        if type(service) == "table" then
            local host = tostring(service.host or site:get_option("external_service_host", domain)):lower();
            local port = tostring(service.port or site:get_option("external_service_port", 5349));

            flags["turn " .. host] = true;
            if service.type == "turns" and service.transport ~= "udp" then
                flags["turns " .. host .. " " .. port] = true;
            end
        end
    end

    return {
        authentication = authentication,
        settings = settings,
        modules = list_modules(),
        flags = flags,
        expires = now() + SETTINGS_INTERVAL,
    };
end

--- Returns the shard's health. Call it once per second.
---@return table
function health.check()
    local previous = peers;
    peers = {};
    if now() >= configuration.expires then configuration = read_configuration(); end

    local jicofo = prosody.hosts[focus] and ping(focus, previous);

    -- A new Jicofo tries all bridges again.
    if peers[focus] and peers[focus].is_refused then
        for _, peer in pairs(previous) do peer.rejected_until = nil; end
    end

    local bridges = {};
    local counts = count_bridges(previous, jicofo, bridges);

    return {
        jicofo = jicofo,
        bridges = counts,
        recorders = count_recorders(),
        media = media.report(bridges),
        muc = module.host,
        authentication = configuration.authentication,
        settings = configuration.settings,
        modules = configuration.modules,
        flags = configuration.flags,
    };
end

return health;
