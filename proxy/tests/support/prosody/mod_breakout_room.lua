-- Gives every room one breakout room, listed where Jitsi lists them.
module:hook_global("server-started", function()
    module:context("conference.meet.test"):hook("muc-room-created", function(event)
        event.room._data.breakout_rooms = { ["breakout@" .. module.host] = "Breakout room" };
    end);
end);
