# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
  - "0.0.0.0:81"
routes:
  - { exact_path: ["/healthz"], listen: ["0.0.0.0:80"], readiness: true }
  - { listen: ["0.0.0.0:80"], to: ["10.0.0.1:80"] }
rooms:
#+  key_file: room.key
shards:
  dns:
    - { srv: _http._tcp.web.example.org }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }
admin:
  address: "127.0.0.1:9100"

# 3: carried over: bind *:80
#      listen
# 4: carried over: monitor-uri /healthz
#      routes[].readiness: 200 while the proxy is ready, and otherwise 503; a query is ignored
# 5: carried over: use_backend b if { path_beg / }
#      routes
# 8: carried over: bind *:81
#      listen
# 9: NOT carried over: stats uri /stats
#      this page no longer exists; the admin port has a status page, and `roompin-proxy ctl top` shows the same data
# 10: PARTLY carried over: server-template shard 0-5 _http._tcp.web.example.org:80
#      shards.dns[].srv; each shard is named after its SRV target, and there may be any number
#      decide: without balance or stick, HAProxy does not select the server by the room, and Roompin does, so clients may change servers: switch when no conference is running
# 13: carried over: server s 10.0.0.1:80
#      routes[].to
# 16: PARTLY carried over: bind *:9100
#      admin.address
#      decide: the admin port is on loopback, because other addresses require admin.token_file
# 17: NOT carried over: stats enable
#      this page no longer exists; the admin port has a status page, and `roompin-proxy ctl top` shows the same data
