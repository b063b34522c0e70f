# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
routes:
  - { path: ["/chat"], to: ["10.0.0.9:80"] }
  - { path: ["/.well-known/"], to: ["10.0.0.8:80"] }
rooms:
#+  key_file: room.key
shards:
  tls: { ca: "/certificates/one.pem", name: meet.example.org }
  static:
    - { name: alpha, address: "10.0.0.1:80" }
    - { name: beta, address: "10.0.0.2:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: carried over: bind *:80
#      listen
# 4: not needed: stick-table type string len 64 size 1k expire 10m
#      this table holds no rooms; see the rules that use it
# 5: not needed: http-request set-header X-Room %[url_param(room),lower]
#      this line computes the key of a room; Roompin takes the room and the tenant from the request
# 6: not needed: http-request set-header X-Group %[path,lower,field(2,/)]/
#      this line computes the key of a room; Roompin takes the room and the tenant from the request
# 7: not needed: http-request set-header X-StickToken %[req.hdr(X-Group)]%[req.hdr(X-Room)]
#      this line computes the key of a room; Roompin takes the room and the tenant from the request
# 8: carried over: use_backend chat if { path_beg /chat }
#      routes
# 9: carried over: use_backend certbot if { path_beg /.well-known/ }
#      routes
# 10: carried over: default_backend nodes
#      the destination of the requests that match no rule
# 13: not needed: balance roundrobin
#      a route uses its first reachable server
# 14: not needed: stick-table type string len 64 size 1k expire 30m
#      this table holds no rooms; see the rules that use it
# 15: carried over: server chat 10.0.0.9:80
#      routes[].to
# 18: carried over: server certbot 10.0.0.8:80
#      routes[].to
# 21: NOT carried over: balance hdr(X-StickToken)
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
#         Add to the section 'backend nodes':
#             stick on hdr(X-StickToken) table roompin_rooms
#      2. Reload HAProxy and wait 5 minutes. Clients in a call send their room every minute or two, which fills the table. If config.js disables websocketKeepAlive, wait until the running calls have ended.
#      3. Repeat the import with: --join roompin-1
#      4. Start Roompin, on free ports if it shares HAProxy's machine, and wait until `roompin-proxy ctl haproxy` reports that it is safe to switch.
#      5. Switch the traffic. On a shared machine, stop HAProxy, restore the ports and restart Roompin, which keeps its rooms in its snapshot. Keep the haproxy section while any HAProxy runs (docs/migrate-haproxy.md).
# 22: carried over: server alpha 10.0.0.1:80 ssl verify required ca-file "${CERTIFICATES}/one.pem" sni str(meet.example.org) check-sni meet.example.org
#      shards.static
# 23: carried over: server beta 10.0.0.2:80 ssl verify required ca-file "${CERTIFICATES}/one.pem" sni str(meet.example.org) check-sni meet.example.org
#      shards.static
