# Proxies in front of shards that another chart manages. Add --set proxy.config.jitsi.domain=DOMAIN.
# See docs/replace-haproxy-kubernetes.md.
controller: {enabled: false}
proxy:
  enabled: true
  config:
    shards:
      kubernetes:
        - selector: app.kubernetes.io/component=web
