# Admits bridges and recorders on other hosts to Prosody. Guide: docs/further-hosts.md.
# 'roompin-proxy init' replaces this file.

services:
  # Docker cannot publish a port on a VPN's address before that exists. This service therefore listens on all addresses,
  # and resets every connection that is not from a listed host.
  roompin-xmpp:
    image: ${ROOMPIN_IMAGE:-roompin}
    pull_policy: never
    command: link --address 0.0.0.0 --target prosody ${ROOMPIN_XMPP_CLIENTS:?list the hosts, such as 10.0.0.21:5222}
    restart: ${RESTART_POLICY:-unless-stopped}
    networks: [meet.jitsi]
    ports: ["0.0.0.0:${XMPP_PORT:-5222}:${XMPP_PORT:-5222}"]
    labels: { traefik.enable: "false" }
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
