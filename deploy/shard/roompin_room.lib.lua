-- Reads and sets a room's rules and its occupants' rights, in the way in which Jitsi's Prosody modules store them.

local array = require "util.array";
local base64 = require "util.encodings".base64;
local hashes = require "util.hashes";
local jid = require "util.jid";
local json = require "cjson.safe";
local st = require "util.stanza";

---@module "roompin_metadata"
local room_metadata = module:require "roompin_metadata";

local MEDIA_TYPES = { "audio", "video", "desktop" };
local RESTRICTIONS = { "groupChatRestricted", "pollCreationRestricted" };
-- The flags with which modules note that they have done what they do only once in a meeting.
local MARKS = { "av_first_moderator_joined", "initiator_joined", "lobby_deactivated" };
local MAX_TEXT_BYTES = 1024;
-- A shorter machine ID could be guessed. Jitsi's clients use 32 random hexadecimal digits.
local MIN_MACHINE_ID_BYTES = 16;

---@class Rules
---@field password string?
---@field lobby boolean?
---@field subject string?
---@field moderated table<string, boolean>?
---@field start_muted table<string, boolean>?
---@field start_muted_before table<string, boolean>? The value of `start_muted` for when moderation ends.
---@field restrictions table<string, boolean>? The part of `metadata` that earlier releases restore.
---@field metadata table<string, string>?
---@field marks table<string, boolean>?
---@field started string? The time from which the meeting's timer counts.

---@class Rights
---@field moderator boolean?
---@field audio boolean? Whether the participant may unmute under moderation.
---@field video boolean?
---@field desktop boolean?
---@field features table? The permissions that a moderator has inherited from another's token.

local muc = module:depends "muc";

local admins = module:get_option_inherited_set("admins", {}) / jid.prep;
local recorder_prefixes = module:get_option_inherited_set("recorder_prefixes", {
    "recorder@recorder.", "jibria@recorder.", "jibrib@recorder.",
});

---@class RoomLibrary
local rooms = {};

--- Returns a room, unless it is being destroyed.
---@param room_jid string
---@return table?
function rooms.find(room_jid)
    local room = muc.get_room_from_jid(room_jid);
    return room and not room._data.destroyed and not room.destroying and room or nil;
end

--- Returns the name of the host on which a module serves this component.
---@param module_name string
---@param option string The module's option that names the component.
---@return string?
local function find_host(module_name, option)
    for name, host in pairs(prosody.hosts) do
        local found = host.modules[module_name];
        if found and found.module:get_option_string(option) == module.host then return name; end
    end
    return nil;
end

---@return string?
function rooms.moderation_host()
    return find_host("av_moderation_component", "muc_component");
end

--- Returns the protections that this shard can restore.
---@return table<string, boolean>
function rooms.supported()
    return {
        password = true,
        lobby = find_host("muc_lobby_rooms", "main_muc") and true,
        moderation = rooms.moderation_host() and true,
    };
end

--- Converts `[tenant]room@conference.example.org` to `room@conference.tenant.example.org`, which clients use.
---@param address string
---@return string
function rooms.public_jid(address)
    return (address:gsub("^%[([^%]@]+)%]([^@]+)@([^.]+)", "%2@%3.%1"));
end

--- Returns the JID under which this component knows a room, or nothing if the room is not one of its own.
---@param address string?
---@return string?
function rooms.internal_jid(address)
    local node, host = jid.prepped_split(address);
    if not node then return nil; end
    if host == module.host then return node .. "@" .. host; end

    local prefix, tenant, domain = host:match("^([^.]+)%.([^.]+)(%..+)$");
    return prefix and prefix .. domain == module.host and ("[%s]%s@%s"):format(tenant, node, module.host) or nil;
end

---@param address string
---@return boolean
function rooms.is_admin(address)
    return admins:contains(jid.bare(address));
end

--- Returns whether an account is on the same domain as Jicofo's, to which participants cannot log in.
---@param address string
---@return boolean
function rooms.is_service(address)
    return (admins / jid.host):contains(jid.host(address));
end

--- Returns whether an account is Jibri's, by the option and the default of Jitsi's modules.
---@param address string
---@return boolean
function rooms.is_recorder(address)
    for prefix in recorder_prefixes do
        if address:sub(1, #prefix) == prefix then return true; end
    end
    return false;
end

--- Returns Jicofo's occupant.
---@param room table?
---@return table?
function rooms.focus(room)
    local occupant = room and room:get_occupant_by_nick(room.jid .. "/focus");
    return occupant and rooms.is_admin(occupant.bare_jid) and occupant or nil;
end

--- Returns whether Jicofo tells the participants that it has found no bridge for them.
---@param room table
---@return boolean
function rooms.lacks_bridge(room)
    local focus = room._occupants[room.jid .. "/focus"];
    local presence = focus and focus:get_presence();
    if not presence or not presence:child_with_name("bridgeNotAvailable") then return false; end

    return rooms.is_admin(focus.bare_jid);
end

--- Returns the occupants other than Jicofo. They must not be modified.
---@param room table?
---@return table[]
function rooms.participants(room)
    local participants = {};
    if not room then return participants; end

    -- `each_occupant` would copy each occupant.
    local focus = room.jid .. "/focus";
    for nick, occupant in pairs(room._occupants) do
        if nick ~= focus or not rooms.is_admin(occupant.bare_jid) then table.insert(participants, occupant); end
    end
    return participants;
end

--- Returns whether a participant in the room is a moderator.
---@param room table?
---@return boolean
function rooms.has_moderator(room)
    for _, occupant in ipairs(rooms.participants(room)) do
        if occupant.role == "moderator" and not rooms.is_admin(occupant.bare_jid) then return true; end
    end
    return false;
end

---@param room table?
---@return table[]
local function breakout_rooms(room)
    local found = {};
    for room_jid in pairs(room and room._data.breakout_rooms or {}) do
        found[#found + 1] = prosody.hosts[jid.host(room_jid)].modules.muc.get_room_from_jid(room_jid) or nil;
    end
    return found;
end

--- Returns whether a session has outlived its connection.
---@param session table
---@return boolean
function rooms.is_offline(session)
    local has_stopped_polling = session.requests ~= nil and #session.requests == 0;
    return session.hibernating ~= nil or has_stopped_polling;
end

--- Returns whether a participant is connected, perhaps in a breakout room.
---@param room table?
---@return boolean
function rooms.is_occupied(room)
    for _, occupant in ipairs(rooms.participants(room)) do
        local session = prosody.full_sessions[occupant.jid];
        if session and not rooms.is_offline(session) then return true; end
    end

    for _, breakout in ipairs(breakout_rooms(room)) do
        if rooms.is_occupied(breakout) then return true; end
    end
    return false;
end

---@param room_jid string
---@param machine_id string
---@param identity string
---@return string
local function hash_seat(room_jid, machine_id, identity)
    return base64.encode(hashes.sha256(room_jid .. "\0" .. machine_id .. "\0" .. identity):sub(1, 15));
end

--- Returns the ID by which a participant is recognised on another shard. Only its own browser knows the machine ID.
---
--- With a token, the second result is the ID that the participant had if the previous shard did not know the token's
--- user. That happens after an inline login, which adds the token to a guest's session.
---@param room_jid string
---@param session table?
---@return string?
---@return string?
function rooms.seat_id(room_jid, session)
    local machine_id = session and session.roompin_machine_id;
    if not session or not machine_id or #machine_id < MIN_MACHINE_ID_BYTES then return nil; end

    local seat = session.roompin_seat;
    if not seat or seat.room ~= room_jid or seat.token ~= session.auth_token then
        local user = session.jitsi_meet_context_user;
        local user_id = type(user) == "table" and user.id;
        local identity = session.auth_token and "token " .. tostring(user_id) or "";

        seat = { room = room_jid, token = session.auth_token, id = hash_seat(room_jid, machine_id, identity) };
        seat.id_without_user = session.auth_token and hash_seat(room_jid, machine_id, "token false");
        session.roompin_seat = seat;
    end
    return seat.id, seat.id_without_user;
end

---@class Attendance
---@field sessions string An entry `BROWSER:SESSION` for each participant with a machine ID. Both parts are hashes.
---@field bosh number The number of participants who use BOSH.
---@field fragile boolean? Whether a move would interrupt a recording or a breakout room.

--- Lists a meeting's sessions, so that the proxies can count who returns after a failure. Recorders never do.
---@param room_jid string
---@param addresses table<string, any> The participants by their real JIDs.
---@param uses_breakout_rooms boolean
---@param lacks_bridges boolean If so, a new session is not listed yet, because its participant cannot meet anybody.
---@return Attendance
function rooms.attendance(room_jid, addresses, uses_breakout_rooms, lacks_bridges)
    local entries = {};
    local is_fragile = uses_breakout_rooms;
    local bosh = 0;

    for address in pairs(addresses) do
        local session = prosody.full_sessions[address];
        if session and session.requests then bosh = bosh + 1; end

        if rooms.is_recorder(address) then
            is_fragile = true;
        elseif rooms.seat_id(room_jid, session) and (session.roompin_seat.entry or not lacks_bridges) then
            local seat = session.roompin_seat;
            seat.entry = seat.entry or hash_seat(room_jid, session.roompin_machine_id, ""):sub(1, 8) .. ":"
                .. base64.encode(hashes.sha256(address)):sub(1, 4);
            table.insert(entries, seat.entry);
        end
    end

    table.sort(entries);
    return { sessions = table.concat(entries, " "), bosh = bosh, fragile = is_fragile or nil };
end

--- Returns the set of the `names` that are set in `values`. A moderator can store any value in a room's metadata.
---@param values any
---@param names string[]
---@return table<string, boolean>?
local function pick(values, names)
    if type(values) ~= "table" then return nil; end

    local picked = {};
    for _, name in ipairs(names) do picked[name] = values[name] and true or nil; end
    return next(picked) and picked;
end

--- Returns only the password and the lobby.
---@param room table
---@return Rules
function rooms.read_access(room)
    return { password = room:get_password(), lobby = room:get_members_only() or nil };
end

---@param room table
---@return Rules
function rooms.read_rules(room)
    local metadata = room.jitsiMetadata or {};
    local _, subject = room:get_subject();

    -- The hash keeps the room locked.
    local password = room:get_password();
    if password and #password > MAX_TEXT_BYTES then password = hashes.sha256(password, true); end

    return {
        password = password,
        lobby = room:get_members_only() or nil,
        subject = subject and #subject <= MAX_TEXT_BYTES and subject or nil,
        -- `av_moderation` also has entries for media that are not moderated.
        moderated = pick(room.av_moderation_actors, MEDIA_TYPES),
        start_muted = pick(metadata.startMuted, MEDIA_TYPES),
        start_muted_before = pick(room.av_moderation_startMuted_restore, MEDIA_TYPES),
        restrictions = pick(metadata.permissions, RESTRICTIONS),
        metadata = room_metadata.read(room),
        marks = pick(room._data, MARKS),
        started = room.created_timestamp,
    };
end

---@param room table
---@param to string
---@param notice table
local function send_moderation(room, to, notice)
    local from = rooms.moderation_host();
    notice.type = "av_moderation";
    notice.room = rooms.public_jid(room.jid);

    local message = st.message({ from = from, to = to })
        :text_tag("json-message", json.encode(notice), { xmlns = "http://jitsi.org/jitmeet" });
    module:context(from):send(message);
end

---@param room table
---@param rules Rules
local function apply_metadata(room, rules)
    local metadata = room.jitsiMetadata or {};
    room.jitsiMetadata = metadata;

    room_metadata.apply(room, rules.metadata, "settings");
    metadata.startMuted = pick(rules.start_muted, MEDIA_TYPES);
    for name in pairs(pick(rules.restrictions, RESTRICTIONS) or {}) do
        if type(metadata.permissions) ~= "table" then metadata.permissions = {}; end
        metadata.permissions[name] = true;
    end

    room_metadata.announce(room);
end

--- Applies rules to a room in which only Jicofo is present. It gets no content yet: see roompin_extras.lib.lua.
---@param room table
---@param focus table
---@param rules Rules
function rooms.apply_rules(room, focus, rules)
    -- Otherwise, muc_wait_for_host would remove the lobby when the first host returns.
    if rules.lobby then room.has_host = true; end

    if rules.password then room:set_password(rules.password); end
    if rules.lobby then prosody.events.fire_event("create-lobby-room", { room = room }); end

    if rules.moderated then
        room.av_moderation = {};
        room.av_moderation_actors = {};
        room.av_moderation_startMuted_restore = pick(rules.start_muted_before, MEDIA_TYPES);
    end
    for media_type in pairs(rules.moderated or {}) do
        room.av_moderation[media_type] = array();
        room.av_moderation_actors[media_type] = focus.nick;
    end

    if rules.lobby or rules.start_muted or rules.restrictions or rules.metadata then apply_metadata(room, rules); end

    for name in pairs(pick(rules.marks, MARKS) or {}) do room._data[name] = true; end

    -- Both events send the password and the lobby to the visitor nodes.
    for _, host in pairs(prosody.hosts) do
        if host.modules.visitors then
            host.events.fire_event(rules.lobby and "jitsi-lobby-enabled" or "jitsi-lobby-disabled", { room = room });
        end
    end
end

--- Prepares an empty room for the first participant who returns. Modules that took it for a new meeting may have given
--- it a password or a lobby, and muc_wait_for_host must not wait for a host who may have left.
---@param room table
---@param rules Rules
function rooms.resume(room, rules)
    room.has_host = true;
    room:set_password(rules.password);
    if rules.lobby or not room:get_members_only() then return; end

    room:set_members_only(false);
    room:set_persistent(false);
    prosody.events.fire_event("destroy-lobby-room", {
        room = room,
        newjid = rooms.public_jid(room.jid),
        message = "The meeting continues.",
    });
end

--- Returns whether a host's rooms need a booking.
---@param host string
---@return boolean
function rooms.needs_booking(host)
    return prosody.hosts[host] ~= nil and prosody.hosts[host].modules.reservations ~= nil;
end

--- Tells Jicofo which media are moderated. Jitsi does so only at the moment when moderation starts.
---@param room table
---@param focus table
---@return boolean is_moderated
function rooms.announce_moderation(room, focus)
    local moderated = room.av_moderation_actors or {};
    for media_type in pairs(moderated) do
        local notice = { enabled = true, mediaType = media_type, actor = rooms.public_jid(focus.nick) };
        send_moderation(room, focus.jid, notice);
    end

    return next(moderated) ~= nil;
end

---@param room table
---@param address string
---@return boolean
function rooms.is_in_breakout_room(room, address)
    for _, breakout in ipairs(breakout_rooms(room)) do
        if breakout:get_occupant_jid(address) then return true; end
    end
    return false;
end

--- Returns the rights of participants by their real JIDs.
---@param room table
---@param nicks table<string, string> Their occupant JIDs by their real JIDs.
---@return table<string, Rights>
function rooms.read_rights(room, nicks)
    local rights = {};
    local by_nick = {};

    for address, nick in pairs(nicks) do
        local session = prosody.full_sessions[address] or {};
        local has_inherited = session.granted_jitsi_meet_context_user_id or session.granted_jitsi_meet_context_group_id
            or session.roompin_has_inherited;

        rights[address] = {
            moderator = room:get_affiliation(address) == "owner" or nil,
            features = has_inherited and session.jitsi_meet_context_features or nil,
        };
        if room.av_moderation then by_nick[rooms.public_jid(nick)] = rights[address]; end
    end

    for media_type, approved in pairs(room.av_moderation or {}) do
        for _, nick in ipairs(approved) do
            if by_nick[nick] then by_nick[nick][media_type] = true; end
        end
    end
    return rights;
end

--- Returns its role to a participant who is about to join.
---@param event table The muc-occupant-pre-join event.
---@param rights Rights
function rooms.grant_role(event, rights)
    local room = event.room;
    local occupant = event.occupant;

    if rights.features then
        event.origin.jitsi_meet_context_features = rights.features;
        event.origin.roompin_has_inherited = true;
    end

    if rights.moderator then
        room:set_affiliation(true, occupant.bare_jid, "owner");
    elseif room:get_members_only() and not room:get_affiliation(occupant.bare_jid) then
        room:set_affiliation(true, occupant.bare_jid, "member");
    end
    occupant.role = room:get_default_role(room:get_affiliation(occupant.bare_jid));
end

--- Lets a participant who has just joined use the moderated media that it could use before.
---@param room table
---@param occupant table
---@param rights Rights
function rooms.grant_media(room, occupant, rights)
    for media_type, approved in pairs(room.av_moderation or {}) do
        if rights[media_type] or rights.moderator then
            approved:push(rooms.public_jid(occupant.nick));

            local whitelists = { [media_type] = approved };
            for _, other in room:each_occupant() do
                if other.role == "moderator" then
                    send_moderation(room, other.jid, { mediaType = media_type, whitelists = whitelists });
                elseif other.nick == occupant.nick then
                    send_moderation(room, other.jid, { mediaType = media_type, approved = true });
                end
            end
        end
    end
end

return rooms;
