-- An anonymous login as Jitsi's modules have it: a connection whose URL names a session in `previd` gets its user.
local new_id = require "util.uuid".generate;
local new_handler = require "util.sasl".new;

module:hook_global("websocket-session", function(event)
    event.session.previd = (event.request.url.query or ""):match("previd=([^&]+)");
end);

return function(session)
    local handler = new_handler(module.host, { anonymous = function() return true; end });
    function handler.process(self)
        self.username = new_id();
        for _, other in pairs(prosody.full_sessions) do
            if session.previd and other.resumption_token == session.previd then self.username = other.username; end
        end
        return "success";
    end
    return handler;
end;
