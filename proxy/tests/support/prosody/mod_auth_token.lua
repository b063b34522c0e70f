-- Stands in for Jitsi's token authentication, with HS256.
local jwt = require "util.jwt";
local new_handler = module:require "resumable_login";

local provider = {};
function provider.get_sasl_handler(session)
    local token = session.auth_token;
    local is_valid, claims = jwt.verify(module:get_option("app_secret"), token or "");
    local has_expired = claims == "token-expired" or is_valid and claims.exp < os.time();
    is_valid = is_valid and not has_expired;

    local context = is_valid and claims.context or {};
    session.jitsi_meet_context_user = context.user;
    session.jitsi_meet_context_room = context.room;

    local handler = new_handler(session);
    if not is_valid and (token or not module:get_option("allow_empty_token")) then
        handler.process = function() return "failure", "not-allowed", has_expired and "expired" or nil; end;
    end
    return handler;
end
module:provides("auth", provider);
