# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
routes:
  - { host: [school.example.org], to: "127.0.0.1:8081" }
rooms:
#+  key_file: room.key
  tenant_in_key: false
shards:
  static:
    - { name: office1, address: "10.0.2.1:80" }
    - { name: office2, address: "10.0.2.2:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 6: carried over: bind *:80
#      listen
# 7: PARTLY carried over: use_backend school_meet if { hdr(host) -i school.example.org }
#      routes
#      decide: this backend is another Jitsi, and two Jitsis must not share shards. A route must forward its requests to a second instance on 127.0.0.1:8081, which you must create:
#        repeat the import with: --instance school-meet --out /etc/roompin/school-meet.yaml
#        systemctl enable --now roompin-proxy@school-meet
# 8: carried over: default_backend office
#      the destination of the requests that match no rule
# 11: not needed: balance url_param room
#      a route uses its first reachable server
# 12: not needed: server school1 10.0.1.1:80
#      this line is imported with --instance school-meet
# 13: not needed: server school2 10.0.1.2:80
#      this line is imported with --instance school-meet
# 16: NOT carried over: balance url_param room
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
#         Add to the section 'backend office':
#             stick on url_param(room) table roompin_rooms
#      2. Reload HAProxy and wait 5 minutes. Clients in a call send their room every minute or two, which fills the table. If config.js disables websocketKeepAlive, wait until the running calls have ended.
#      3. Repeat the import with: --join roompin-1
#      4. Start Roompin, on free ports if it shares HAProxy's machine, and wait until `roompin-proxy ctl haproxy` reports that it is safe to switch.
#      5. Switch the traffic. On a shared machine, stop HAProxy, restore the ports and restart Roompin, which keeps its rooms in its snapshot. Keep the haproxy section while any HAProxy runs (docs/migrate-haproxy.md).
# 17: carried over: server office1 10.0.2.1:80
#      shards.static
# 18: carried over: server office2 10.0.2.2:80
#      shards.static
