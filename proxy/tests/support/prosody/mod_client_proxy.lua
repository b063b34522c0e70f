-- Stands in for Jicofo and the component in front of it. Jicofo opens a room on request, makes the first participant a
-- moderator, chooses another when that one leaves, and leaves after the last.
local jid = require "util.jid";
local st = require "util.stanza";

local MUC = "http://jabber.org/protocol/muc";
local JICOFO = "focus@" .. module.host .. "/focus";

-- Jitsi's modules expect a session for each occupant.
rawset(prosody.full_sessions, JICOFO, {});

local function find_room(room_jid)
    return prosody.hosts[jid.host(room_jid)].modules.muc.get_room_from_jid(room_jid);
end

local function leave(room_jid)
    module:send(st.presence({ from = JICOFO, to = room_jid .. "/focus", type = "unavailable" }));
end

-- The position of each occupant JID in the order of arrival.
local arrivals = {};
local presences = 0;

local function rank(occupant)
    return occupant.role == "moderator" and 0 or arrivals[occupant.nick] or math.huge;
end

local function elect(room_jid)
    local room = find_room(room_jid);
    if not room or room.keeps_jicofo or not room:get_occupant_by_real_jid(JICOFO) then return; end
    if room.chosen and room:get_occupant_by_nick(room.chosen) then return; end

    local candidate;
    for _, occupant in room:each_occupant() do
        if occupant.jid ~= JICOFO and (not candidate or rank(occupant) < rank(candidate)) then candidate = occupant; end
    end
    if not candidate then return leave(room_jid); end

    room.chosen = candidate.nick;
    if candidate.role == "moderator" or room.promotes_nobody then return; end
    module:send(st.iq({ type = "set", id = "elect", from = JICOFO, to = room_jid })
        :query(MUC .. "#admin"):tag("item", { affiliation = "owner", jid = candidate.bare_jid }));
end

module:hook("presence/full", function(event)
    local from = event.stanza.attr.from;
    presences = presences + 1;
    arrivals[from] = not event.stanza.attr.type and (arrivals[from] or presences) or nil;

    if jid.resource(from) ~= "focus" then module:add_timer(0, function() elect(jid.bare(from)); end); end
    return true;
end);

local is_offline = false;
-- Either "offline" or "frozen", while that lasts.
local fault;
module:hook("test-fault", function(name) fault = name; end);

module:hook("iq/host", function(event)
    local stanza = event.stanza;
    if stanza.attr.type ~= "set" or fault == "frozen" then return true; end

    if is_offline or fault == "offline" then
        is_offline = false;
        module:send(st.error_reply(stanza, "cancel", "service-unavailable"));
        return true;
    end

    local request = stanza.tags[1];
    local room_jid = request.attr.room;
    local room = find_room(room_jid);
    module:log("debug", "Jicofo has a request from %s: %s", stanza.attr.from, request:top_tag());

    -- The room "hosted" needs a login. No login session is valid, because it would come from another shard.
    local is_host = stanza.attr.from == "meet.test" or request.attr.login;
    local is_refused = request.attr["session-id"] or jid.node(room_jid) == "hosted" and not room and not is_host;

    if request.name == "stop" then
        leave(room_jid);
    elseif request.name == "lose-bridges" then
        module:send(st.presence({ from = JICOFO, to = room_jid .. "/focus" })
            :tag("bridgeNotAvailable", { xmlns = "http://jitsi.org/protocol/focus" }));
    elseif request.name == "end-resumption" then
        for _, occupant in room:each_occupant() do
            rawset(prosody.full_sessions[occupant.jid], "resumption_token", nil);
        end
    elseif request.name == "cut-connection" then
        local occupant = room:get_occupant_by_nick(room_jid .. "/" .. request.attr.nick);
        prosody.full_sessions[occupant.jid].conn:close();
    elseif request.name == "await-bridges" then
        module:send(st.presence({ from = JICOFO, to = "jvbbrewery@internal.meet.test/focus" })
            :tag("x", { xmlns = MUC }));
    elseif request.name == "miss-request" then
        is_offline = true;
    elseif request.name == "stay" then
        room.keeps_jicofo = true;
    elseif request.name == "promote-nobody" then
        room.promotes_nobody = true;
    elseif not is_refused and not (room and room:get_occupant_by_real_jid(JICOFO)) then
        module:send(st.presence({ from = JICOFO, to = room_jid .. "/focus" }):tag("x", { xmlns = MUC }));
    elseif room and room.chosen and jid.node(room_jid) == "crowd" then
        -- The participants' presence would take most of the test's time.
        room:set_presence_broadcast({ moderator = true });
    end

    local to = module.host .. "/" .. stanza.attr.from;
    module:send(st.iq({ type = is_refused and "error" or "result", id = stanza.attr.id, from = JICOFO, to = to }));
    return true;
end);

module:hook("iq/host", function(event)
    local attr = event.stanza.attr;
    if attr.from ~= JICOFO then return; end

    module:send(st.iq({ type = attr.type, id = attr.id, from = module.host, to = jid.resource(attr.to) }));
    return true;
end, 1);

-- The shard module sends this request only to learn that Jicofo has handled what came before.
module:hook("iq/full", function(event)
    if event.stanza.attr.type ~= "set" or not event.stanza:child_with_name("conference") then return; end

    if fault ~= "frozen" then module:send(st.reply(event.stanza)); end
    return true;
end);

module:hook("message/full", function(event)
    module:log("debug", "Jicofo is notified: %s", event.stanza:find("{http://jitsi.org/jitmeet}json-message#"));
    return true;
end);
