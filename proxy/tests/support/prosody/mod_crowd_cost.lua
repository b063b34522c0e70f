-- Stands in for the presence that Prosody sends to a crowd: each join and leave in the room "large" blocks Prosody for
-- as long as in a room of 500. The commands `<slow/>` and `<fast/>` turn that on and off, and `<unload/>` unloads
-- mod_roompin.
local modulemanager = require "core.modulemanager";
local sleep = require "socket".sleep;
local st = require "util.stanza";

local is_slow = false;

-- The real presence would take most of the tests' time. Jicofo must see a participant to choose a moderator.
module:hook("muc-occupant-pre-join", function(event)
    if event.room.chosen then event.room:set_presence_broadcast({ moderator = true }); end
end);

for _, name in ipairs({ "muc-occupant-joined", "muc-occupant-left" }) do
    module:hook(name, function(event)
        if is_slow and event.room.jid:find("^large@") then sleep(0.2); end
    end);
end

for _, command in ipairs({ "slow", "fast", "unload" }) do
    module:hook("iq-set/host/test:" .. command, function(event)
        is_slow = command == "slow";
        if command == "unload" then modulemanager.unload(module.host, "roompin"); end

        event.origin.send(st.reply(event.stanza));
        return true;
    end);
end
