-- Stands in for Jitsi's moderation. `<moderate room='…' speaker='…'/>` moderates audio, and approves one occupant.
local array = require "util.array";

module:hook("message/host", function(event)
    local command = event.stanza:get_child("moderate");
    if not command then return true; end

    local muc = prosody.hosts[module:get_option_string("muc_component")].modules.muc;
    local room = muc.get_room_from_jid(command.attr.room);
    room.av_moderation_actors = { audio = event.stanza.attr.from };
    -- A request to unmute creates a list even for a medium that is not moderated.
    room.av_moderation = { audio = array { command.attr.speaker }, video = array { command.attr.speaker } };
    return true;
end);
