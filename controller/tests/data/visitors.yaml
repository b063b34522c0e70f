# Visitor nodes and machines outside the cluster, with the longest name that a Jitsi can have.
apiVersion: apps.jit.si/v1alpha1
kind: Jitsi
metadata: {name: a-name-that-is-as-long-as-it-may-be-4040, namespace: video}
spec:
  domain: meet.example.org
  shards: 2
  metrics: true
  existingSecret: passwords
  accounts: {secretName: users, guests: true}
  turn: {host: turn.example.org, secret: {name: turn, key: secret}}
  visitors: {nodes: 2, after: 20, perNode: 500, resources: {requests: {cpu: "1"}}}
  outside:
    from: [10.20.0.0/16, 192.0.2.7, "fd00::1/64"]
    service:
      annotations: {example.org/scheme: internal}
      loadBalancerClass: example.org/nlb
      allocateLoadBalancerNodePorts: false
