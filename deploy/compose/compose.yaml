# Runs the proxy with Docker Compose. Guide: docs/docker-compose-shards.md.
name: roompin

services:
  proxy:
    # No image is published yet, so build it under this name.
    image: roompin
    pull_policy: never
    restart: unless-stopped
    # If `init` was given neither --acme nor --certificate, publish port 8080 instead, on a private address.
    ports: ["80:80", "443:443"]
    volumes:
      # `init` writes the configuration and the keys here, so the directory must belong to user 65532.
      - /etc/roompin:/etc/roompin:z
      # The pins and the certificates.
      - state:/var/lib/roompin
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Lets an unprivileged user listen on ports 80 and 443, inside the container only.
    sysctls: { net.ipv4.ip_unprivileged_port_start: 0 }
    # This must exceed the sum of `shutdown.drain_delay` and `shutdown.drain_window`, which is 25 seconds by default.
    stop_grace_period: 40s

volumes:
  state:
