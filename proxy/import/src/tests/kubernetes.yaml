# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
listen:
  - "0.0.0.0:80"
front:
  max_connections: 2000
  write_timeout: 50s
rooms:
#+  key_file: room.key
  tenant_in_key: false
  ttl: 1d
upstream:
  connect_attempts: 4
  connect_timeout: 5s
shards:
  dns:
    - { srv: _http._tcp.web.jitsi.svc.cluster.local }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }
admin:
  address: "127.0.0.1:9090"
log:
  access: requests
# Replicas that share pins, replacing HAProxy's peers. All need the same keys.
#+cluster:
#+  listen: ":7946"
#+  key_file: mesh.key
#+  peers:
#+    - "10.0.0.5:7946" # host of haproxy-0
#+    - "10.0.0.6:7946" # host of haproxy-1
# Joins the running HAProxy, so that no room moves: docs/migrate-haproxy.md.
haproxy:
  listen: "[::]:1024"
  name: roompin-1
  table: jitsi-meet
  key: room
  peers:
    - { name: haproxy-0, address: "10.0.0.5:1024" }
    - { name: haproxy-1, address: "10.0.0.6:1024" }

# 4: not needed: log stdout format raw local0 info
#      logs go to stderr; see log.format and log.access
# 5: not needed: stats socket ipv4@127.0.0.1:9999 level admin
#      no effect on traffic; `roompin-proxy ctl` and the admin port replace the socket
# 8: not needed: log global
#      logs go to stderr; see log.format and log.access
# 9: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 10: carried over: option httplog
#      log.access: requests, in Roompin's own format
# 11: carried over: retries 3
#      upstream.connect_attempts
# 12: carried over: maxconn 2000
#      front.max_connections: 2000 for all listeners; further connections are closed
# 13: carried over: timeout connect 5s
#      upstream.connect_timeout
# 14: carried over: timeout client 50s
#      front.write_timeout
# 15: not needed: timeout server 50s
#      upstream.response_timeout keeps its default, because this value is too short: it would abort BOSH requests, which are held for 60s
# 18: not needed: parse-resolv-conf
#      the name servers in /etc/resolv.conf are used by default
# 19: not needed: hold valid 10s
#      names are resolved again when their TTL expires; see shards.dns[].min_refresh and max_refresh
# 22: carried over: bind *:80
#      listen
# 23: not needed: option forwardfor
#      X-Forwarded-For is always set; incoming values are kept only from front.trusted_proxies
# 24: not needed: option http-keep-alive
#      connections to clients and shards are kept alive
# 25: carried over: default_backend jitsi-meet
#      the destination of the requests that match no rule
# 28: PARTLY carried over: bind *:9090
#      admin.address
#      decide: the admin port is on loopback, because other addresses require admin.token_file
# 29: NOT carried over: http-request use-service prometheus-exporter if { path /metrics }
#      scrape /metrics on the admin port instead; metrics.haproxy_names provides HAProxy's metric names
# 30: not needed: stats enable
#      see the line with stats uri
# 31: NOT carried over: stats uri /stats
#      this page no longer exists; the admin port has a status page, and `roompin-proxy ctl top` shows the same data
# 32: not needed: stats refresh 10s
#      this line applies only to HAProxy's statistics
# 35: carried over: peer "${HOSTNAME}" "${MY_POD_IP}:1024"
#      haproxy.peers, and cluster.peers: replicas share pins over their own protocol
# 36: carried over: peer "${OTHER_HOSTNAME}" "${OTHER_IP}:1024"
#      haproxy.peers, and cluster.peers: replicas share pins over their own protocol
# 39: not needed: balance roundrobin
#      new rooms are placed on ready shards by a hash of their name, up to 1.1 times the mean load
# 40: not needed: option forwardfor
#      X-Forwarded-For is always set; incoming values are kept only from front.trusted_proxies
# 41: not needed: http-reuse safe
#      connections to shards are shared between requests
# 42: not needed: http-request set-header Room %[urlp(room)]
#      this line computes the key of a room; Roompin takes the room and the tenant from the request
# 43: not needed: acl room_found urlp(room) -m found
#      an ACL has no effect by itself; see the rules that use it
# 44: carried over: stick-table type string len 128 size 2k expire 1d peers mypeers
#      haproxy.table, rooms.ttl
# 45: carried over: stick on hdr(Room) if room_found
#      rooms.parameter: every request with this parameter pins its room
# 46: carried over: server-template shard 0-5 _http._tcp.web.jitsi.svc.cluster.local:80 check resolvers kube-dns init-addr none
#      shards.dns[].srv, if the pods belong to StatefulSets; the SRV target of a Deployment's pod is only its address, so use shards.kubernetes with pod_label for those
