# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
rooms:
#+  key_file: room.key
  tenant_in_key: false
  ttl: 1h
shards:
  static:
    - { name: "10-0-0-7", address: "10.0.0.7:80", weight: 5, agent_port: 6060 }
    - { name: down, address: "10.0.0.8:80", weight: 7, agent_port: 6060, state: down }
    - { name: backup, address: "10.0.0.4:80", weight: 7 }
  dns:
    - { host: web-a.example.org, shard: Alpha.One, port: 80, weight: 7, agent_port: 6060, servers: ["10.0.0.53:53"], hold_down: 10s }
    - { host: web-b.example.org, shard: late, port: 80, weight: 0, agent_port: 6060, servers: ["10.0.0.53:53"], hold_down: 10s }
    - { host: web-c.example.org, shard: gone, port: 80, weight: 0, agent_port: 6060, servers: ["10.0.0.53:53"], hold_down: 10s }
probes:
  http:
    path: "/about/health"
    expect: ["200"]
    interval: 5s
    rise: 1
    fall: 4
  agent:
    interval: 3s
    rise: 1
    fall: 1
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }
# Joins the running HAProxy, so that no room moves: docs/migrate-haproxy.md.
#haproxy:
#  listen: "[::]:1024"
#  name: roompin-1
#  table: b
#  key: room
#  peers:
#    - { name: one, address: "10.0.0.5:1024" }
#  servers:
#    - { server: "10.0.0.7", shard: "10-0-0-7" }

# 3: carried over: nameserver one 10.0.0.53:53
#      shards.dns[].servers
# 4: carried over: hold obsolete 10s
#      shards.dns[].hold_down
# 7: carried over: default-server weight 7
#      the options of the servers that follow
# 10: carried over: peer one 10.0.0.5:1024
#      haproxy.peers, and cluster.peers: replicas share pins over their own protocol
# 13: carried over: default-server inter 5s fall 4 rise 1 agent-check agent-port 6060 agent-inter 3s
#      the options of the servers that follow
# 14: carried over: option httpchk GET /about/health
#      probes.http
# 15: carried over: http-check expect status 200
#      probes.http
# 16: carried over: stick-table type string len 128 size 1k expire 1h peers mypeers
#      haproxy.table, rooms.ttl
# 17: carried over: stick on urlp(room)
#      rooms.parameter: every request with this parameter pins its room
# 18: carried over: server Alpha.One web-a.example.org:80 check resolvers dns init-addr none
#      shards.dns, all addresses of the name as one shard
# 19: PARTLY carried over: server late web-b.example.org:80 weight 5 backup
#      shards.dns, all addresses of the name as one shard
#      decide: backup: Roompin has no backup shards, so this one has weight 0 and only keeps its rooms; raise its weight manually if the other shards fail
# 20: PARTLY carried over: server gone web-c.example.org:80 disabled
#      shards.dns, all addresses of the name as one shard
#      decide: disabled: shards.dns has no states, so the weight is 0: it gets no new rooms, but is not down
# 21: carried over: server 10.0.0.7 10.0.0.7:80 weight 5
#      shards.static
# 22: carried over: server down 10.0.0.8:80 disabled
#      shards.static
# 23: carried over: server backup 10.0.0.4:80 no-agent-check
#      shards.static
