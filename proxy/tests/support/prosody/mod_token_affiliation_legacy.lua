-- Stands in for jitsi-contrib's plugin, which sets the role from the token after the join.
module:hook("muc-occupant-joined", function(event)
    local user = event.origin.jitsi_meet_context_user;
    if user then event.room:set_affiliation(true, event.occupant.bare_jid, user.moderator and "owner" or "member"); end
end);
