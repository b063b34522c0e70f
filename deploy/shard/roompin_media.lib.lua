-- Collects what shows whether a bridge receives media: its counters, the addresses that it offers, and its refusals.

---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

local COLIBRI = "jitsi:colibri2";
local ICE_TRANSPORT = "endpoint/transport/{urn:xmpp:jingle:transports:ice-udp:1}transport";
local MAX_ADDRESSES = 8;
local MAX_COUNT = 0xffffffff;

-- The addresses that each bridge in the brewery has last offered, by its real JID.
---@type table<string, string>
local offered = {};
local watched_hosts = {};

---@class MediaLibrary
local media = {};

--- Reads the ICE candidates in a bridge's response to Jicofo. Participants send candidates too, and are ignored.
---@param event table
local function read_candidates(event)
    local stanza = event.stanza;
    local response = offered[stanza.attr.from] and stanza:get_child("conference-modified", COLIBRI);
    local transport = response and response:find(ICE_TRANSPORT);
    if not transport then return; end

    local addresses = {};
    for candidate in transport:childtags("candidate") do
        local ip = (candidate.attr.ip or ""):sub(1, 64);
        local address = (ip:find(":") and "[%s]:%s" or "%s:%s"):format(ip, tonumber(candidate.attr.port) or 0);
        if #addresses < MAX_ADDRESSES then table.insert(addresses, address); end
    end

    table.sort(addresses);
    if #addresses > 0 then offered[stanza.attr.from] = table.concat(addresses, " "); end
end

--- Marks a room whose conference a bridge has refused. Jicofo only tries again, so its participants see no error.
---@param event table
local function read_refusal(event)
    local stanza = event.stanza;
    local is_refusal = offered[stanza.attr.from] and stanza.attr.type == "error";
    local request = is_refusal and stanza:get_child("conference-modify", COLIBRI);
    local room_jid = request and request.attr.create == "true" and rooms.internal_jid(request.attr.name);

    local room = room_jid and rooms.find(room_jid);
    if room then room.roompin_is_refused = true; end
end

--- Returns a counter, unless the proxies could not read it.
---@param text string?
---@return number?
local function counter(text)
    local value = tonumber((text or ""):match("^%d+$"));
    return value and value <= MAX_COUNT and value or nil;
end

---@class Bridge
---@field jid string The real JID.
---@field host string The brewery's domain.
---@field stats table<string, string>

--- Returns the report about each bridge that publishes the necessary statistics, by its nickname.
---@param bridges table<string, Bridge>
---@return table<string, table>
function media.report(bridges)
    local previous = offered;
    local reports = {};
    offered = {};

    for name, bridge in pairs(bridges) do
        offered[bridge.jid] = previous[bridge.jid] or "";
        if not watched_hosts[bridge.host] then
            watched_hosts[bridge.host] = true;
            module:hook_object_event(prosody.hosts[bridge.host].events, "iq/full", tasks.guarded(read_candidates), 100);
            module:hook_object_event(prosody.hosts[bridge.host].events, "iq/full", tasks.guarded(read_refusal), 100);
        end

        local stats = bridge.stats;
        local started, connected = counter(stats.total_participants), counter(stats.total_ice_succeeded);
        local participants, packet_rate = tonumber(stats.local_endpoints), tonumber(stats.packet_rate_download);
        if started and connected and participants and packet_rate then
            reports[name] = {
                started = started,
                connected = connected,
                is_silent = participants > 0 and packet_rate == 0,
                addresses = offered[bridge.jid],
            };
        end
    end
    return reports;
end

return media;
