-- Stands in for Jicofo and a bridge as the meeting check sees them. The words in the file `faults` make them fail,
-- or make Prosody slow.
local sleep = require "socket".sleep;
local st = require "util.stanza";

local BREWERY = "jvbbrewery@internal.meet.test";

local function has(fault)
    local file = assert(io.open(prosody.paths.config .. "/faults"));
    local text = file:read("*a");
    file:close();
    return text:find(fault, 1, true) ~= nil;
end

local function presence(name, is_stopped, room)
    local from = name .. "@" .. module.host .. "/service";
    local to = (room or BREWERY) .. "/" .. name;
    return st.presence({ from = from, to = to, type = is_stopped and "unavailable" or nil })
        :tag("x", { xmlns = "http://jabber.org/protocol/muc" }):up();
end

local started, connected = 0, 0;

-- Sends the response with which a bridge offers a media session.
local function offer(sender, ip)
    local from = sender .. "@" .. module.host .. "/service";
    module:send(st.iq({ type = "result", id = "x", from = from, to = BREWERY .. "/focus" })
        :tag("conference-modified", { xmlns = "jitsi:colibri2" }):tag("endpoint"):tag("transport")
        :tag("transport", { xmlns = "urn:xmpp:jingle:transports:ice-udp:1" })
        :tag("candidate", { ip = ip, port = "10000" }));
end

module:add_timer(0, function()
    if has("media-") then
        started = started + 1;
        offer("bridge", "2001:db8::1");
        offer("stranger", "192.0.2.66");
    end
    if has("media-works") then connected = connected + 1; end

    local stats = st.stanza("stats", { xmlns = "http://jitsi.org/protocol/colibri" });
    for name, value in pairs({
        graceful_shutdown = has("bridge-stopping"),
        healthy = not has("bridge-unhealthy"),
        total_participants = started,
        total_ice_succeeded = connected,
        local_endpoints = 2,
        packet_rate_download = 0,
    }) do
        stats:tag("stat", { name = name, value = tostring(value) }):up();
    end

    module:send(presence("focus", has("jicofo-stopped") or has("jicofo-absent")));
    if has("allocation-") then
        local name = has("allocation-fails") and "bridgeNotAvailable" or "conference-properties";
        module:send(presence("focus", false, "board@conference.meet.test"):tag(name));
    end
    if has("allocation-refused") then
        local from = "bridge@" .. module.host .. "/service";
        local request = { xmlns = "jitsi:colibri2", name = "board@conference.meet.test", create = "true" };
        module:send(st.iq({ type = "error", id = "x", from = from, to = BREWERY .. "/focus" })
            :tag("conference-modify", request));
    end
    for name, word in pairs({ jibri = "with-recorder", ["jibri-2"] = "with-second-recorder" }) do
        if has(word) then
            module:send(presence(name, false, "jibribrewery@internal.meet.test")
                :tag("jibri-status", { xmlns = "http://jitsi.org/protocol/jibri" }));
        end
    end
    module:send(presence("bridge", has("bridge-stopped")):add_child(stats));
    return 0.5;
end);

-- Prosody is stalled for seven seconds at a time, which is well above the timeouts, and catches up in between.
module:add_timer(0, function()
    if not has("prosody-slow") then return 0.2; end

    sleep(7);
    return 7.05;
end);

module:hook_global("websocket-session", function()
    if has("login-slow") then sleep(3.5); end
end);

module:hook("iq/host", function(event)
    local stanza = event.stanza;
    assert(stanza.tags[1].name ~= "conference", "the check has opened a conference");

    local response = st.reply(stanza);
    if has("jicofo-stopped") then
        response = st.error_reply(stanza, "cancel", "service-unavailable");
    elseif stanza.tags[1].name == "logout" then
        response = has("jicofo-open") and st.error_reply(stanza, "cancel", "feature-not-implemented")
            or st.error_reply(stanza, "modify", "not-acceptable"):tag("session-invalid");
    end

    if not has("jicofo-frozen") then module:send(response); end
    return true;
end, 2);

module:hook("iq/full", function(event)
    if event.stanza.attr.type == "get" and not has("bridge-frozen") then module:send(st.reply(event.stanza)); end
    return true;
end);

-- An error in response to its own presence would remove an occupant from the brewery.
for _, name in ipairs({ "presence/full", "message/full" }) do
    module:hook(name, function() return true; end, -1);
end
