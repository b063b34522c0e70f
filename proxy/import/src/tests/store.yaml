# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
  - "0.0.0.0:443"
tls:
  listen: ["0.0.0.0:443"]
  certificates:
    - { chain: "/certificates/one.pem", key: "/certificates/one.pem" }
    - { chain: "/certificates/two.pem" }
rooms:
#+  key_file: room.key
shards:
  static:
    - { name: s, address: "10.0.0.1:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 6: carried over: bind *:80
#      listen
# 7: carried over: bind *:443 ssl crt @sites/meet crt @sites/two.pem
#      listen, tls
# 8: carried over: default_backend b
#      the destination of the requests that match no rule
# 11: carried over: server s 10.0.0.1:80
#      shards.static
# 14: carried over: crt-base "${CERTIFICATES}"
#      tls.certificates, if a listener refers to it
# 15: carried over: key-base "${CERTIFICATES}"
#      tls.certificates, if a listener refers to it
# 16: carried over: load crt one.pem key one.pem alias meet
#      tls.certificates, if a listener refers to it
# 17: PARTLY carried over: load crt two.pem ocsp-update on
#      tls.certificates, if a listener refers to it
#      decide: not translated: ocsp-update on
