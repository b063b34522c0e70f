-- Stands in for Jitsi's lobby that outlives an empty room while guests wait in it.
module:hook_global("create-persistent-lobby-room", function(event)
    prosody.events.fire_event("create-lobby-room", event);
end);
