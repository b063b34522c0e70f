-- Replaces the start of the main MUC's section in prosody.cfg.lua, for tests of the shard module. No registry has
-- Jicofo or Jitsi's Prosody modules, so stand-ins have their names. `make test-jitsi` uses the real modules.
    modules_enabled = { "muc_lobby_rooms", "persistent_lobby", "conference_duration" }
    main_muc = "conference.meet.test"
    lobby_muc = "lobby.meet.test"
    app_id = "test"

Component "focus.meet.test" "client_proxy"

Component "moderation.meet.test" "av_moderation_component"
    muc_component = "conference.meet.test"

Component "metadata.meet.test" "room_metadata_component"
    muc_component = "conference.meet.test"

Component "lobby.meet.test" "muc"
    modules_enabled = { "count_polls" }
    muc_room_locking = false

Component "breakout.meet.test" "muc"
    modules_enabled = { "breakout_room" }
    muc_room_locking = false

Component "conference.meet.test" "muc"
    modules_enabled = { "roompin", "muc_wait_for_host" }
    admins = { "focus@focus.meet.test" }
    component_admins_as_room_owners = true
    roompin_key_file = "shard.key"
    token_verification_allowlist = { "guest.meet.test" }
    wait_for_host_disable_auto_owners = true
