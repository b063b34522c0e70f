-- Stands in for Jitsi's lobby, which makes a room members-only, and for its breakout rooms.
module:hook_global("create-lobby-room", function(event)
    event.room:set_members_only(true);
    event.room._data.lobby_extra_reason = event.reason;
end);

module:hook_global("destroy-lobby-room", function(event)
    event.room._data.lobby_extra_reason = nil;
end);

module:hook_global("server-started", function()
    local main_muc = module:context(module:get_option_string("main_muc"));
    main_muc:hook("muc-room-created", function(event)
        event.room._data.breakout_rooms = { ["breakout@lobby.meet.test"] = "Breakout room" };
    end);

    -- The password lets a guest pass the lobby.
    main_muc:hook("muc-occupant-pre-join", function(event)
        local room = event.room;
        local join = event.stanza:get_child("x", "http://jabber.org/protocol/muc");
        local password = join and join:get_child_text("password");
        local is_waiting = room:get_members_only() and not room:get_affiliation(event.occupant.bare_jid);
        if not is_waiting or not password or password ~= room:get_password() then return; end

        room:set_affiliation(true, event.occupant.bare_jid, "member");
        event.occupant.role = "participant";
    end, -4);
end);
