-- Enables mod_roompin on Jitsi's main MUC component. Upgrades of roompin-shard replace this file.
Component "roompin.localhost" "roompin_loader"
    disco_hidden = true
    modules_disabled = { "dialback", "s2s", "s2s_bidi", "tls" }
