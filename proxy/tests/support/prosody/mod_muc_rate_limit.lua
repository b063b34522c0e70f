-- Stands in for Jitsi's rate limit. Instead of delaying a join, it sends `<rate-limited/>` to the client.
local st = require "util.stanza";

module:hook("muc-occupant-pre-join", function(event)
    if event.stanza.delayed_join_skip or event.origin.type ~= "c2s" then return; end

    event.origin.send(st.message({ from = module.host, to = event.stanza.attr.from }):tag("rate-limited"));
end, 9);
