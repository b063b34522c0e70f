-- Makes a new bridge load its code and create its certificate, which would otherwise delay its first conference.
--
-- The requests go straight to the bridge, so Jicofo and the rooms know nothing of them. The endpoints have no
-- addresses, and expire before anybody could use them.

local id = require "util.id";
local st = require "util.stanza";

local COLIBRI = "jitsi:colibri2";
local RTP = "urn:xmpp:jingle:apps:rtp:1";
local SOURCES = "urn:xmpp:jingle:apps:rtp:ssma:0";
local PAYLOAD_TYPES = {
    audio = { xmlns = RTP, id = "111", name = "opus", clockrate = "48000", channels = "2" },
    video = { xmlns = RTP, id = "100", name = "VP8", clockrate = "90000" },
};

---@class WarmupLibrary
local warmup = {};

--- Returns an endpoint that sends and receives audio and video.
---@param name string
---@param ssrc number
---@return table
local function endpoint(name, ssrc)
    local element = st.stanza("endpoint", { id = name, create = "true" });
    element:tag("capability", { name = "source-names" }):up();

    local sources = st.stanza("sources");
    for offset, medium in ipairs({ "audio", "video" }) do
        element:tag("media", { type = medium }):tag("payload-type", PAYLOAD_TYPES[medium]):up():up();
        sources:tag("media-source", { type = medium, id = name .. "-" .. medium:sub(1, 1) .. "0" })
            :tag("source", { xmlns = SOURCES, ssrc = tostring(ssrc + offset) }):up():up();
    end

    return element:add_child(sources):tag("transport", { ["ice-controlling"] = "true" })
        :tag("transport", { xmlns = "urn:xmpp:jingle:transports:ice-udp:1", ufrag = name, pwd = id.long() })
        :text_tag("fingerprint", ("00:"):rep(31) .. "00",
            { xmlns = "urn:xmpp:jingle:apps:dtls:0", hash = "sha-256", setup = "active" })
        :up();
end

--- Sends the requests at once. The bridge handles them in order, and the responses do not matter.
---@param brewery table The bridge accepts requests only from this room.
---@param address string The bridge's real JID.
function warmup.run(brewery, address)
    local meeting_id = "roompin-warm-up-" .. id.short();

    ---@param flag string?
    ---@param child table?
    local function send(flag, child)
        local request = st.stanza("conference-modify", { xmlns = COLIBRI, ["meeting-id"] = meeting_id });
        if flag then request.attr[flag] = "true"; end
        if child then request:add_child(child); end

        local attributes = { type = "set", id = id.medium(), from = brewery.jid, to = address };
        brewery:route_stanza(st.iq(attributes):add_child(request));
    end

    -- A bridge without SCTP refuses the second endpoint.
    send("create", endpoint("00000001", 10):up());
    send(nil, endpoint("00000002", 20):tag("sctp"):reset());
    send("expire");
end

return warmup;
