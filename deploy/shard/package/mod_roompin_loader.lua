-- Loads mod_roompin on Jitsi's main MUC component. A file in conf.d cannot do that itself: Prosody reads these files in
-- no fixed order, and a second `modules_enabled` would replace Jitsi's list.
--
-- Also prepares Prosody for the participants of a failed shard. Unlike a file in conf.d, a module sees the whole
-- configuration, so it never overrides the operator's choice.

local configmanager = require "core.configmanager";
local modulemanager = require "core.modulemanager";
local gc = require "util.gc";
local pposix = require "util.pposix";

-- The settings of Jitsi's image. Its step size is the default of Lua 5.4, and earlier versions have no such setting.
local GC_SETTINGS = { mode = "incremental", threshold = 400, speed = 250 };
-- systemd's soft limit. Each participant takes one file.
local DEFAULT_FILE_LIMIT = 1024;

---Replaces Prosody's default, which starts a collection whenever the heap has grown by 5 %.
---@return nil
local function configure_garbage_collector()
    if configmanager.get("*", "gc") ~= nil then return; end

    for section, options in pairs(configmanager.getconfig()) do
        if options.gc ~= nil then
            module:log("warn", "The option gc has no effect on %s: move it above the first VirtualHost", section);
            return;
        end
    end

    local ok, err = gc.configure(GC_SETTINGS, {});
    if not ok then module:log("warn", "Failed to configure the garbage collector: %s", err); end
end

---Raises the default soft limit to the hard limit. An operator's `LimitNOFILE` sets both.
---@return nil
local function raise_file_limit()
    local _, soft, hard = pposix.getrlimit("NOFILE");
    if soft ~= DEFAULT_FILE_LIMIT then return; end

    local ok, err = pposix.setrlimit("NOFILE", hard, hard);
    if not ok then module:log("warn", "Failed to raise the limit on open files: %s", err); end
end

configure_garbage_collector();
raise_file_limit();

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
