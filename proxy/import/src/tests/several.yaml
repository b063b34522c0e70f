# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
rooms:
#+  key_file: room.key
upstream:
  connect_attempts: 4
shards:
  static:
    - { name: web, address: "10.0.0.1:80", weight: 7, agent_port: 6060 }
    - { name: b, address: "10.0.0.4:80", weight: 8 }
    - { name: other, address: "10.0.0.3:80", weight: 7, agent_port: 6060 }
    - { name: c, address: "10.0.0.5:80", weight: 1 }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 3: carried over: default-server agent-check agent-port 6060 weight 7
#      the options of the servers that follow
# 6: PARTLY carried over: server web 10.0.0.1:80
#      shards.static
#      decide: without balance or stick, HAProxy does not select the server by the room, and Roompin does, so clients may change servers: switch when no conference is running
# 7: carried over: server b 10.0.0.4:80 no-agent-check weight 8
#      shards.static
# 10: NOT carried over: server web 10.0.0.2:80
#      a server with another address has the same name: add this one to shards manually, under a unique name
# 11: carried over: server other 10.0.0.3:80
#      shards.static
# 14: carried over: retries 3
#      upstream.connect_attempts
# 17: PARTLY carried over: server web 10.0.0.1:80 check
#      shards.static
#      decide: the shard has the state, weight and agent port of the first server with this address
#      decide: without balance or stick, HAProxy does not select the server by the room, and Roompin does, so clients may change servers: switch when no conference is running
# 18: carried over: server c 10.0.0.5:80
#      shards.static
