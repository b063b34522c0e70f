-- Lists the keys of a room's metadata that are true as features of the room. Like Jitsi's modules, this one stores a
-- key of its own when the room is created.
module:hook("muc-room-created", function(event)
    event.room.jitsiMetadata = { existing = true };
end, 10);

module:hook("muc-disco#info", function(event)
    for key, value in pairs(event.room.jitsiMetadata) do
        if value == true then event.reply:tag("feature", { var = "metadata:" .. key }):up(); end
    end
end);
