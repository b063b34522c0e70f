-- Stands in for Jitsi's muc_wait_for_host, in rooms whose names start with "waiting". The host is the account "host".
local jid = require "util.jid";

module:hook("muc-occupant-pre-join", function(event)
    local room = event.room;
    local account = jid.node(event.occupant.bare_jid);
    if not room.jid:find("^waiting") or room.has_host or account == "jicofo" then return; end

    if account == "host" then
        room.has_host = true;
        room:set_members_only(false);
        room:set_persistent(false);
        event.occupant.role = "participant";
        prosody.events.fire_event("destroy-lobby-room", { room = room });
    elseif not room:get_members_only() then
        room:set_persistent(true);
        prosody.events.fire_event("create-lobby-room", { room = room, reason = "waiting-for-host" });
    end
end);
