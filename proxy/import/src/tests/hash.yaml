# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
rooms:
#+  key_file: room.key
  tenant_in_key: false
shards:
  static:
    - { name: one, address: "10.0.0.11:80" }
  dns:
    - { host: localhost, shard: two, port: 8000 }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 6: carried over: bind *:80
#      listen
# 7: carried over: default_backend shards
#      the destination of the requests that match no rule
# 10: NOT carried over: balance url_param room
#      HAProxy places rooms by a hash and does not record them. Roompin's hash differs, so switching now would split running conferences. Switch when there are none, or follow these steps:
#      1. Append to HAProxy's configuration (if Roompin or a second HAProxy runs on another machine, list each as a peer with its address):
#             global
#               localpeer haproxy
#             peers roompin
#               peer haproxy 127.0.0.1:1024
#               peer roompin-1 127.0.0.1:1025
#             backend roompin_rooms
#               mode http
#               stick-table type string len 256 size 200k expire 1d peers roompin
#         Add to the section 'backend shards':
#             stick on url_param(room) table roompin_rooms
#      2. Reload HAProxy and wait 5 minutes. Clients in a call send their room every minute or two, which fills the table. If config.js disables websocketKeepAlive, wait until the running calls have ended.
#      3. Repeat the import with: --join roompin-1
#      4. Start Roompin, on free ports if it shares HAProxy's machine, and wait until `roompin-proxy ctl haproxy` reports that it is safe to switch.
#      5. Switch the traffic. On a shared machine, stop HAProxy, restore the ports and restart Roompin, which keeps its rooms in its snapshot. Keep the haproxy section while any HAProxy runs (docs/migrate-haproxy.md).
# 11: not needed: hash-type consistent
#      new rooms are placed on ready shards by a hash of their name, up to 1.1 times the mean load
# 12: carried over: server one 10.0.0.11:80 check
#      shards.static
# 13: carried over: server two localhost:8000 check
#      shards.dns, all addresses of the name as one shard
