-- Stands in for Jitsi's lobby, which makes a room members-only.
module:hook_global("create-lobby-room", function(event)
    event.room:set_members_only(true);
end);
