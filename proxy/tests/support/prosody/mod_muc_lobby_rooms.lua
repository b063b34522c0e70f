-- Stands in for Jitsi's lobby, which makes a room members-only, and for its breakout rooms.
module:hook_global("create-lobby-room", function(event)
    event.room:set_members_only(true);
    event.room._data.lobby_extra_reason = event.reason;
end);

module:hook_global("destroy-lobby-room", function(event)
    event.room._data.lobby_extra_reason = nil;
end);

module:hook_global("server-started", function()
    module:context(module:get_option_string("main_muc")):hook("muc-room-created", function(event)
        event.room._data.breakout_rooms = { ["breakout@lobby.meet.test"] = "Breakout room" };
    end);
end);
