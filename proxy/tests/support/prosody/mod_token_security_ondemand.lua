-- Stands in for jitsi-contrib's plugin, which sets the lobby and the password from the token of whoever joins.
module:hook("muc-occupant-joined", function(event)
    local room = event.room;
    local wanted = event.origin.jitsi_meet_context_room or {};

    if wanted.lobby == true then prosody.events.fire_event("create-persistent-lobby-room", { room = room }); end
    if wanted.lobby == false then
        room:set_members_only(false);
        prosody.events.fire_event("destroy-lobby-room", { room = room });
    end
    if wanted.password then room:set_password(wanted.password); end
end);
