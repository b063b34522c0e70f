-- Stands in for jitsi-contrib's plugin, which lets the first moderator's token pass the lobby.
module:hook("muc-occupant-pre-join", function(event)
    local room = event.room;
    local user = event.origin.jitsi_meet_context_user or {};
    if not user.moderator or room._data.initiator_joined or not room:get_members_only() then return; end

    room._data.initiator_joined = true;
    room:set_affiliation(true, event.occupant.bare_jid, "owner");
    event.occupant.role = "participant";
end, -3);
