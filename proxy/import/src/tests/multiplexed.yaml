# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:443"
tls:
  listen: ["0.0.0.0:443"]
  certificates:
    - { directory: "/certificates" }
  turn: "10.0.0.9:5555"
rooms:
#+  key_file: room.key
shards:
  static:
    - { name: meet, address: "10.0.0.1:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: not needed: mode tcp
#      Roompin tells HTTP from TURN by ALPN and the first byte, and serves no other protocol
# 4: carried over: bind *:443 ssl crt "${CERTIFICATES}"
#      listen, tls
# 5: not needed: tcp-request inspect-delay 2s
#      Roompin tells HTTP from TURN by ALPN and the first byte, and serves no other protocol
# 6: not needed: tcp-request content accept if { req.len gt 0 }
#      Roompin tells HTTP from TURN by ALPN and the first byte, and serves no other protocol
# 7: carried over: use_backend meet if HTTP
#      the destination of HTTP requests
# 8: carried over: use_backend relay if { payload(0,1),hex -m beg 0 }
#      tls.turn
# 11: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 12: carried over: server meet 10.0.0.1:80
#      shards.static
# 15: not needed: mode tcp
#      Roompin terminates TLS on the shared port itself
# 16: carried over: server relay 10.0.0.9:5555 send-proxy-v2
#      tls.turn
