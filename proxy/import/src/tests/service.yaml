# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
#+unconverted_access_rules: true # closed by import
listen:
  - "0.0.0.0:8080"
  - "0.0.0.0:80"
  - "0.0.0.0:81"
  - "0.0.0.0:82"
  - "0.0.0.0:83"
threads: 4
front:
  max_connections: 2000000
  response_headers: { X-Proxy-Region: local }
  write_timeout: 3m
routes:
  - { exact_path: ["/haproxy_health"], listen: ["0.0.0.0:8080"], readiness: true }
  - { exact_path: ["/spam-room", "/casino-night"], listen: ["0.0.0.0:80", "0.0.0.0:81", "0.0.0.0:82", "0.0.0.0:83"], redirect: "/", keep_path: false, status: 302 }
  - { listen: ["0.0.0.0:8080"], respond: 503 }
rooms:
#+  key_file: room.key
  ttl: 5m
  banned: [spam-room, casino-night]
tunnels:
  idle: 1h
upstream:
  connect_attempts: 4
  connect_timeout: 10s
  response_timeout: 3m
shards:
  tls: { verify: false }
  static:
    - { name: "1-alpha", address: "10.71.76.252:443", weight: 256, agent_port: 6060 }
    - { name: "2-beta", address: "10.71.77.252:443", weight: 256, agent_port: 6060, state: draining }
probes:
  agent:
    interval: 10s
    rise: 1
    fall: 1
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }
admin:
  address: "127.0.0.1:8405"
# Replicas that share pins, replacing HAProxy's peers. All need the same keys.
#+cluster:
#+  listen: ":7946"
#+  key_file: mesh.key
#+  peers:
#+    - "10.71.1.10:7946" # host of haproxy-a
#+    - "10.71.2.10:7946" # host of haproxy-b
# Joins the running HAProxy, so that no room moves: docs/migrate-haproxy.md.
haproxy:
  listen: "[::]:1024"
  name: roompin-1
  table: nodes
  key: tenant/room
  server_key: addr
  peers:
    - { name: haproxy-a, address: "10.71.1.10:1024" }
    - { name: haproxy-b, address: "10.71.2.10:1024" }
  servers:
    - { server: "11", shard: "1-alpha" }
    - { server: "12", shard: "2-beta" }

# 4: carried over: nbthread 4
#      threads
# 5: carried over: maxconn 2000000
#      front.max_connections: 2000000 for all listeners; further connections are closed
# 6: not needed: stats socket /var/run/haproxy.sock mode 660 level admin expose-fd listeners
#      no effect on traffic; `roompin-proxy ctl` and the admin port replace the socket
# 7: not needed: log 127.0.0.1 local0
#      logs go to stderr; see log.format and log.access
# 10: not needed: mode http
#      Roompin always proxies HTTP and WebSocket
# 11: not needed: log global
#      logs go to stderr; see log.format and log.access
# 12: not needed: option http-server-close
#      connections to clients and shards are kept alive
# 13: NOT carried over: option redispatch
#      one failed connection never moves a pinned room; it moves only when its shard is down
# 14: not needed: option forwardfor
#      X-Forwarded-For is always set; incoming values are kept only from front.trusted_proxies
# 15: not needed: option dontlognull
#      this option has no effect on traffic
# 16: carried over: retries 3
#      upstream.connect_attempts
# 17: carried over: timeout connect 10s
#      upstream.connect_timeout
# 18: carried over: timeout client 3m
#      front.write_timeout
# 19: carried over: timeout server 3m
#      upstream.response_timeout
# 20: not needed: timeout client-fin 50s
#      half-closed tunnels end after 30s
# 21: carried over: timeout tunnel 1h
#      tunnels.idle
# 24: carried over: peer haproxy-a 10.71.1.10:1024
#      haproxy.peers, and cluster.peers: replicas share pins over their own protocol
# 25: carried over: peer haproxy-b 10.71.2.10:1024
#      haproxy.peers, and cluster.peers: replicas share pins over their own protocol
# 28: carried over: bind *:8080
#      listen
# 29: carried over: monitor-uri /haproxy_health
#      routes[].readiness: 200 while the proxy is ready, and otherwise 503; a query is ignored
# 30: not needed: stats enable
#      see the line with stats uri
# 31: NOT carried over: stats uri /haproxy_stats
#      this page no longer exists; the admin port has a status page, and `roompin-proxy ctl top` shows the same data
# 32: not needed: stats auth admin:admin
#      this line applies only to HAProxy's statistics
# 35: PARTLY carried over: bind *:8405
#      admin.address
#      decide: the admin port is on loopback, because other addresses require admin.token_file
# 36: NOT carried over: http-request use-service prometheus-exporter if { path /metrics }
#      scrape /metrics on the admin port instead; metrics.haproxy_names provides HAProxy's metric names
# 39: carried over: bind *:80-83
#      listen
# 40: not needed: acl url_room url_param(room) -m found
#      an ACL has no effect by itself; see the rules that use it
# 41: not needed: acl bad_agent hdr_sub(User-Agent) -i wordpress
#      an ACL has no effect by itself; see the rules that use it
# 42: NOT carried over: http-request deny if bad_agent
#      routes match only the host, the path, the listener and the client's network, and cannot express hdr_sub(User-Agent) -i wordpress
#      The result handles requests as if this rule did not exist.
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 43: NOT carried over: http-request deny deny_status 429 if { hdr(referer),map_str(/etc/haproxy/maps/bans.map) -m found }
#      routes match only the host, the path, the listener and the client's network, and cannot express hdr(referer),map_str(/etc/haproxy/maps/bans.map) -m found
#      The result handles requests as if this rule did not exist.
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 44: not needed: http-request set-header X-Room %[url_param(room),lower] if url_room
#      this line computes the key of a room; Roompin takes the room and the tenant from the request
# 45: not needed: acl has_tenant path_reg -i ^/[^/]+/(http-bind|xmpp-websocket|conference-request/v1|config\.js|_unlock)$
#      an ACL has no effect by itself; see the rules that use it
# 46: not needed: http-request set-header X-Group %[path,lower,field(2,/)]/ if has_tenant
#      this line computes the key of a room; Roompin takes the room and the tenant from the request
# 47: not needed: http-request set-header X-StickToken %[req.hdr(X-Group)]%[req.hdr(X-Room)]
#      this line computes the key of a room; Roompin takes the room and the tenant from the request
# 48: not needed: http-request set-header X-StickToken %[req.hdr(X-StickToken),regsub(%25,%,g)]
#      this line computes the key of a room; Roompin takes the room and the tenant from the request
# 49: NOT carried over: http-request set-header X-StickTokenFlag 1 if url_room
#      routes match only the host, the path, the listener and the client's network, and cannot express url_param(room) -m found
# 50: NOT carried over: http-request set-header X-Forwarded-Proto https
#      Roompin derives this header from the connection, or keeps the value from one of front.trusted_proxies
# 51: not needed: acl bad_room_page path /spam-room /casino-night
#      an ACL has no effect by itself; see the rules that use it
# 52: not needed: acl bad_room_param urlp(room) spam-room casino-night
#      an ACL has no effect by itself; see the rules that use it
# 53: PARTLY carried over: http-request deny if bad_room_param
#      rooms.banned or rooms.banned_file
#      decide: a banned room always gets 403, on every listener, in every spelling, and also for its page
# 54: carried over: http-request redirect location / if bad_room_page
#      routes
# 55: not needed: http-request set-var(req.ban_room) hdr(X-Room),lower,map(/etc/haproxy/maps/ban-rooms.map)
#      see the rule that tests this variable
# 56: not needed: acl banned_room var(req.ban_room) -m str ban
#      an ACL has no effect by itself; see the rules that use it
# 57: NOT carried over: http-request redirect location / if banned_room !url_room
#      add the names in /etc/haproxy/maps/ban-rooms.map to rooms.banned_file manually, as they are
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 58: NOT carried over: http-request deny if banned_room url_room
#      add the names in /etc/haproxy/maps/ban-rooms.map to rooms.banned_file manually, as they are
#      MAY RESTRICT ACCESS: the result does not start until you have decided on this line
# 59: NOT carried over: http-request set-var(req.pin) req.hdr(X-Group),lower,map(/etc/haproxy/maps/tenants.map)
#      backend selection by map (tenants or releases): /etc/haproxy/maps/tenants.map cannot be read here, so new rooms go to shards of any backend; provide it, or set rooms.prefer manually
# 60: NOT carried over: http-request set-map(/etc/haproxy/maps/seen.map) %[src] 1 if bad_agent
#      Roompin has no equivalent of this rule: move it to the server's own configuration
# 61: carried over: http-response set-header X-Proxy-Region local
#      front.response_headers, which also applies to the proxy's own responses
# 62: NOT carried over: use_backend %[var(req.pin)] if { var(req.pin) -m found }
#      backend selection by map (tenants or releases): /etc/haproxy/maps/tenants.map cannot be read here, so new rooms go to shards of any backend; provide it, or set rooms.prefer manually
# 63: NOT carried over: use_backend release-1 if { hdr(X-Release) 1 }
#      routes match only the host, the path, the listener and the client's network, and cannot express hdr(X-Release) 1
#      Add a route for 'release-1' manually, or use rooms.prefer for its shards.
# 64: carried over: default_backend nodes
#      the destination of the requests that match no rule
# 67: carried over: stick-table type string len 200 size 200k peers mypeers expire 5m srvkey addr
#      haproxy.table, rooms.ttl, haproxy.server_key
# 68: carried over: stick match hdr(X-StickToken) table nodes if { hdr(X-Room) -m found }
#      rooms.parameter: every request with this parameter pins its room
# 69: carried over: stick store-request hdr(X-StickToken) table nodes if { hdr(X-StickTokenFlag) -m found }
#      rooms.parameter: every request with this parameter pins its room
# 70: not needed: balance hdr(X-StickToken)
#      new rooms are placed on ready shards by a hash of their name, up to 1.1 times the mean load
# 71: not needed: hash-type consistent sdbm avalanche
#      new rooms are placed on ready shards by a hash of their name, up to 1.1 times the mean load
# 72: not needed: hash-balance-factor 150
#      new rooms are placed on ready shards by a hash of their name, up to 1.1 times the mean load
# 73: carried over: server 1-alpha 10.71.76.252:443 id 11 ssl verify none no-check agent-check agent-port 6060 agent-inter 10s weight 256
#      shards.static
# 74: PARTLY carried over: server 2-beta 10.71.77.252:443 id 12 backup ssl verify none no-check agent-check agent-port 6060 agent-inter 10s weight 256
#      shards.static
#      decide: backup: Roompin has no backup shards, so this one is draining and only keeps its rooms; set it to ready manually if the other shards fail
# 77: not needed: stick match hdr(X-StickToken) table nodes if { hdr(X-Room) -m found }
#      there is only one server to select
# 78: carried over: server 1-alpha 10.71.76.252:443 id 11 ssl verify none no-check agent-check agent-port 6060 agent-inter 10s weight 256
#      shards.static
