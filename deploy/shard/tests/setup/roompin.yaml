# Written by 'roompin-proxy init'. All settings: docs/reference/configuration.md.
# Validate changes with 'roompin-proxy check', and apply them with 'roompin-proxy reload'.

# roompin-shard adds lines to this file. Keep the form of its lists.
listen: "127.0.0.1:8482"
front: { trusted_proxies: [127.0.0.1] }
# The default port, 9090, is also the bridge's.
admin: { address: "127.0.0.1:9091" }

# Pins and the shards' settings refer to these names, so do not change them.
shards:
  static:
    - { name: shard-1, address: "127.0.0.1:8443" }
  tls: { verify: false, sni: meet.test, alpn: [http/1.1] }

# Checks on each shard that a meeting can start.
jitsi:
  domain: meet.test
  # The weakest acceptable login. A shard that admits more people gets no rooms.
  login: password
  guests: true

# A meeting that moves keeps its password, lobby and moderators. All shards need this key.
shard_module: { key_file: module.key }
# Keeps the names of rooms secret. Another key would discard all pins.
rooms: { key_file: room.key }
