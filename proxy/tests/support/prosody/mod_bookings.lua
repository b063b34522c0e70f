-- A booking system for `reservations`. It accepts every room, and logs its name.
local datetime = require "util.datetime";
local formdecode = require "util.http".formdecode;
local json = require "util.json";

local function book(event)
    local name = formdecode(event.request.body).name;
    module:log("info", "Booked %s", name);

    return json.encode({ id = 1, name = name, mail_owner = "host", duration = 3600, start_time = datetime.datetime() });
end

module:depends "http";
module:provides("http", { route = { ["POST /conference"] = book } });
