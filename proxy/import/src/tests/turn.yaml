# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
  - "0.0.0.0:443"
tls:
  listen: ["0.0.0.0:443"]
  certificates:
    - { directory: "/certificates" }
  passthrough:
    - { server_name: turn.example.org, address: "10.0.0.9:5349" }
    - { server_name: relay.example.org, address: "10.0.0.10:5349", send_proxy: v1 }
    - { server_name: relay2.example.org, address: "10.0.0.10:5349", send_proxy: v1 }
front:
  trusted_proxies: []
routes:
  - { path: ["/private"], allow: ["127.0.0.2/32"] }
rooms:
#+  key_file: room.key
upstream:
  connect_timeout: 2s
shards:
  static:
    - { name: meet, address: "10.0.0.1:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 4: carried over: timeout connect 2s
#      upstream.connect_timeout
# 7: not needed: mode tcp
#      Roompin terminates TLS on the shared port itself
# 8: carried over: bind *:443
#      listen, tls
# 9: not needed: option tcplog
#      this option has no effect on traffic
# 10: not needed: tcp-request inspect-delay 5s
#      the ClientHello must arrive within front.head_timeout
# 11: not needed: tcp-request content accept if { req.ssl_hello_type 1 }
#      Roompin always waits for the ClientHello
# 12: not needed: acl is_relay req_ssl_sni -i relay.example.org Relay2.example.org
#      an ACL has no effect by itself; see the rules that use it
# 13: carried over: use_backend turn if { req.ssl_sni -i turn.example.org }
#      tls.passthrough
# 14: carried over: use_backend relay if is_relay
#      tls.passthrough
# 15: carried over: default_backend to_https
#      tls: these connections are served as HTTPS
# 18: not needed: mode tcp
#      Roompin terminates TLS on the shared port itself
# 19: carried over: server turn 10.0.0.9:5349 check
#      tls.passthrough[].address
# 22: not needed: mode tcp
#      Roompin terminates TLS on the shared port itself
# 23: carried over: server relay 10.0.0.10:5349 send-proxy
#      tls.passthrough[].address
# 26: not needed: mode tcp
#      Roompin terminates TLS on the shared port itself
# 27: not needed: server https 127.0.0.1:8443 send-proxy-v2
#      Roompin terminates TLS on the shared port itself
# 30: carried over: bind *:80
#      listen
# 31: carried over: bind 127.0.0.1:8443 ssl crt "${CERTIFICATES}" accept-proxy
#      tls
# 32: carried over: http-request deny if { path_beg /private } !{ src 127.0.0.2 }
#      routes
# 33: carried over: default_backend meet
#      the destination of the requests that match no rule
# 36: carried over: server meet 10.0.0.1:80
#      shards.static
