-- Responds to the health checks' pings, before the stand-in for Jicofo (0) drops them.
local st = require "util.stanza";

module:hook("iq/host", function(event)
    if not event.stanza:get_child("ping", "urn:xmpp:ping") then return; end

    module:send(st.reply(event.stanza));
    return true;
end, 2);
