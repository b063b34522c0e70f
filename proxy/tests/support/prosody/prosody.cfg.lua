-- A shard's Prosody. Containers that run tests have only root, and Prosody refuses it unasked. `mod_websocket` wants
-- `c2s` loaded, so that stays, without ports. `http_default_host`: clients say the proxy's address as Host.
run_as_root = true
daemonize = false
pidfile = "@ROOT@/prosody.pid"
data_path = "@ROOT@/data"
certificates = "@ROOT@/certs"
plugin_paths = { "@ROOT@/modules" }
log = { { levels = { min = "info" }, to = "console" } }
storage = "memory"
network_backend = "epoll"
modules_enabled = { "disco", "saslauth", "bosh", "ping", "websocket", "smacks", "shard_identity" }
modules_disabled = { "s2s", "tls", "offline" }
c2s_ports = {}
c2s_direct_tls_ports = {}
legacy_ssl_ports = {}
c2s_require_encryption = false
allow_unencrypted_plain_auth = true
http_ports = { @PORT@ }
http_interfaces = { "127.0.0.1" }
https_ports = {}
http_default_host = "meet.test"
http_paths = { bosh = "/http-bind", websocket = "/xmpp-websocket" }
http_cors_override = { bosh = { enabled = true }, websocket = { enabled = true } }
consider_bosh_secure = true
consider_websocket_secure = true
bosh_max_inactivity = 60
smacks_hibernation_time = 60
roompin_accounts = "@ROOT@/accounts"
muc_mapper_domain_base = "meet.test"
shard_name = "@NAME@"

VirtualHost "meet.test"
    authentication = "@AUTHENTICATION@"

Component "conference.meet.test" "muc"
    restrict_room_creation = false
    muc_room_locking = false
    muc_room_default_public = true

Component "internal.meet.test" "muc"
    modules_enabled = { "roompin_brewery" }
    muc_room_locking = false

Component "subtitles.meet.test" "muc"
    modules_enabled = { "room_metadata_features", "roompin_subtitles" }
    restrict_room_creation = false
    muc_room_locking = false
