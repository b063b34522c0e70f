services:
  jicofo:
    environment: { DEPLOYMENTINFO_SHARD: shard }

  # Like Jitsi's service, this one takes its settings from .env or the shell, and accepts a list of servers.
  jvb:
    depends_on: [prosody]
    environment:
      XMPP_SERVER: ${XMPP_SERVER:-prosody}
      JVB_MUC_NICKNAME: ${JVB_MUC_NICKNAME:-bridge}
      JVB_ADVERTISE_IPS:
    entrypoint:
      - /bin/sh
      - -c
      - |
        port=10000
        for server in $$(echo "$$XMPP_SERVER" | tr , ' '); do
          roompin-loadtest stub-bridge --server "$$server" --port $$port --rest-port $$port &
          port=$$((port + 1))
        done
        wait
