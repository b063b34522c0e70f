# The controller and a Jitsi with two shards. Add --set jitsi.domain=DOMAIN. Guide: docs/install-kubernetes.md.
# The controller turns on the meeting check, the silent rejoin and the shard module by itself.
jitsi:
  enabled: true
  name: meet
  # With a second shard, a meeting survives the loss of the first.
  shardCount: 2
  # All other fields of the Jitsi, such as its login, belong here. See docs/reference/jitsi.md.
  spec:
    # The release of Jitsi Meet. Follow its security updates yourself, or with a tool that reads the next line.
    image:
      # renovate: datasource=docker depName=ghcr.io/jitsi/web versioning=loose
      tag: stable-11509-1
    # Media arrives on one UDP port of a load balancer. docs/media.md lists the alternatives.
    jvb: {exposure: router}
    # The certificate is in the Secret DOMAIN-tls.
    ingress: {enabled: true, tls: true}
