# Two shards with fixed addresses. `roompin-proxy init` writes such a file for your own shards.
# Validate this file with: roompin-proxy check --config two-shards.yaml
shards:
  static:
    - name: alpha
      address: 10.0.0.11:80
    - name: beta
      address: 10.0.0.12:80
# Checks that meetings can start, and lets browsers rejoin on another shard without a reload.
jitsi: { domain: meet.example.org }
# Lets a moved meeting keep its password, lobby and moderators: docs/moving-rooms.md#the-shard-module.
#shard_module: { key_file: module.key }
# Keeps the names of rooms secret. Set it before the first start: docs/security.md#keys.
#rooms: { key_file: room.key }
