-- Replaces the start of the main MUC's section in prosody.cfg.lua, for tests of the shard module. No registry has
-- Jicofo or Jitsi's Prosody modules, so stand-ins have their names.
    modules_enabled = { "muc_lobby_rooms" }
    main_muc = "conference.meet.test"

Component "focus.meet.test" "client_proxy"

Component "moderation.meet.test" "av_moderation_component"
    muc_component = "conference.meet.test"

Component "lobby.meet.test" "muc"
    modules_enabled = { "count_polls" }
    muc_room_locking = false

Component "conference.meet.test" "muc"
    modules_enabled = { "roompin", "muc_wait_for_host" }
    admins = { "jicofo@focus.meet.test" }
    component_admins_as_room_owners = true
    roompin_key_file = "shard.key"
