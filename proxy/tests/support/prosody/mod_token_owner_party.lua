-- Stands in for jitsi-contrib's plugin, which lets only a moderator's token into a room without participants.
local st = require "util.stanza";

module:hook("muc-occupant-pre-join", function(event)
    local room = event.room;
    local user = event.origin.jitsi_meet_context_user or {};
    if user.moderator or event.occupant.nick == room.jid .. "/focus" then return; end

    for nick in room:each_occupant() do
        if nick ~= room.jid .. "/focus" then return; end
    end

    event.origin.send(st.error_reply(event.stanza, "cancel", "not-allowed"));
    return true;
end);
