-- Stands in for Jitsi's lobby, which makes a room members-only.
local formdecode = require "util.http".formdecode;
local st = require "util.stanza";

module:hook_global("websocket-session", function(event)
    local query = formdecode(event.request.url.query or "room=");
    event.session.jitsi_web_query_room = query.room;
    event.session.auth_token = query.token;
end);

module:hook_global("create-lobby-room", function(event)
    for _, occupant in event.room:each_occupant() do
        local address = occupant.bare_jid;
        if not event.room:get_affiliation(address) then event.room:set_affiliation(true, address, "member"); end
    end

    event.room:set_members_only(true);
    event.room._data.lobby_skip_display_name_check = event.skip_display_name_check;
end);

module:hook_global("destroy-lobby-room", function(event)
    module:log("debug", "Destroying the lobby of %s", event.room.jid);
    event.room._data.lobby_skip_display_name_check = nil;
end);

module:hook_global("server-started", function()
    module:context(module:get_option_string("main_muc")):hook("muc-occupant-pre-join", function(event)
        local room = event.room;
        if not room:get_members_only() or event.occupant.nick == room.jid .. "/focus" then return; end

        -- The password lets a guest pass the lobby.
        local password = event.stanza:get_child("x", "http://jabber.org/protocol/muc"):get_child_text("password");
        if password and password == room:get_password() and not room:get_affiliation(event.occupant.bare_jid) then
            room:set_affiliation(true, event.occupant.bare_jid, "member");
            event.occupant.role = "participant";
            return;
        end

        local has_name = event.stanza:get_child("nick", "http://jabber.org/protocol/nick");
        if has_name or room._data.lobby_skip_display_name_check then return; end

        event.origin.send(st.error_reply(event.stanza, "modify", "not-acceptable"));
        return true;
    end, -4);
end);
