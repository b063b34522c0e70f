-- Accounts for everybody who asks, with any password: a session can be resumed only by whom it belongs to, and an
-- anonymous login is somebody else each time. (Jitsi's own module for anonymous logins remembers them by the session.)
local new = require "util.sasl".new;
local provider = {};
function provider.test_password() return true; end
function provider.user_exists() return true; end
function provider.get_sasl_handler()
    return new(module.host, { plain_test = function() return true, true; end });
end
module:provides("auth", provider);
