# Adds a TURN server that relays only to bridges. Guide: docs/further-hosts.md#turn.
# 'roompin-proxy init' replaces this file.

x-secret: &secret ${TURN_CREDENTIALS:?set it to the output of 'openssl rand -hex 16'}
x-address: &address ${JVB_ADVERTISE_IPS:?set it to the public address of this host}

services:
  # Each shard advertises its own TURN server, so a meeting does not depend on the other host.
  prosody:
    environment:
      TURN_HOST: *address
      TURN_PORT: ${TURN_PORT:-3478}
      TURN_TRANSPORT: tcp
      TURN_CREDENTIALS: *secret

  roompin-turn:
    image: ${COTURN_IMAGE:-docker.io/coturn/coturn:4.17.0-r0}
    restart: ${RESTART_POLICY:-unless-stopped}
    depends_on: [jvb]
    networks: [meet.jitsi]
    ports: ["${TURN_PORT:-3478}:3478"]
    environment:
      TURN_CREDENTIALS: *secret
      OWN_ADDRESSES: *address
      OTHER_BRIDGES: ${ROOMPIN_BRIDGES:-}
    labels: { traefik.enable: "false" }
    read_only: true
    tmpfs: ["/tmp:mode=1777"]
    cap_drop: [ALL]
    # coturn's executable has this file capability, and does not start without it.
    cap_add: [NET_BIND_SERVICE]
    security_opt: ["no-new-privileges:true"]
    entrypoint:
      - /bin/sh
      - -euc
      - |
        IFS=', '
        trap exit TERM
        # The dot keeps a search domain from supplying another host while the bridge is stopped.
        find_bridge() { getent ahostsv4 jvb. | sed 's/ .*//; q'; }

        configure() {
          printf '%s\n' no-udp no-tls no-dtls no-cli no-tcp-relay no-multicast-peers \
            denied-peer-ip=0.0.0.0-255.255.255.255 denied-peer-ip=::-ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff \
            use-auth-secret "static-auth-secret=$$TURN_CREDENTIALS" realm=jitsi total-quota=10000 relay-threads=2 \
            log-file=stdout pidfile=/tmp/turnserver.pid userdb=/tmp/turndb

          # Packets for this host's public address go straight to the bridge's container, and not to the host.
          for address in $${bridge:+$$OWN_ADDRESSES}; do echo "external-ip=$$address/$$bridge"; done
          for address in $$OTHER_BRIDGES; do echo "allowed-peer-ip=$$address"; done
        }

        # coturn cannot change its rules, so it starts again when the bridge's container gets or loses its address.
        while :; do
          bridge=$$(find_bridge)
          configure >/tmp/turnserver.conf
          turnserver -c /tmp/turnserver.conf &

          # The container ends if coturn does.
          while [ "$$(find_bridge)" = "$$bridge" ]; do
            kill -0 $$!
            sleep 1
          done
          kill -KILL $$! && wait
        done
