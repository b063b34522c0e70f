-- Upgrades of roompin-shard replace this file.

-- By default, Prosody swaps out all but 100 rooms, which then lose the state of Jitsi's modules, such as moderation.
-- A value in a component's section takes precedence.
muc_room_cache_size = 10000

-- Enables mod_roompin on Jitsi's main MUC component.
Component "roompin.localhost" "roompin_loader"
    disco_hidden = true
    modules_disabled = { "dialback", "s2s", "s2s_bidi", "tls" }
