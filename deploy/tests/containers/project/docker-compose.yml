x-jitsi: &jitsi
  networks: [meet.jitsi]
  restart: unless-stopped
  stop_signal: SIGKILL
  user: "1000"
  environment:
    XMPP_SERVER: prosody
    XMPP_DOMAIN: meet.jitsi
    XMPP_AUTH_DOMAIN: auth.meet.jitsi
    XMPP_MUC_DOMAIN: muc.meet.jitsi
    XMPP_INTERNAL_MUC_DOMAIN: internal-muc.meet.jitsi
    JICOFO_AUTH_PASSWORD: secret
    JVB_AUTH_PASSWORD: secret
    JVB_BREWERY_MUC: jvbbrewery
    JVB_MUC_NICKNAME: bridge
    JVB_PORT: 10000
    ENABLE_AUTH:
    ENABLE_HTTP_REDIRECT:
    ENABLE_LETSENCRYPT:

services:
  web:
    <<: *jitsi
    image: stubs.invalid/web:1
    entrypoint: [/init]
    read_only: true
    tmpfs: ["/tmp:mode=1777"]
    ports: ["80:8000", "443:8443"]
    volumes: ["${CONFIG}/web:/config", "./web-init:/init", "./meet.conf:/defaults/meet.conf"]
  prosody:
    <<: *jitsi
    image: stubs.invalid/prosody:1
    tmpfs: ["/run:mode=1777"]
    volumes: ["./prosody-init:/init", "./prosodyctl:/usr/bin/prosodyctl", "${CONFIG}/storage/prosody:/var/lib/prosody"]
  jicofo:
    <<: *jitsi
    image: stubs.invalid/jicofo:1
  jvb:
    <<: *jitsi
    image: stubs.invalid/jvb:1

networks:
  meet.jitsi:
