-- The parts of jitsi-meet-prosody's configuration that the tests need. Like that file, it sets no http_default_host, so
-- Prosody responds with 404 to any other Host header.
plugin_paths = { "/usr/share/jitsi-meet/prosody-plugins/" }
muc_mapper_domain_base = "meet.test"
consider_bosh_secure = true
consider_websocket_secure = true
https_ports = {}
external_services = {
    { type = "stun", host = "meet.test", port = 3478 };
}

VirtualHost "meet.test"
    authentication = "anonymous"
    c2s_require_encryption = false
    modules_enabled = { "bosh", "websocket", "external_services", "shard_identity" }
    identity = "@NAME@"

Component "conference.meet.test" "muc"
    storage = "memory"
    muc_room_locking = false

-- Responds to pings in the place of Jicofo.
Component "focus.meet.test" "ping"
