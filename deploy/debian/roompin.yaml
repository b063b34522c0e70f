# Roompin in front of shards that were installed from Jitsi's Debian packages.
# Guide: /usr/share/doc/roompin/install-debian.md. All fields: /usr/share/doc/roompin/examples/full.yaml.
#
# Validate this file:
#   roompin-proxy check --config /etc/roompin/roompin.yaml
# Apply changes without closing connections:
#   systemctl reload roompin-proxy

# Plain HTTP, for a load balancer that terminates TLS. To serve browsers directly, replace this line with the block
# below. The DNS name must already point to this machine.
listen: 0.0.0.0:8080

# listen: [":80", ":443"]
# front: { redirect_https: true, trusted_proxies: [] }
# tls:
#   listen: ":443"
#   acme: { domains: [meet.example.org] }

shards:
  static:
    # Add one line for each shard. Use port 443, because Jitsi's nginx only redirects on port 80.
    # - { name: shard-1, address: "10.0.0.11:443" }
    # - { name: shard-2, address: "10.0.0.12:443" }
  # Accepts any certificate, which is safe only on a trusted network. Otherwise, replace `verify` with `ca: FILE`.
  # Remove this line if the shards serve plain HTTP.
  tls: { verify: false, sni: meet.example.org, alpn: [http/1.1] }

# Checks that meetings can start. Replace meet.example.org with Jitsi's domain, here and above.
jitsi: { domain: meet.example.org }
