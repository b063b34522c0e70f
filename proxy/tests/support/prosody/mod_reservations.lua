-- Stands in for Jitsi's plugin, which books a room when a client on this host asks Jicofo for a new one.
local http = require "net.http";

module:hook("pre-iq/host", function(event)
    local request = event.stanza:get_child("conference", "http://jitsi.org/protocol/focus");
    local muc = prosody.hosts[module:get_option_string("main_muc")].modules.muc;
    if not request or muc.get_room_from_jid(request.attr.room) then return; end

    local body = http.formencode({ name = request.attr.room:match("^[^@]*") });
    http.request(module:get_option("reservations_api_prefix") .. "/conference", { body = body }, function()
        prosody.core_post_stanza(event.origin, event.stanza, false);
    end);
    return true;
end);
