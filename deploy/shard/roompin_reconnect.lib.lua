-- Gets Jicofo back into its breweries after a restart of Prosody.
--
-- When Jicofo reconnects, it leaves each brewery in one thread while it joins again in another. If the threads run in
-- the wrong order, it has no bridges or no recorders until its own restart.

local jid = require "util.jid";
local st = require "util.stanza";

---@module "roompin_room"
local rooms = module:require "roompin_room";

-- The JIDs of the breweries that Jicofo has joined, and whose configuration it has yet to request.
---@type table<string, boolean?>
local joining = {};

---@class ReconnectLibrary
local reconnect = {};

--- Docker's images make the bridges and recorders administrators too.
---@param address string
---@param nick string The occupant JID.
---@return boolean
local function is_jicofo(address, nick)
    return jid.resource(nick) == "focus" and rooms.is_admin(address);
end

--- Tells Jicofo that it has left all rooms of a component. It then has nothing to wait for when it reconnects.
---@param muc table The component's MUC module.
function reconnect.announce_shutdown(muc)
    for room in muc.live_rooms() do
        for nick, occupant in room:each_occupant() do
            local session = prosody.full_sessions[occupant.jid];
            if session and session.conn and is_jicofo(occupant.jid, nick) then
                session.send(st.presence({ from = nick, to = occupant.jid, type = "unavailable" })
                    :tag("x", { xmlns = "http://jabber.org/protocol/muc#user" })
                    :tag("item", { affiliation = "none", role = "none" }):up()
                    :tag("status", { code = "110" }));
            end
        end
    end
end

--- Handles the presence with which Jicofo leaves the brewery of an earlier Prosody.
---@param muc table The component's MUC module.
---@param event table The presence/full event.
---@return boolean?
function reconnect.handle_presence(muc, event)
    local presence = event.stanza.attr;
    if not is_jicofo(presence.from, presence.to) then return nil; end

    local room_jid = jid.bare(presence.to);
    local room = muc.get_room_from_jid(room_jid);
    local is_occupant = room and room:get_occupant_by_real_jid(presence.from);
    if not presence.type and not is_occupant then joining[room_jid] = true; end

    -- The presence that Prosody generates at the end of a session has no ID.
    if presence.type ~= "unavailable" or not presence.id then return nil; end
    if is_occupant then return joining[room_jid]; end

    -- After a crash, Jicofo would wait 15 seconds for a response. A confirmation would cause a deadlock in Smack 4.4.
    event.origin.send(st.error_reply(event.stanza, "cancel", "item-not-found"));
    return true;
end

--- Notes that Jicofo's join is complete, so that its next departure is meant for the new room.
---@param event table A request for a room's configuration.
function reconnect.handle_query(event)
    if rooms.is_admin(event.stanza.attr.from) then joining[jid.bare(event.stanza.attr.to)] = nil; end
end

return reconnect;
