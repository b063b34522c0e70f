-- The parts of jitsi-meet-prosody's configuration that the benchmark needs, with a stand-in for Jicofo.
plugin_paths = { "/usr/share/jitsi-meet/prosody-plugins/" }
muc_mapper_domain_base = "meet.test"
consider_bosh_secure = true
consider_websocket_secure = true
https_ports = {}
smacks_max_unacked_stanzas = 5
smacks_hibernation_time = 60
smacks_max_old_sessions = 1

VirtualHost "meet.test"
    authentication = "jitsi-anonymous"
    c2s_require_encryption = false
    modules_enabled = { "bosh", "websocket", "smacks" }

Component "conference.meet.test" "muc"
    storage = "memory"
    admins = { "focus@focus.meet.test" }
    component_admins_as_room_owners = true
    muc_room_locking = false
    muc_room_default_public_jids = true

Component "focus.meet.test" "client_proxy"
    modules_enabled = { "jicofo_ping" }
