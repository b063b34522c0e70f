# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
  - "0.0.0.0:443"
tls:
  listen: ["0.0.0.0:443"]
  certificates:
    - { directory: "/certificates" }
  min_version: 1.2
  http2: true
front:
  error_page: "/files/maintenance.http"
  freebind: true
  response_headers: { Server: "", Strict-Transport-Security: "max-age=63072000; preload" }
  trusted_proxies: []
  write_timeout: 2m
routes:
  - { exact_path: ["/healthz"], readiness: true }
  - { host: [www.example.org], exact_path: ["/room-size"], listen: ["0.0.0.0:443"], allow: ["10.0.0.0/8", "127.0.0.2/32"], redirect: "https://meet.example.org", status: 301 }
  - { host: [pad.example.org], exact_path: ["/room-size"], listen: ["0.0.0.0:443"], allow: ["10.0.0.0/8", "127.0.0.2/32"], to: ["localhost:9001", "10.0.0.6:9001"] }
  - { exact_path: ["/room-size"], listen: ["0.0.0.0:443"], allow: ["10.0.0.0/8", "127.0.0.2/32"] }
  - { exact_path: ["/room-size"], listen: ["0.0.0.0:80"], allow: ["10.0.0.0/8", "127.0.0.2/32"], redirect: https, status: 302 }
  - { path: ["/debug/"], respond: 404 }
  - { exact_path: ["/robots.txt"], respond: 200, body: "User-agent: * # {all}", content_type: text/plain }
  - { path: ["/.well-known/acme-challenge/"], to: ["127.0.0.1:8888"] }
  - { host: [www.example.org], path: ["/oidc/"], listen: ["0.0.0.0:443"], redirect: "https://meet.example.org", status: 301 }
  - { host: [pad.example.org], path: ["/oidc/"], listen: ["0.0.0.0:443"], to: ["localhost:9001", "10.0.0.6:9001"] }
  - { path: ["/oidc/"], listen: ["0.0.0.0:443"], to: ["10.0.0.7:443"], tls: { verify: false, sni: id.example.org }, send_proxy: v1 }
  - { host: [www.example.org], listen: ["0.0.0.0:443"], redirect: "https://meet.example.org", status: 301 }
  - { host: [pad.example.org], listen: ["0.0.0.0:443"], to: ["localhost:9001", "10.0.0.6:9001"] }
  - { listen: ["0.0.0.0:80"], redirect: https, status: 302 }
rooms:
#+  key_file: room.key
  tenant_in_key: false
  ttl: 10m
upstream:
  connect_timeout: 5s
  queue_timeout: 30s
  response_timeout: 2m
shards:
  tls: { verify: false, sni: meet.example.org, alpn: [http/1.1] }
  send_proxy: v2
  static:
    - { name: one, address: "10.0.0.11:443" }
    - { name: two, address: "10.0.0.12:443" }
probes:
  tcp:
    interval: 5s
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }
log:
  access: requests
# Joins the running HAProxy, so that no room moves: docs/migrate-haproxy.md.
#haproxy:
#  listen: "[::]:1024"
#  name: roompin-1
#  table: shards
#  key: room
#  peers:
#    - { name: haproxy, address: "127.0.0.1:1024" }

# 3: not needed: log /dev/log local0
#      logs go to stderr; see log.format and log.access
# 4: not needed: chroot /var/lib/haproxy
#      systemd or Kubernetes manages the process
# 5: not needed: user haproxy
#      systemd or Kubernetes manages the process
# 6: not needed: daemon
#      systemd or Kubernetes manages the process
# 7: carried over: ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
#      tls.min_version
# 10: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 11: carried over: option httplog
#      log.access: requests, in Roompin's own format
# 12: carried over: timeout connect 5s
#      upstream.connect_timeout
# 13: carried over: timeout client 2m
#      front.write_timeout
# 14: carried over: timeout server 2m
#      upstream.response_timeout
# 15: carried over: timeout queue 30s
#      upstream.queue_timeout
# 16: not needed: errorfile 400 "${FILES}/stock-400.http"
#      this is HAProxy's stock page, and Roompin has its own
# 17: carried over: errorfile 503 "${FILES}/maintenance.http"
#      front.error_page, whose body is sent with the proxy's own 502, 503 and 504
# 20: carried over: bind *:80 transparent
#      listen, front.freebind
# 21: carried over: bind *:443 ssl crt "${CERTIFICATES}" alpn h2,http/1.1
#      listen, tls
# 22: not needed: acl acme path_beg /.well-known/acme-challenge/
#      an ACL has no effect by itself; see the rules that use it
# 23: not needed: acl pad hdr(host) -i pad.example.org
#      an ACL has no effect by itself; see the rules that use it
# 24: carried over: use_backend certbot if acme
#      routes
# 25: carried over: use_backend pad if pad
#      routes
# 26: carried over: use_backend oidc if { path_beg /oidc/ } !pad
#      routes
# 27: carried over: redirect scheme https if !{ ssl_fc } !acme
#      routes
# 28: carried over: redirect prefix https://meet.example.org code 301 if { hdr(host) -i www.example.org } !acme
#      routes
# 29: carried over: http-request deny if { path /room-size } !{ src 127.0.0.2 10.0.0.0/8 }
#      routes
# 30: carried over: http-request deny deny_status 404 if { path_beg /debug/ }
#      routes
# 31: carried over: http-request return status 200 content-type text/plain string "User-agent: * # {all}" if { path /robots.txt }
#      routes
# 32: carried over: http-request set-header X-Forwarded-Proto https if { ssl_fc }
#      front.trusted_proxies: Roompin sets this header itself, and trusts no client's value
# 33: carried over: http-after-response set-header Strict-Transport-Security "max-age=63072000; preload"
#      front.response_headers, which also applies to the proxy's own responses
# 34: carried over: http-response del-header Server
#      front.response_headers, which also applies to the proxy's own responses
# 35: carried over: monitor-uri /healthz
#      routes[].readiness: 200 while the proxy is ready, and otherwise 503; a query is ignored
# 36: carried over: default_backend shards
#      the destination of the requests that match no rule
# 39: carried over: server certbot 127.0.0.1:8888
#      routes[].to
# 42: carried over: server pad localhost:9001 check
#      routes[].to
# 43: carried over: server spare 10.0.0.6:9001 check backup
#      routes[].to
# 46: carried over: server oidc 10.0.0.7:443 ssl verify none sni str(id.example.org) send-proxy
#      routes[].to
# 49: carried over: peer haproxy 127.0.0.1:1024
#      haproxy.peers, and cluster.peers: replicas share pins over their own protocol
# 52: not needed: balance url_param room
#      new rooms are placed on ready shards by a hash of their name, up to 1.1 times the mean load
# 53: carried over: stick-table type string len 128 size 10k expire 10m peers local
#      haproxy.table, rooms.ttl
# 54: carried over: stick on urlp(room)
#      rooms.parameter: every request with this parameter pins its room
# 55: carried over: default-server ssl verify none sni str(meet.example.org) alpn http/1.1 send-proxy-v2 check inter 5s
#      the options of the servers that follow
# 56: carried over: server one 10.0.0.11:443
#      shards.static
# 57: carried over: server two 10.0.0.12:443
#      shards.static
