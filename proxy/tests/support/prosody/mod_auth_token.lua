-- Stands in for Jitsi's token authentication. The only valid token is the secret itself.
local formdecode = require "util.http".formdecode;
local new = require "util.sasl".new;

module:hook_global("websocket-session", function(event)
    event.session.auth_token = formdecode(event.request.url.query or "room=").token;
end);

local provider = {};
function provider.get_sasl_handler(session)
    local token = session.auth_token;
    local is_valid = token == module:get_option("app_secret") or not token and module:get_option("allow_empty_token");

    local handler = new(module.host, { anonymous = function() return true; end });
    if not is_valid then handler.process = function() return "failure", "not-allowed", token; end; end
    return handler;
end
module:provides("auth", provider);
