-- A bridge that is killed keeps its place in the brewery for as long as it could resume its session. If it starts again meanwhile,
-- Prosody takes the new process for a second device of the same occupant, and jicofo never hears that the conferences are gone.
-- This module ends the old session, and has jicofo invite everybody again who was on that bridge.
--
-- The occupant stays in the room throughout: if jicofo has no bridge even for a moment, Jitsi Meet reloads everybody's page.
local http = require "net.http";
local jid = require "util.jid";
local sessionmanager = require "core.sessionmanager";
local muc = module:depends("muc");

local jicofo = assert(os.getenv("ROOMPIN_JICOFO_URL"), "ROOMPIN_JICOFO_URL is not set");

local function invite_again(bridge)
    local url = jicofo .. "/move-endpoints/move-fraction?fraction=1.0&bridge=" .. http.urlencode(bridge);
    http.request(url, nil, function(answer, status)
        if status == 200 then
            module:log("info", "%s has started again, and jicofo invites its people again: %s", bridge, answer);
        else
            module:log("warn", "%s has started again, and jicofo does not invite its people again: %s %s", bridge, status, answer);
        end
    end);
end

local function end_earlier_sessions(room, bridge, current)
    local occupant = room:get_occupant_by_real_jid(current);
    if not occupant or occupant.nick ~= bridge then return; end
    local found = false;
    for address in occupant:each_session() do
        local session = prosody.full_sessions[address];
        -- One that is still connected is another bridge with the same name.
        if address ~= current and session and session.hibernating then
            found = true;
            session:close();
            -- Which `close` leaves undone for a WebSocket without its connection.
            sessionmanager.destroy_session(session);
        end
    end
    if found then invite_again(bridge); end
end

-- A bridge sends statistics once it takes conferences.
module:hook("presence/full", function(event)
    local stanza = event.stanza;
    local from, to = stanza.attr.from, stanza.attr.to;
    local room = stanza:get_child("stats", "http://jitsi.org/protocol/colibri") and muc.get_room_from_jid(jid.bare(to));
    -- After the room has handled this presence, which may be the one that joins it.
    if room then module:add_timer(0, function() end_earlier_sessions(room, to, from); end); end
end, 10);

-- Jibri exits without leaving the brewery, and Jicofo would select it for as long as its session could be resumed. An
-- idle recorder has nothing to resume, so its session ends with its connection.
module:hook("presence/full", function(event)
    local namespace = "http://jitsi.org/protocol/jibri";
    local status = event.stanza:get_child("jibri-status", namespace);
    local busy = status and status:get_child("busy-status", namespace);
    if busy then event.origin.roompin_idle_recorder = (busy.attr.status or ""):lower() == "idle"; end
end, 10);

local function end_idle_recorder(event)
    -- mod_smacks hibernates only a session that has a token.
    if event.session.roompin_idle_recorder then event.session.resumption_token = nil; end
end

local function hook_host(host)
    module:hook_object_event(prosody.hosts[host].events, "pre-resource-unbind", end_idle_recorder, 10);
end
for host in pairs(prosody.hosts) do hook_host(host); end
module:hook_global("host-activated", hook_host);
