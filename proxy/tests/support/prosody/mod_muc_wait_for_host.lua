-- Stands in for Jitsi's muc_wait_for_host. A host is whoever has a token, or an account on the main domain.
local jid = require "util.jid";

module:hook("muc-occupant-pre-join", function(event)
    local room = event.room;
    if room.has_host or jid.node(event.occupant.bare_jid) == "focus" then return; end

    if event.origin.auth_token or jid.host(event.occupant.bare_jid) == "meet.test" then
        room.has_host = true;
        room:set_members_only(false);
        event.occupant.role = event.occupant.role or "participant";
        prosody.events.fire_event("destroy-lobby-room", { room = room });
    elseif not room:get_members_only() then
        prosody.events.fire_event("create-persistent-lobby-room", { room = room, skip_display_name_check = true });
    end
end);
