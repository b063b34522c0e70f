-- The steps of a join, which decide who enters a room, and with which rights. mod_roompin.lua lists them in order.

local jid = require "util.jid";
local st = require "util.stanza";

---@module "roompin_extras"
local extras = module:require "roompin_extras";
---@module "roompin_room"
local rooms = module:require "roompin_room";
---@module "roompin_tasks"
local tasks = module:require "roompin_tasks";

local MUC = "http://jabber.org/protocol/muc";
-- Seconds for which Prosody holds a BOSH request of Jigasi. A stopping proxy serves requests for 5 seconds by default.
local GATEWAY_BOSH_WAIT = 3;
-- The groups of the web application's internals that the script in config.js can report as missing.
local INTERNALS = {
    "rejoin", "tracks", "sharing", "moderation", "actions", "recorder", "errors", "encryption", "chat", "session",
};

local domain = module:get_option_string("muc_mapper_domain_base", module.host:match("%.(.+)"));

--- The proof that a session has taken a seat. It is stored in `session.roompin_pass`.
---@class Pass
---@field meeting Meeting
---@field rights Rights? The seat's rights, until the join is complete.
---@field password string? The room's password at the time of the return.
---@field moderator_until number? The time until which no plugin may demote the participant.

---@type Tracker
local tracker;
---@type JicofoLibrary
local jicofo;

---@class JoinLibrary
local join = {};

--- Refuses a join with the error after which Jitsi's clients ask Jicofo for the room again. A client on the domain for
--- guests does so every five seconds, and says meanwhile that it waits for a host.
---@param event table
---@param reason string
---@return boolean
local function refuse(event, reason)
    local attr = event.stanza.attr;
    module:log("debug", "Refusing the join of %s to %s, because %s", attr.from, jid.bare(attr.to), reason);

    event.origin.send(st.error_reply(event.stanza, "cancel", "not-allowed", "Room creation is restricted"));
    return true;
end

--- Returns whether a join is Jicofo's.
---@param stanza table
---@return boolean
local function is_focus(stanza)
    return jid.resource(stanza.attr.to) == "focus" and rooms.is_admin(stanza.attr.from);
end

--- Returns whether a client has not logged in.
---@param event table The muc-occupant-pre-join event.
---@return boolean
local function is_guest(event)
    return not event.origin.auth_token and jid.host(event.occupant.bare_jid) ~= domain;
end

--- Marks a session of Jigasi, whose URL says that it can follow a room to another shard.
---@param event table The bosh-session event.
function join.detect_gateway(event)
    local query = "&" .. (event.request.url.query or "") .. "&";
    event.session.roompin_is_gateway = query:find("&roompin=gateway&", 1, true) ~= nil;
end

--- Keeps a client from entering or creating a room before the room's rules are known and in force.
---@param event table The presence/full event.
---@return boolean?
function join.await_rules(event)
    local stanza = event.stanza;
    local session = event.origin;
    local request = not stanza.attr.type and stanza:get_child("x", MUC);
    if not request or is_focus(stanza) then return; end

    -- A client sends its machine ID here if it has asked Jicofo over HTTP.
    session.roompin_machine_id = session.roompin_machine_id or request:get_child_text("billingid");

    local room_jid = jid.bare(stanza.attr.to);
    local obstacle = tracker.resolve(room_jid, session);
    if session.destroyed then return true; end
    if obstacle == "elsewhere" then return refuse(event, "the protected room belongs on another shard"); end
    if obstacle == "unknown" then return refuse(event, "its rules are unknown"); end

    -- The module does not see a request to Jicofo over HTTP.
    tracker.report_end(room_jid, session);

    local meeting = tracker.meetings[room_jid];
    if not meeting then return; end
    if not meeting.has_room then return refuse(event, "Jicofo has not opened the room"); end

    local is_confirmed = jicofo.restore_moderation(meeting);
    if session.destroyed then return true; end
    if not is_confirmed then return refuse(event, "Jicofo has not confirmed the moderation"); end
end

--- Refuses a telephone call if its room may have lost its rules.
---@param event table The muc-occupant-pre-join event.
---@return boolean?
function join.check_call(event)
    local room = event.room;
    local session = event.origin;
    if not session.roompin_is_gateway then return; end

    local reason = tracker.gateway_refusal(room.jid, session);
    if reason then
        module:log("warn", "Refusing a telephone call to %s, because %s", room.jid, reason);
        tracker.counts.refused_calls = tracker.counts.refused_calls + 1;
        return refuse(event, reason);
    end

    -- Jigasi does not repeat a request that was cut off, so each must end before a proxy or web server has stopped.
    session.bosh_wait = GATEWAY_BOSH_WAIT;
end

--- Resumes the meeting for the first participant who returns.
---@param event table The muc-occupant-pre-join event.
---@return boolean?
function join.prepare_room(event)
    if is_focus(event.stanza) then return; end

    local room = event.room;
    room._data.roompin_used = true;

    local meeting = tracker.meetings[room.jid];
    if not meeting then return; end

    -- A plugin may have suspended the join since `await_rules`.
    if not meeting.has_room then return refuse(event, "the room has closed"); end

    -- Until somebody returns, guests wait for a host as they do in any empty room.
    local rights = meeting:reservation(event.origin);
    if rights and meeting:is_interrupted(room) then
        rooms.resume(room, meeting.rules);
        if not meeting.rules.lobby then meeting.waiting = {}; end
    end

    -- muc_rate_limit would admit only three participants per second, however idle Prosody is.
    if rights then event.stanza.delayed_join_skip = true; end
end

--- Gives a returning participant its content, role and pass. Anybody else is left to the lobby and the password.
---@param event table The muc-occupant-pre-join event.
function join.take_seat(event)
    local room = event.room;
    local session = event.origin;
    local address = event.stanza.attr.from;
    local meeting = tracker.meetings[room.jid];
    if not meeting or not meeting.has_room then return; end

    local rights, seat_id = meeting:take_seat(session);
    local is_early = not rights and meeting:is_interrupted(room) and not rooms.is_admin(address);
    if is_early and (meeting.rules.password or meeting.rules.lobby) then meeting:explain_wait(address); end
    if is_early then extras.withdraw(meeting, room); end

    if rights then
        tasks.guarded(extras.release)(meeting, room, seat_id);
        rooms.grant_role(event, rights);
        session.roompin_pass = { meeting = meeting, rights = rights, password = room:get_password() };
    elseif room:get_members_only() then
        meeting.waiting[address] = true;
        tracker.schedule(room.jid);

        -- Jitsi's lobby admits whoever knows the password, but a guest must not open the meeting.
        local request = event.stanza:get_child("x", MUC);
        if request and is_early and is_guest(event) then request:remove_children("password", MUC); end
    end

    -- The client has forgotten the password, and needs it again when it comes back from a breakout room.
    ---@type Pass?
    local pass = session.roompin_pass;
    local is_returning = rights or meeting.away[address];
    event.roompin_pass = is_returning and pass and pass.meeting == meeting and pass or nil;

    -- The lobby would turn away a returning participant who has no display name. `supply_password` undoes this.
    if event.roompin_pass and room:get_affiliation(address) then
        room._data.lobby_skip_display_name_check = room._data.lobby_skip_display_name_check or module.name;
    end
end

--- Adds the password to the join of a client with a pass, unless the password has changed since its return.
---@param event table The muc-occupant-pre-join event.
function join.supply_password(event)
    local data = event.room._data;
    if data.lobby_skip_display_name_check == module.name then data.lobby_skip_display_name_check = nil; end

    local password = event.roompin_pass and event.roompin_pass.password;
    if password and password == event.room:get_password() then
        local request = event.stanza:get_child("x", MUC);
        request:remove_children("password", MUC);
        request:add_direct_child(st.stanza("password", { xmlns = MUC }):text(password));
    end
end

--- Notes that a client has entered, and lets it use the media that its seat allows.
---@param event table The muc-occupant-joined event.
function join.finish(event)
    local room = event.room;
    local address = event.stanza.attr.from;
    event.origin.roompin_room = room.jid;

    local meeting = tracker.meetings[room.jid];
    if not meeting then return; end

    meeting.waiting[address] = nil;
    meeting.away[address] = nil;
    meeting.told[address] = nil;
    meeting.recovery:forget(address);
    meeting:arrive(event.origin);
    if not rooms.is_admin(address) then
        meeting:end_wait();
        if room.roompin_is_blank or event.origin.roompin_pass then meeting:adopt_content(room); end
        room.roompin_is_blank = nil;
    end

    ---@type Pass?
    local pass = event.origin.roompin_pass;
    if pass and pass.meeting == meeting then
        if pass.rights then rooms.grant_media(room, event.occupant, pass.rights); end
        pass.rights = nil;

        -- The page sends nothing until it has this confirmation, and then relies on the notices that came before it.
        meeting:send_rules(address);
    end
    tracker.schedule(room.jid);
end

--- Notes which internals the script in config.js lacks. Only known names are kept, because anybody can write them.
---@param event table The muc-occupant-joined event.
function join.read_report(event)
    local page = event.stanza:get_child("page", "urn:roompin:1");
    if not page then return; end

    local names = " " .. (page.attr.missing or "") .. " ";
    local missing = {};
    for _, name in ipairs(INTERNALS) do missing[name] = names:find(" " .. name .. " ", 1, true) and true; end
    tracker.counts.missing_internals = missing;
end

---@param meeting_tracker Tracker
---@param jicofo_library JicofoLibrary
function join.start(meeting_tracker, jicofo_library)
    tracker = meeting_tracker;
    jicofo = jicofo_library;
end

return join;
