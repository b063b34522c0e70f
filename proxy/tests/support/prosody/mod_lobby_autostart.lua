-- Stands in for jitsi-contrib's plugin, which gives each new room a lobby.
module:hook("muc-room-pre-create", function(event)
    prosody.events.fire_event("create-persistent-lobby-room", { room = event.room });
end);
