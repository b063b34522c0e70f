# Makes a docker-jitsi-meet host a shard. Guide: docs/docker-compose-shards.md.
#
# This file overrides Jitsi's docker-compose.yml, and needs Compose 2.24.4 or later. Paths are relative to the directory
# of that file, in which ./roompin is a copy of Roompin's `deploy` directory. Lists from .env are extended, not replaced.

services:
  web:
    # A participant who bypasses the proxy can end up alone in a second copy of the room, so only this port is published.
    ports: !override
      # In images before stable-11146, the container's port is 80.
      - "${ROOMPIN_SHARD_IP:?set it in .env to the private address of this host}:${ROOMPIN_SHARD_PORT:-8000}:\
        ${ROOMPIN_CONTAINER_PORT:-8000}"
    environment:
      PUBLIC_URL: ${PUBLIC_URL:?set it in .env to the URL of the proxy}
      # The proxy terminates TLS.
      DISABLE_HTTPS: "1"
      ENABLE_HTTP_REDIRECT: "0"
      ENABLE_LETSENCRYPT: "0"
      # A client that knows the name of its shard reloads as soon as it sees another.
      DEPLOYMENTINFO_SHARD: ""
      # Jitsi starts config.js with this value, and nginx replaces the directive with the script.
      WEB_CONFIG_PREFIX: '<!--# include virtual="/static/roompin-rejoin.js" -->${WEB_CONFIG_PREFIX:-}'
    volumes:
      - type: bind
        source: ./roompin/shard/rejoin.js
        target: /usr/share/jitsi-meet/static/roompin-rejoin.js
        read_only: true
        bind: &existing { create_host_path: false, selinux: z }
      - type: bind
        source: ./roompin/compose/nginx.conf
        target: /config/nginx/site-confs/roompin.conf
        read_only: true
        bind: *existing

  prosody:
    environment:
      XMPP_MUC_MODULES: ${XMPP_MUC_MODULES:+${XMPP_MUC_MODULES},}roompin
      # Prosody must trust nginx, whose address is in one of the private networks.
      PROSODY_TRUSTED_PROXIES: ${PROSODY_TRUSTED_PROXIES:-127.0.0.1,::1},10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7
    volumes:
      - type: bind
        source: ./roompin/shard
        target: /prosody-plugins-custom/mod_roompin
        read_only: true
        bind: *existing
      # The module reads shard.key for each request. Because the directory is mounted, the key can be added or replaced
      # while Prosody runs.
      - /etc/roompin:/etc/roompin:ro,z
