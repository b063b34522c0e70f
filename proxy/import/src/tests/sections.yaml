# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
front:
  write_timeout: 50s
rooms:
#+  key_file: room.key
  tenant_in_key: false
  ttl: 2h
shards:
  static:
    - { name: s, address: "10.0.0.1:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }
# Joins the running HAProxy, so that no room moves: docs/migrate-haproxy.md.
haproxy:
  listen: "[::]:1025"
  name: roompin-2
  table: p/t
  key: room
  peers:
    - { name: one, address: "10.0.0.5:1024" }

# 4: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 5: carried over: timeout client 50s
#      front.write_timeout
# 8: carried over: bind *:80
#      listen
# 9: not needed: stick-table type string len 64 size 1k expire 10s store http_req_rate(10s)
#      this table holds no rooms; see the rules that use it
# 10: carried over: use_backend b if { path_beg / }
#      routes
# 13: carried over: peer one 10.0.0.5:1024
#      haproxy.peers, and cluster.peers: replicas share pins over their own protocol
# 14: carried over: peer roompin-2 10.0.0.22:1025
#      haproxy.listen, where HAProxy connects to this replica
# 15: carried over: table t type string len 128 size 1k expire 2h
#      haproxy.table, rooms.ttl
# 18: not needed: stick on urlp(room) table p/t
#      there is only one server to select
# 19: carried over: server s 10.0.0.1:80
#      shards.static
# 22: not needed: stick-table type string len 32 size 1k expire 30s
#      this table holds no rooms; see the rules that use it
# 25: not needed: mode tcp
#      this TCP section is not imported; see its bind and server lines
# 26: NOT carried over: server turn1 10.0.0.9:5349 check
#      this TCP section is not imported. Keep HAProxy for it, or give the service its own address. To share port 443 with TURN, set tls.turn or tls.passthrough.
# 29: not needed: mode tcp
#      no HTTP section inherits from this section
# 30: not needed: timeout client 4h
#      no HTTP section inherits from this section
# 33: NOT carried over: bind *:5060
#      this TCP section is not imported. Keep HAProxy for it, or give the service its own address. To share port 443 with TURN, set tls.turn or tls.passthrough.
# 34: NOT carried over: server sip1 10.0.0.8:5060
#      this TCP section is not imported. Keep HAProxy for it, or give the service its own address. To share port 443 with TURN, set tls.turn or tls.passthrough.
