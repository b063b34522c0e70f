services:
  jibri:
    image: stubs.invalid/jibri:1
    entrypoint: [sleep, "600"]
    depends_on: [jicofo]
    networks: [meet.jitsi]
    environment: [XMPP_SERVER, JIBRI_INSTANCE_ID]
