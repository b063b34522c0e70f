# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:443"
tls:
  listen: ["0.0.0.0:443"]
  certificates:
    - { chain: "/certificates/one.pem" }
    - { chain: "/certificates/two.pem", names: [wiki.example.org, "*.wiki.example.org"] }
front:
  deny: ["192.0.2.0/24"]
  deny_file: "/files/networks.list"
  trusted_proxies: []
routes:
  - { host: [meet.example.org] }
  - { host: [wiki.example.org], allow: ["127.0.0.2/32"], to: ["10.0.0.5:80"] }
  - { respond: 503 }
rooms:
#+  key_file: room.key
  banned_file: "/files/rooms.list"
shards:
  static:
    - { name: web-10-0-1-1, address: "10.0.1.1:8000" }
    - { name: web-10-0-1-2, address: "10.0.1.2:8000" }
jitsi:
  domain: meet.example.org
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: carried over: crt-base "${CERTIFICATES}"
#      the TLS settings of the listeners and servers
# 6: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 9: carried over: bind *:443 ssl crt-list "${FILES}/certificates.list"
#      listen, tls
# 10: carried over: http-request deny if { src -f "${FILES}/networks.list" } || { src 192.0.2.0/24 }
#      front.deny or front.deny_file
# 11: PARTLY carried over: http-request deny if { urlp(room) -f "${FILES}/rooms.list" }
#      rooms.banned or rooms.banned_file
#      decide: a banned room always gets 403, on every listener, in every spelling, and also for its page
# 12: carried over: use_backend "%[req.hdr(host),lower,map(${FILES}/hosts.map)]"
#      routes, as /files/hosts.map currently specifies
# 15: carried over: http-request deny unless { src 127.0.0.2 }
#      routes
# 16: carried over: server wiki 10.0.0.5:80
#      routes[].to
# 19: PARTLY carried over: server-template web 4 localhost:8000 check
#      shards.static
#      decide: each address that localhost has now became a shard, and later DNS changes are not followed; to follow them, publish SRV records and use shards.dns[].srv
#      decide: without balance or stick, HAProxy does not select the server by the room, and Roompin does, so clients may change servers: switch when no conference is running
