# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
#+unconverted_access_rules: true # closed by import
listen:
  - "0.0.0.0:80"
  - "0.0.0.0:81"
  - "0.0.0.0:82"
  - "[fd00::1]:82"
  - "0.0.0.0:83"
  - "10.0.0.8:84"
  - "10.0.0.9:84"
  - "0.0.0.0:85"
  - "0.0.0.0:86"
  - "[::]:443"
  - "[::]:8443"
  - "0.0.0.0:444"
  - "0.0.0.0:445"
  - "0.0.0.0:447"
tls:
  listen: ["[::]:443", "[::]:8443", "0.0.0.0:444", "0.0.0.0:445", "0.0.0.0:447"]
  certificates:
    - { chain: "/certificates/one.pem" }
    - { chain: "/certificates/two.pem" }
    - { directory: "/certificates/" }
  min_version: 1.3
  http2: true
front:
  accept_proxy: ["0.0.0.0:80", "0.0.0.0:81", "10.0.0.8:84", "0.0.0.0:85", "0.0.0.0:86", "0.0.0.0:444"]
rooms:
#+  key_file: room.key
shards:
  static:
    - { name: s, address: "10.0.0.1:80" }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: carried over: crt-base "${CERTIFICATES}"
#      the TLS settings of the listeners and servers
# 4: not needed: ssl-default-bind-options no-sslv3 no-tlsv10 no-tlsv11
#      the minimum version is TLS 1.2
# 5: NOT carried over: ssl-default-bind-ciphers X
#      Roompin uses TLS 1.2 and 1.3 with the cipher suites of rustls, which very old peers lack
# 8: PARTLY carried over: bind *:80-81 accept-proxy
#      listen, front.accept_proxy
#      decide: only front.trusted_proxies (default: private networks) may connect; add a public load balancer there
# 9: carried over: bind *:82
#      listen
# 10: carried over: bind fd00::1:82
#      listen
# 11: PARTLY carried over: bind *:83 accept-netscaler-cip 0x34
#      listen
#      decide: make the NetScaler send the PROXY protocol, and add the address to front.accept_proxy
# 12: carried over: bind 10.0.0.8:84 accept-proxy
#      listen, front.accept_proxy
# 13: carried over: bind 10.0.0.9:84
#      listen
# 14: carried over: bind 10.0.0.8:85 accept-proxy
#      listen, front.accept_proxy
# 15: PARTLY carried over: bind *:85 accept-proxy
#      listen, front.accept_proxy
#      decide: only front.trusted_proxies (default: private networks) may connect; add a public load balancer there
# 16: PARTLY carried over: bind *:86 accept-proxy
#      listen, front.accept_proxy
#      decide: only front.trusted_proxies (default: private networks) may connect; add a public load balancer there
# 17: PARTLY carried over: bind 127.0.0.1:86
#      listen
#      decide: 127.0.0.1:86 is served by the listener 0.0.0.0:86 of line 16, whose frontend or protocol differs; give it another port
# 18: PARTLY carried over: bind :443,:::8443 ssl crt one.pem crt "${CERTIFICATES}/two.pem" alpn h2,http/1.1 ssl-min-ver TLSv1.3 strict-sni
#      listen, tls
#      decide: strict-sni: clients without a known server name get the first certificate
#      decide: all TLS listeners share one list of certificates, and its first one is the default
# 19: PARTLY carried over: bind :::443 v6only ssl crt one.pem
#      listen, tls
#      decide: all TLS listeners share one list of certificates, and its first one is the default
#      decide: tls.min_version is 1.3 for all listeners
# 20: PARTLY carried over: bind *:444 ssl crt one.pem verify required ca-file /etc/ca.pem accept-proxy
#      listen, tls, front.accept_proxy
#      decide: verify: Roompin requests no client certificates, so every client can connect
#      decide: only front.trusted_proxies (default: private networks) may connect; add a public load balancer there
#      decide: not translated: ca-file /etc/ca.pem
#      decide: all TLS listeners share one list of certificates, and its first one is the default
#      decide: tls.min_version is 1.3 for all listeners
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 21: PARTLY carried over: bind *:445 ssl crt "${CERTIFICATES}/"
#      listen, tls
#      decide: all TLS listeners share one list of certificates, and its first one is the default
#      decide: tls.min_version is 1.3 for all listeners
# 22: NOT carried over: bind *:446 ssl crt-list /etc/list
#      /etc/list cannot be read here
#      Roompin needs a certificate for TLS.
#      This listener is missing from the result. Run the import on HAProxy's host as a user who can read the certificates.
# 23: PARTLY carried over: bind *:447 ssl crt one.pem crt "${CERTIFICATES}/"
#      listen, tls
#      decide: all TLS listeners share one list of certificates, and its first one is the default
#      decide: tls.min_version is 1.3 for all listeners
# 24: NOT carried over: tcp-request connection expect-proxy layer4 if { src 10.0.0.0/8 }
#      configure the PROXY protocol manually, with front.accept_proxy (the ports) and front.trusted_proxies (the load balancers)
# 25: carried over: default_backend b
#      the destination of the requests that match no rule
# 28: carried over: server s 10.0.0.1:80
#      shards.static
