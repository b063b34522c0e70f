-- Stands in for Jitsi's timer, which starts when the first participant joins Jicofo.
module:hook_global("server-started", function()
    local main_muc = module:context(module:get_option_string("main_muc"));

    main_muc:hook("muc-occupant-joined", function(event)
        local room = event.room;
        if event.occupant.nick == room.jid .. "/focus" then return; end

        room.created_timestamp = room.created_timestamp or ("%d"):format(os.time() * 1000);
    end);

    main_muc:hook("muc-disco#info", function(event)
        table.insert(event.form, { name = "muc#roominfo_created_timestamp", value = event.room.created_timestamp });
    end);
end);
