-- Loads mod_roompin on Jitsi's main MUC component. A file in conf.d cannot do that itself: Prosody reads these files in
-- no fixed order, and a second `modules_enabled` would replace Jitsi's list.

local modulemanager = require "core.modulemanager";

-- Jitsi's own modules find the component with these options.
local prefix = module:get_option_string("muc_mapper_domain_prefix", "conference");
local base = module:get_option_string("muc_mapper_domain_base");
local host = module:get_option_string("muc_mapper_domain", base and prefix .. "." .. base);

-- This event occurs only at startup. If the module were loaded later, it would not know the earlier participants.
module:hook_global("server-started", function()
    if not prosody.hosts[host] then
        module:log("error", "Cannot load mod_roompin: set the global option muc_mapper_domain_base to Jitsi's domain");
    elseif not modulemanager.is_loaded(host, "roompin") then
        modulemanager.load(host, "roompin");
    end
end);
