# Serves Jitsi and TURN over TLS on port 443, with one name and one certificate.
# See docs/debian-options.md#turn-on-port-443.
listen: [":80", ":443"]
front: { redirect_https: true, trusted_proxies: [] }
tls:
  listen: ":443"
  acme: { domains: [meet.example.org], email: admin@example.org }
  turn: 127.0.0.1:3479    # tcp-proxy-port in turnserver.conf
shards:
  static:
    - { name: shard-1, address: "10.0.0.11:443" }
    - { name: shard-2, address: "10.0.0.12:443" }
  tls: { verify: false, sni: meet.example.org, alpn: [http/1.1] }
jitsi: { domain: meet.example.org }
media:
  # Only coturn uses the router. Participants who can use UDP send their media directly to the bridges.
  listen: 127.0.0.1:10000
  # All relayed participants have the source address 127.0.0.1, so they share this limit.
  source_asking: 5000
  bridges:
    static:
      - { name: shard-1, address: "10.0.0.11:10000" }
      - { name: shard-2, address: "10.0.0.12:10000" }
