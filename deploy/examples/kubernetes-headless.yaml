# Discovers shards through the SRV record of a headless Kubernetes Service. Each shard has one jitsi/web pod.
#
# The Service needs `clusterIP: None` and a named port:
#     ports: [{name: http, port: 80}]
# The pods need stable names, as in a StatefulSet, because a shard is named after its SRV target. For example,
# `web-0.web.jitsi.svc.cluster.local` is the shard `web-0`, regardless of its current address.
#
# The proxy pod's terminationGracePeriodSeconds must exceed shutdown.drain_delay plus shutdown.drain_window. With the
# default settings, use 40.

shards:
  dns:
    - srv: _http._tcp.web.jitsi.svc.cluster.local
      # Time for which a shard keeps its rooms after it disappears from DNS, for example while its pod is not ready.
      hold_down: 30s

# The default health checks mark a shard as down if its web server is unreachable or its Prosody has failed.

# Checks that meetings can start, and lets browsers rejoin on another shard without a reload.
jitsi: { domain: meet.example.org }

admin:
  # The kubelet requests /healthz and /readyz at the pod's IP address, so the admin port cannot be on loopback.
  address: "[::]:9090"
  # Token that the API requires. Mount it next to this file from a Secret with defaultMode 0400. For a
  # local test, create it with:
  #     (umask 077; head -c 32 /dev/urandom | base64 >token)
  token_file: token

log:
  format: json
