# Generated from haproxy.cfg by `roompin-proxy import`. docs/reference/configuration.md explains each field.
rooms:
#+  key_file: room.key
shards:
  static:
    - { name: x, address: "127.0.0.1:80", weight: 1 }
    - { name: z, address: "10.0.0.1:80", weight: 256 }
  dns:
    - { host: nowhere, shard: "y", port: 80, weight: 1 }
# The meeting check and the silent rejoin are off: set jitsi.domain.
# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.
#shard_module: { key_file: /etc/roompin/module.key }

# 1: NOT carried over: stray
#      this line precedes the first section
# 3: NOT carried over: maxconn many
#      invalid number of connections
# 4: NOT carried over: magic on
#      a global setting specific to HAProxy
# 5: NOT carried over: frobnicate
#      a global setting specific to HAProxy
# 7: NOT carried over: sparkle 5
#      Roompin has no equivalent of this keyword
# 8: PARTLY carried over: server x
#      shards.static
#      decide: HAProxy connects to the port that the client used, and Roompin always to 80
#      decide: without balance or stick, HAProxy does not select the server by the room, and Roompin does, so clients may change servers: switch when no conference is running
# 9: PARTLY carried over: server y nowhere
#      shards.dns, all addresses of the name as one shard
#      decide: HAProxy connects to the port that the client used, and Roompin always to 80
# 10: PARTLY carried over: server z 10.0.0.1:80 weight 900 teapot
#      shards.static
#      decide: the value is outside the range of weight, so the nearest valid value is used
#      decide: not translated: teapot
# 12: not needed: mailer a 10.0.0.1:25
#      this section has no effect by itself; see the lines that refer to it
