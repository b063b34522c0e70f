# Values for jitsi-contrib/jitsi-helm, not for Roompin's chart. They give a shard the shard module and the page script.
# Pass this file before your own values. Guide: docs/jitsi-helm.md.

# Clients that use BOSH reload after a move.
websockets:
  xmpp: {enabled: true}

extraCommonEnvs:
  XMPP_MUC_MODULES: roompin
  # nginx inserts the script into config.js. Without the stub, a missing script would insert an error page.
  WEB_CONFIG_PREFIX: >-
    <!--# block name="none" --><!--# endblock --><!--# include virtual="/static/roompin-rejoin.js" stub="none" -->
  # Prosody trusts nginx, and nginx the proxies. Otherwise, all clients would share the rate limits of one address.
  PROSODY_TRUSTED_PROXIES: 127.0.0.1,::1,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7

prosody:
  extraInitContainers:
    - &files
      name: roompin
      # Use the same image as the proxies.
      image: ghcr.io/roompin/roompin:0.5.0
      args: [shard-files, /roompin]
      volumeMounts: [{name: roompin, mountPath: /roompin}]
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
      securityContext:
        runAsNonRoot: true
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
  extraVolumes:
    - {name: roompin, emptyDir: {}}
    # Prosody gets none of the Secret's other keys, and also starts without the Secret.
    - name: roompin-key
      secret: {secretName: roompin-keys, items: [{key: shard.key, path: shard.key}], optional: true}
  extraVolumeMounts:
    - {name: roompin, mountPath: /prosody-plugins/mod_roompin, readOnly: true}
    - {name: roompin-key, mountPath: /etc/roompin, readOnly: true}

web:
  extraFiles:
    - path: /config/nginx/site-confs/roompin.conf
      content: |
        set_real_ip_from 10.0.0.0/8;
        set_real_ip_from 172.16.0.0/12;
        set_real_ip_from 192.168.0.0/16;
        set_real_ip_from 100.64.0.0/10;
        set_real_ip_from fc00::/7;
        real_ip_header X-Forwarded-For;
        real_ip_recursive on;
  extraInitContainers: [*files]
  extraVolumes:
    - {name: roompin, emptyDir: {}}
  extraVolumeMounts:
    - {name: roompin, subPath: rejoin.js, mountPath: /usr/share/jitsi-meet/static/roompin-rejoin.js, readOnly: true}
