-- Accounts from a mounted Secret: a file for each user, with the password in it. They are read at each login, so Prosody stores
-- nothing, and a change counts as soon as the kubelet has brought it.
local lfs = require "lfs";
local sasl = require "util.sasl";
local stringprep = require "util.encodings".stringprep;
local equals = require "util.hashes".equals;

local folder = module:get_option_path("roompin_accounts", "/accounts");

-- Without what editors and `echo` put around it. An empty file admits nobody.
local function read(name)
    local file = io.open(folder .. "/" .. name, "rb");
    if not file then return nil; end
    local text = file:read("*a") or "";
    file:close();
    text = stringprep.saslprep((text:gsub("^\239\187\191", ""):gsub("[\r\n]+$", "")));
    return text ~= "" and text or nil;
end

local provider = {};

-- Names are compared and never made into a path. XMPP knows them in lower case only.
function provider.get_password(user)
    local found;
    for name in lfs.dir(folder) do
        if name == user or (not found and name:lower() == user) then found = name; end
    end
    return found and read(found);
end

function provider.user_exists(user)
    return provider.get_password(user) ~= nil;
end

function provider.test_password(user, password)
    local right = provider.get_password(user);
    return right ~= nil and equals(right, stringprep.saslprep(password) or "");
end

function provider.get_sasl_handler()
    return sasl.new(module.host, {
        plain = function(_, user)
            local password = provider.get_password(user);
            return password or "", password and true;
        end,
    });
end

local function refuse() return nil, "Accounts are in a Secret of Kubernetes; change that."; end
provider.create_user, provider.set_password, provider.delete_user = refuse, refuse, refuse;

module:provides("auth", provider);
