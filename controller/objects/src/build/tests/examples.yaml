# Specs and the objects that they build. An example has a `spec`, which is merged with `domain: m.org`, or is `of` a resource in
# tests/data. The built objects must contain the remaining keys, which are:
# - a component's name, for the `env`, `container`, `pod` and `metadata` of its pods;
# - `config`, for the proxies' configuration;
# - a kind and a name, for any other object.
# List items are matched by name, and null means absent. Adding or changing a spec requires new checksums: see checksums.rs.

- why: components are configured to reach each other
  of: sample
  ConfigMap jitsi-sample-0-env:
    data:
      XMPP_DOMAIN: hack.liiib.re
      XMPP_AUTH_DOMAIN: auth.hack.liiib.re
      XMPP_MUC_DOMAIN: muc.hack.liiib.re
      XMPP_INTERNAL_MUC_DOMAIN: internal-muc.hack.liiib.re
      XMPP_HIDDEN_DOMAIN: hidden.hack.liiib.re
      XMPP_SERVER: jitsi-sample-0-prosody
      PUBLIC_URL: https://hack.liiib.re
      TZ: Europe/Paris
      ENABLE_RECORDING: "1"
      DEPLOYMENTINFO_SHARD: jitsi-sample-0
      DEPLOYMENTINFO_REGION: europe
      JVB_BREWERY_MUC: jvbbrewery
      JIBRI_BREWERY_MUC: jibribrewery
      S6_YES_I_WANT_A_WORLD_WRITABLE_RUN_BECAUSE_KUBERNETES: "1"
  prosody:
    container: {envFrom: [{configMapRef: {name: jitsi-sample-0-env}}]}
  web:
    env: {XMPP_BOSH_URL_BASE: "http://jitsi-sample-0-prosody.default.svc.cluster.local:5280", DISABLE_HTTPS: "1"}
    container: {envFrom: [{configMapRef: {name: jitsi-sample-0-env}}]}
  jicofo:
    env: {JICOFO_ENABLE_REST: "true", JICOFO_OCTO_REGION: europe}
    container: {envFrom: [{configMapRef: {name: jitsi-sample-0-env}}]}
  jvb:
    env: {JVB_OCTO_REGION: europe, JVB_ADVERTISE_IPS: {fieldRef: {fieldPath: status.hostIP}}, JVB_DISABLE_STUN: "false"}
    container:
      ports: [{name: media, hostPort: 10000}]
      envFrom: [{configMapRef: {name: jitsi-sample-0-env}}]
  jibri:
    container: {envFrom: [{configMapRef: {name: jitsi-sample-0-env}}]}

- why: Prosody notifies Jicofo of a restarted bridge
  prosody:
    env: {XMPP_INTERNAL_MUC_MODULES: roompin_brewery, ROOMPIN_JICOFO_URL: "http://meet-0-jicofo.video.svc.cluster.local:8888"}
    container: {volumeMounts: [{name: roompin-brewery, mountPath: /prosody-plugins/mod_roompin_brewery.lua}]}
    pod: {volumes: [{name: roompin-brewery, configMap: {name: meet-0-brewery}}]}
  ConfigMap meet-0-brewery: {kind: ConfigMap}

- why: custom brewery modules are kept
  spec: {variables: {XMPP_INTERNAL_MUC_MODULES: "one,two"}}
  prosody:
    env: {XMPP_INTERNAL_MUC_MODULES: "roompin_brewery,one,two"}

- why: the module list is left unchanged if it may come from envFrom
  spec: {prosody: {envFrom: [{configMapRef: {name: mine}}]}}
  prosody:
    env: {XMPP_INTERNAL_MUC_MODULES: null}

- why: no file is mounted into a custom module directory
  spec:
    prosody: {volumes: [{name: mine, configMap: {name: mine}}], volumeMounts: [{name: mine, mountPath: /prosody-plugins/}]}
  prosody:
    env: {XMPP_INTERNAL_MUC_MODULES: null}

- why: exclusive variables go only to their component, so that they do not replace the shard; unknown ones are shared
  of: maximal
  ConfigMap a-name-that-is-as-long-as-it-may-be-4040-0-env:
    data:
      {ENABLE_LOBBY: "1", MY_OWN: thing, AUTH_TYPE: jwt, ENABLE_AUTH: "1", VIDEOBRIDGE_MAX_MEMORY: null, RESOLUTION: null,
       TOKEN_AUTH_URL: null}
  jvb:
    env: {VIDEOBRIDGE_MAX_MEMORY: 8192m}
  web:
    env: {RESOLUTION: "720", TOKEN_AUTH_URL: "https://login.example.org/{room}"}
  prosody:
    env:
      TURNS_HOST: turn.example.org
      TURNS_PORT: "5349"
      TURN_CREDENTIALS: {secretKeyRef: {name: turn, key: secret}}
      JWT_APP_SECRET: {secretKeyRef: {name: jwt, key: secret}}
      JVB_AUTH_PASSWORD: {secretKeyRef: {name: meet-secrets}}
  jibri:
    env: {S3_URL: "https://s3.example.org", S3_ACCESS_KEY: {secretKeyRef: {name: bucket, key: ACCESS_KEY}}}
  # The spec names an existing Secret.
  Secret a-name-that-is-as-long-as-it-may-be-4040-0-secrets: null

- why: every official image has the directories that s6 needs, and Chrome has shared memory
  of: maximal
  prosody: {container: {volumeMounts: [{mountPath: /run}, {mountPath: /tmp}, {mountPath: /config}]}}
  jicofo: {container: {volumeMounts: [{mountPath: /run}, {mountPath: /tmp}, {mountPath: /config}]}}
  web: {container: {volumeMounts: [{mountPath: /run}, {mountPath: /tmp}, {mountPath: /config}]}}
  jvb: {container: {volumeMounts: [{mountPath: /run}, {mountPath: /tmp}, {mountPath: /config}]}}
  jibri:
    container: {volumeMounts: [{mountPath: /run}, {mountPath: /tmp}, {mountPath: /config}]}
    pod: {volumes: [{name: shm, emptyDir: {medium: Memory, sizeLimit: 2Gi}}]}

- why: custom pod settings take precedence; affinity is merged, and a custom mount replaces a built-in one
  spec:
    variables: {JVB_ADVERTISE_IPS: 198.51.100.1}
    prosody:
      volumes: [{name: users, persistentVolumeClaim: {claimName: users}}]
      volumeMounts: [{name: users, mountPath: /var/lib/prosody}]
      env: [{name: PROSODY_TRUSTED_PROXIES, value: 10.1.0.0/16}]
      podLabels: {team: a}
      podAnnotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "true"}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: k, operator: Exists}]}]
    web:
      affinity:
        podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, labelSelector: {}}]}
    jvb: {disableDefaultAffinity: true}
  prosody:
    env: {PROSODY_TRUSTED_PROXIES: 10.1.0.0/16}
    container: {volumeMounts: [{name: users, mountPath: /var/lib/prosody}]}
    metadata: {labels: {team: a}, annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "true"}}
    pod:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: k, operator: Exists}]}]
  web:
    pod:
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector: {matchExpressions: [{values: [meet-0]}, {values: [prosody, jicofo]}, {key: apps.jit.si/signalling}]}
  jvb:
    env: {JVB_ADVERTISE_IPS: 198.51.100.1}
    pod: {affinity: null}

- why: a bridge has memory for its heap and disk space for a heap dump
  jvb:
    env: {VIDEOBRIDGE_MAX_MEMORY: 1536m}
    container: {resources: {requests: {memory: 2048Mi}}}
    pod: {volumes: [{name: tmp, emptyDir: {sizeLimit: 3072Mi}}]}
- why: a larger heap raises the memory request
  spec: {variables: {VIDEOBRIDGE_MAX_MEMORY: 3g}}
  jvb:
    env: {VIDEOBRIDGE_MAX_MEMORY: 3g}
    container: {resources: {requests: {memory: 4096Mi}}}
- why: the bridge's env overrides variables
  spec: {variables: {VIDEOBRIDGE_MAX_MEMORY: 3g}, jvb: {env: [{name: VIDEOBRIDGE_MAX_MEMORY, value: 600M}]}}
  jvb: {container: {resources: {requests: {memory: 1112Mi}}}}

- why: web is ready when Prosody responds through it, but is not restarted when Prosody is down; nginx allows many connections
  web:
    env: {NGINX_WORKER_CONNECTIONS: "16384"}
    container: {readinessProbe: {httpGet: {path: /http-bind, port: http}}, livenessProbe: {tcpSocket: {port: http}}}
- why: a custom connection limit takes precedence
  spec: {variables: {NGINX_WORKER_CONNECTIONS: "500"}}
  web: {env: {NGINX_WORKER_CONNECTIONS: "500"}}
- why: Service names that nginx resolves are fully qualified
  spec: {variables: {WHITEBOARD_COLLAB_SERVER_URL_BASE: "http://http:3002/http"}}
  web:
    env:
      XMPP_BOSH_URL_BASE: "http://meet-0-prosody.video.svc.cluster.local:5280"
      WHITEBOARD_COLLAB_SERVER_URL_BASE: "http://http.video.svc.cluster.local:3002/http"
- why: Service names with a namespace are fully qualified too
  spec: {variables: {WHITEBOARD_COLLAB_SERVER_URL_BASE: "http://board.tools.svc"}}
  web: {env: {WHITEBOARD_COLLAB_SERVER_URL_BASE: "http://board.tools.svc.cluster.local"}}

- why: Jigasi gets only its own accounts, and Jicofo gets the SIP address without which it ignores Jigasi
  spec: {jigasi: {enabled: true, sipSecret: {name: sip}, gracefulShutdownTimeout: 1h}}
  jigasi:
    env:
      SHUTDOWN_REST_ENABLED: "true"
      JIGASI_XMPP_PASSWORD: {secretKeyRef: {name: meet-jigasi-password}}
      # Otherwise the REST API binds to loopback.
      JIGASI_ENABLE_REST: "true"
      # The load is 1 when all ports are in use.
      JIGASI_PORT_MIN: "20000"
      JIGASI_PORT_MAX: "20399"
      JIGASI_CONFIGURATION: "org.jitsi.jigasi.CONFERENCES_THRESHOLD=100,\
        net.java.sip.communicator.impl.protocol.jabber.acc-0.BOSH_URL_PATTERN=\
        http://meet-0-web{subdomain}/http-bind?room={roomName}"
    container:
      envFrom: [{configMapRef: {name: meet-0-env}}, {secretRef: {name: sip}}]
      # /about/health succeeds only after a test call, which needs a configured SIP address.
      readinessProbe: {httpGet: {path: /about/stats}}
    # A full disk volume would evict the pod.
    pod: {terminationGracePeriodSeconds: 3720, volumes: [{name: tmp, emptyDir: {medium: Memory, sizeLimit: 128Mi}}]}
  ConfigMap meet-0-env: {data: {JIGASI_BREWERY_MUC: jigasibrewery}}
  prosody: {env: {JIGASI_XMPP_PASSWORD: {secretKeyRef: {name: meet-jigasi-password}}}}
  jicofo:
    env: {JIGASI_XMPP_PASSWORD: null, JIGASI_SIP_URI: {secretKeyRef: {name: sip, key: JIGASI_SIP_URI, optional: true}}}
- why: Jigasi's call limit follows from its port range
  spec:
    jigasi: {enabled: true, sipSecret: {name: sip}}
    variables:
      {JIGASI_PORT_MIN: "30000", JIGASI_PORT_MAX: "30050", JIGASI_CONFIGURATION: "a=b,c=d",
       JIGASI_HEALTH_CHECK_SIP_URI: echo@sip.org, BOSH_URL_PATTERN: "https://m.org/http-bind"}
  jigasi:
    env: {JIGASI_CONFIGURATION: "org.jitsi.jigasi.CONFERENCES_THRESHOLD=12,a=b,c=d", JIGASI_PORT_MAX: "30050"}
    container: {readinessProbe: {httpGet: {path: /about/health}}}
- why: an invalid port range gives a limit of one call
  spec:
    jigasi: {enabled: true, sipSecret: {name: sip}}
    variables: {JIGASI_PORT_MAX: "1", BOSH_URL_PATTERN: "https://m.org/http-bind"}
  jigasi: {env: {JIGASI_CONFIGURATION: org.jitsi.jigasi.CONFERENCES_THRESHOLD=1}}

- why: a recorder records once and may finish; Chrome's /tmp is in memory, because a full disk volume would evict it
  spec: {jibri: {enabled: true}, sipJibri: {enabled: true}}
  jibri:
    # The image defaults to the first label of the conference domain.
    env: {JIBRI_SINGLE_USE_MODE: "true", JIBRI_STRIP_DOMAIN_JID: null}
    pod:
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 21660
      automountServiceAccountToken: false
      volumes: [{name: tmp, emptyDir: {medium: Memory}}]
    # A new recorder is idle.
    metadata: {annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "true"}}
  # SIP Jibri has its own brewery. Jicofo uses that address unchanged, so it includes the domain.
  sip-jibri: {env: {JIBRI_BREWERY_MUC: sipjibribrewery}}
  ConfigMap meet-0-env:
    # A bare number would be milliseconds.
    data: {JIBRI_PENDING_TIMEOUT: 90 seconds, JIBRI_SIP_BREWERY_MUC: sipjibribrewery@internal-muc.m.org}
  ConfigMap meet-0-jibri: {metadata: {name: meet-0-jibri}}
  ConfigMap meet-0-sip-jibri: {metadata: {name: meet-0-sip-jibri}}
- why: breweries and conference domains can be renamed
  spec:
    jibri: {enabled: true}
    sipJibri: {enabled: true}
    variables:
      {JIBRI_BREWERY_MUC: mine, XMPP_INTERNAL_MUC_DOMAIN: muc.local, XMPP_MUC_DOMAIN: conference.m.org,
       JIBRI_STRIP_DOMAIN_JID: rooms}
  jibri: {env: {JIBRI_STRIP_DOMAIN_JID: rooms}}
  sip-jibri: {env: {JIBRI_BREWERY_MUC: sipjibribrewery}}
  ConfigMap meet-0-env: {data: {JIBRI_SIP_BREWERY_MUC: sipjibribrewery@muc.local, XMPP_MUC_DOMAIN: conference.m.org}}
- why: the brewery of SIP Jibri can be renamed
  spec: {sipJibri: {enabled: true}, variables: {JIBRI_SIP_BREWERY_MUC: phones@muc.local}}
  sip-jibri: {env: {JIBRI_BREWERY_MUC: phones}}
  ConfigMap meet-0-env: {data: {JIBRI_SIP_BREWERY_MUC: phones@muc.local}}

- why: NetworkPolicies admit only the necessary clients
  spec: {metrics: true, jibri: {enabled: true}, sipJibri: {enabled: true}}
  NetworkPolicy meet-0-prosody:
    spec:
      ingress:
      # Jigasi is disabled.
      - ports: [{port: 5222}]
        from:
        - {podSelector: {matchLabels: {app.kubernetes.io/component: jicofo}}}
        - {podSelector: {matchLabels: {app.kubernetes.io/component: jvb}}}
        - {podSelector: {matchLabels: {app.kubernetes.io/component: jibri}}}
        - {podSelector: {matchLabels: {app.kubernetes.io/component: sip-jibri}}}
      - ports: [{port: 5280}]
        from:
        - {podSelector: {matchLabels: {app.kubernetes.io/component: web}}}
        - {podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}}
  NetworkPolicy meet-0-jicofo:
    spec:
      ingress:
      - ports: [{port: 8888}]
        from:
        - {podSelector: {matchLabels: {app.kubernetes.io/component: controller}}}
        - {podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}}
        - {podSelector: {matchLabels: {app.kubernetes.io/component: prosody}}}
  NetworkPolicy meet-0-jvb:
    spec:
      ingress:
      # Open to all clients.
      - {ports: [{protocol: UDP}], from: null}
      # The REST port has no authentication.
      - ports: [{port: 8080}]
        from:
        - {podSelector: {matchLabels: {app.kubernetes.io/component: controller}}}
        - {podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}}
  # Any client of this port can start and stop recordings.
  NetworkPolicy meet-0-jibri:
    spec:
      ingress: [{ports: [{port: 2222}], from: [{podSelector: {matchLabels: {app.kubernetes.io/component: controller}}}]}]
  NetworkPolicy meet-0-sip-jibri:
    spec:
      ingress: [{ports: [{port: 2222}], from: [{podSelector: {matchLabels: {app.kubernetes.io/component: controller}}}]}]
  NetworkPolicy meet-0-web: null
  NetworkPolicy meet-proxy:
    spec:
      ingress:
      - {ports: [{port: 8080}], from: null}
      - {ports: [{port: 7946}], from: [{podSelector: {matchLabels: {app.kubernetes.io/component: proxy}}}]}
      - ports: [{port: 9090}]
        from:
        - {podSelector: {matchLabels: {app.kubernetes.io/component: controller}}}
        - {podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}}
  # Prometheus could not connect.
  PodMonitor meet-0-jibri: null
- why: the web servers stay open for a Jigasi whose connections come from its node
  spec: {jigasi: {enabled: true, sipSecret: {name: sip}, podTemplate: {spec: {hostNetwork: true}}}}
  NetworkPolicy meet-web: {spec: {ingress: [{ports: [{port: 8000}], from: null}]}}
- why: without NetworkPolicies, recorders get a PodMonitor too
  spec: {metrics: true, jibri: {enabled: true}, networkPolicy: {enabled: false}, monitorLabels: {release: watch}}
  NetworkPolicy meet-0-prosody: null
  NetworkPolicy meet-0-jvb: null
  NetworkPolicy meet-proxy: null
  NetworkPolicy meet-web: null
  # Prometheus can select monitors by their labels.
  PodMonitor meet-0-prosody: {metadata: {labels: {release: watch, app.kubernetes.io/managed-by: roompin-controller}}}
  PodMonitor meet-0-jicofo: {metadata: {labels: {release: watch}}}
  PodMonitor meet-0-jvb: {metadata: {labels: {release: watch}}}
  PodMonitor meet-0-jibri: {metadata: {labels: {release: watch}}}
  PodMonitor meet-proxy: {metadata: {labels: {release: watch}}}

- why: the autoscaler's sidecar identifies itself by the pod name if AUTOSCALER_URL is set
  spec: {jibri: {enabled: true}, variables: {AUTOSCALER_URL: "http://roompin-controller:3000"}}
  jvb: {env: {AUTOSCALER_SIDECAR_INSTANCE_ID: {fieldRef: {fieldPath: metadata.name}}}}
  jibri: {env: {AUTOSCALER_SIDECAR_GROUP_NAME: meet-0-jibri}}
  prosody: {env: {AUTOSCALER_SIDECAR_INSTANCE_ID: null}}
- why: the sidecar is not configured without AUTOSCALER_URL, and a custom group name is in the shared environment
  spec: {jibri: {enabled: true}, variables: {AUTOSCALER_SIDECAR_GROUP_NAME: mine}}
  jvb: {env: {AUTOSCALER_SIDECAR_INSTANCE_ID: null}}
  jibri: {env: {AUTOSCALER_SIDECAR_GROUP_NAME: null}}

- why: bridges prefer separate nodes, and then that of their shard; pods that carry conferences are not evicted
  of: sample
  jvb:
    metadata:
      labels: {apps.jit.si/jitsi: jitsi-sample, app.kubernetes.io/component: jvb}
      annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "false"}
    pod:
      affinity:
        podAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 20
            podAffinityTerm:
              # The last key excludes an earlier shard with the same name.
              labelSelector:
                matchExpressions: [{key: apps.jit.si/shard}, {key: app.kubernetes.io/component}, {key: apps.jit.si/signalling}]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution: null
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              # Includes the bridges of other shards.
              labelSelector: {matchLabels: {apps.jit.si/jitsi: jitsi-sample, app.kubernetes.io/component: jvb}}
          - podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {apps.jit.si/jitsi: jitsi-sample, app.kubernetes.io/component: jibri}}
          - {weight: 2, podAffinityTerm: {topologyKey: kubernetes.io/hostname}}
          - {weight: 1, podAffinityTerm: {topologyKey: topology.kubernetes.io/zone}}
  prosody: {metadata: {annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "false"}}}
  jicofo: {metadata: {annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "false"}}}
  jibri: {metadata: {annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "true"}}}
  # A cluster may have IPv6 only.
  Service jitsi-sample-0-web: {spec: {ipFamilyPolicy: PreferDualStack}}
  Service jitsi-sample-0-prosody: {spec: {ipFamilyPolicy: PreferDualStack}}
  Service jitsi-sample-0-jicofo: {spec: {ipFamilyPolicy: PreferDualStack}}

- why: proxies discover shards and each other, also in an IPv6-only cluster
  of: sample
  config:
    listen: "[::]:8080"
    shards:
      kubernetes:
      - namespace: default
        selector: apps.jit.si/shard-state,apps.jit.si/jitsi=jitsi-sample
        port: http
    admin: {address: "[::]:9090", token_file: /etc/roompin/admin/token}
    cluster:
      listen: "[::]:7946"
      peers: ["jitsi-sample-proxy-mesh.default.svc.cluster.local:7946"]
      key_file: /etc/roompin/mesh/mesh.key
    shard_module: {key_file: /etc/roompin/shard/shard.key}
  proxy:
    container:
      args: [run, --config, /etc/roompin/config/roompin.yaml]
      volumeMounts:
      - {name: settings, mountPath: /etc/roompin/config}
      - {name: mesh-key, mountPath: /etc/roompin/mesh}
      - {name: admin-token, mountPath: /etc/roompin/admin}
      - {name: roompin-shard-key, mountPath: /etc/roompin/shard}
      - {name: data, mountPath: /var/lib/roompin}
    pod:
      # 5 seconds for load balancers to notice, 20 for clients to reconnect elsewhere, and 15 for the process to exit.
      terminationGracePeriodSeconds: 40
      volumes:
      - {name: settings, configMap: {name: jitsi-sample-proxy-config}}
      # Mode 0440, because the proxy warns about world-readable files.
      - {name: mesh-key, secret: {secretName: jitsi-sample-proxy-mesh-key, defaultMode: 288}}
      - {name: admin-token, secret: {secretName: jitsi-sample-proxy-admin, defaultMode: 288}}
      - {name: data, emptyDir: {sizeLimit: 1Gi}}
  Service jitsi-sample-proxy-mesh: {spec: {clusterIP: None, publishNotReadyAddresses: true}}
  Role jitsi-sample-proxy:
    rules:
    - {apiGroups: [""], resources: [services], verbs: [get, list, watch]}
    - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}

- why: routes lead to the proxies, and custom configuration is merged over the generated one
  of: maximal
  config: {rooms: {ttl: 20m}, shutdown: {drain_window: 40s}}
  Service a-name-that-is-as-long-as-it-may-be-4040-proxy:
    spec: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, ports: [{name: http, nodePort: 30080}]}
  Ingress a-name-that-is-as-long-as-it-may-be-4040-web:
    metadata: {annotations: {nginx.ingress.kubernetes.io/proxy-read-timeout: "3600", example.org/x: z}}
    spec:
      tls: [{hosts: [meet.example.org, www.example.org], secretName: wildcard}]
      rules:
      - host: meet.example.org
        http:
          paths: [{backend: {service: {name: a-name-that-is-as-long-as-it-may-be-4040-proxy, port: {name: http}}}}]
      - host: www.example.org
        http:
          paths: [{backend: {service: {name: a-name-that-is-as-long-as-it-may-be-4040-proxy, port: {name: http}}}}]
  HTTPRoute a-name-that-is-as-long-as-it-may-be-4040-web:
    apiVersion: gateway.networking.k8s.io/v1
    spec:
      parentRefs: [{name: public, sectionName: https}]
      rules: [{backendRefs: [{name: a-name-that-is-as-long-as-it-may-be-4040-proxy}]}]
- why: the default TLS Secret has the same name as with jitsi-kubernetes-operator
  spec: {ingress: {enabled: true, tls: true}}
  Ingress meet-web: {spec: {tls: [{hosts: [m.org], secretName: m.org-tls}]}}

- why: routers without a load balancer use a node port, and their grace period covers the drain
  spec: {jvb: {exposure: router}, media: {service: {type: NodePort}, drain: 1h}, proxy: {enabled: false}}
  Service meet-media: {spec: {type: NodePort, externalTrafficPolicy: Cluster, ports: [{name: media, protocol: UDP, nodePort: 30000}]}}
  Role meet-media: {rules: [{resources: [pods], verbs: [get, list, watch]}]}
  media:
    pod: {terminationGracePeriodSeconds: 3615, serviceAccountName: meet-media}
  jvb:
    env: {JVB_ADVERTISE_IPS: "$(ROOMPIN_HOST_IP)#30000", JVB_ADVERTISE_PRIVATE_CANDIDATES: "true", JVB_DISABLE_STUN: "true"}
    container: {ports: [{name: media, containerPort: 10000, hostPort: null}]}

- why: bridges keep calls when a router fails, and advertise a configured address
  spec: {jvb: {exposure: router, advertiseIPs: [203.0.113.7]}, media: {port: 443, failover: keep}}
  Service meet-media: {spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{name: media, port: 443}]}}
  jvb:
    env:
      JVB_ADVERTISE_IPS: "203.0.113.7#443"
      JVB_ADVERTISE_PRIVATE_CANDIDATES: "false"
      JDK_JAVA_OPTIONS: >-
        -Dvideobridge.ice.ufrag-prefix=shard0jvb0+ -Dvideobridge.ice.keep-alive-strategy=all_succeeded
        -Dice4j.send-to-last-received-from-address=true -Dice4j.ice.termination-delay=24h

- why: accounts come from a Secret, and custom Prosody settings are kept
  spec: {accounts: {secretName: people, guests: true}, variables: {GLOBAL_CONFIG: a = 1}}
  ConfigMap meet-0-env: {data: {ENABLE_AUTH: "1", ENABLE_GUESTS: "1", AUTH_TYPE: internal, PROSODY_AUTH_TYPE: roompin}}
  prosody:
    env: {GLOBAL_CONFIG: 'authentication = "roompin"\na = 1'}
    pod: {volumes: [{name: accounts, secret: {secretName: people}}, {name: accounts-module, configMap: {name: meet-0-accounts}}]}

- why: trustedProxies also configures the proxies, without the host bits that they reject
  spec: {trustedProxies: [100.64.0.1/10, 192.0.2.1]}
  config: {front: {trusted_proxies: [100.64.0.0/10, 192.0.2.1]}}
  prosody: {env: {PROSODY_TRUSTED_PROXIES: "100.64.0.1/10,192.0.2.1"}}

- why: proxy.config overrides trustedProxies
  spec: {trustedProxies: [100.64.0.0/10], proxy: {config: {front: {trusted_proxies: [192.0.2.1]}}}}
  config: {front: {trusted_proxies: [192.0.2.1]}}

- why: the TURN server adds routers without a public UDP port, and bridges keep their own address first
  spec: {turn: {host: turn.m.org, server: {tlsSecretName: turn-tls}}}
  Secret meet-turn-credentials: {type: Opaque}
  Service meet-turn:
    spec:
      type: LoadBalancer
      selector: {app.kubernetes.io/component: media}
      ports: [{name: turn, port: 443, targetPort: turn, protocol: TCP}]
  Service meet-media: null
  NetworkPolicy meet-turn: null
  PodDisruptionBudget meet-media: {spec: {maxUnavailable: 1}}
  media:
    container: {volumeMounts: [{name: turn-certificate, subPath: null}]}
    pod:
      volumes: [{name: turn-certificate, secret: {secretName: turn-tls}}]
      containers:
      - name: coturn
        env: [{name: TURN_CREDENTIALS, valueFrom: {secretKeyRef: {name: meet-turn-credentials, key: TURN_CREDENTIALS}}}]
        securityContext: {capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}}
  prosody:
    env:
      TURNS_HOST: turn.m.org
      TURNS_PORT: "443"
      TURN_HOST: null
      TURN_CREDENTIALS: {secretKeyRef: {name: meet-turn-credentials, key: TURN_CREDENTIALS}}
  jvb:
    metadata: {labels: {apps.jit.si/media: shard0jvb0}}
    env:
      ROOMPIN_ADVERTISE_IP: {fieldRef: {fieldPath: status.hostIP}}
      JVB_ADVERTISE_IPS: "$(ROOMPIN_ADVERTISE_IP),192.0.2.1#10000"
      JDK_JAVA_OPTIONS: -Dvideobridge.ice.ufrag-prefix=shard0jvb0+
      JVB_ADVERTISE_PRIVATE_CANDIDATES: null

- why: the TURN server shares the routers of the router exposure, and reads its secret from existingSecret
  spec:
    existingSecret: mine
    jvb: {exposure: router, advertiseIPs: [203.0.113.7]}
    media: {port: 443}
    turn: {host: turn.m.org, port: 5349, server: {tlsSecretName: turn-tls, image: "coturn:1", service: {type: ClusterIP}}}
  Secret meet-turn-credentials: null
  Service meet-turn: {spec: {type: ClusterIP, ports: [{name: turn, port: 5349}]}}
  Service meet-media: {spec: {ports: [{name: media, port: 443}]}}
  media:
    pod:
      containers: [{name: coturn, image: "coturn:1", env: [{name: TURN_CREDENTIALS, valueFrom: {secretKeyRef: {name: mine}}}]}]
  prosody: {env: {TURNS_PORT: "5349", TURN_CREDENTIALS: {secretKeyRef: {name: mine, key: TURN_CREDENTIALS}}}}
  jvb: {env: {JVB_ADVERTISE_IPS: "203.0.113.7#443,192.0.2.1#10000"}}

- why: the address for TURN clients is appended to addresses from a variable
  spec: {variables: {JVB_ADVERTISE_IPS: 198.51.100.1}, turn: {host: turn.m.org, server: {tlsSecretName: turn-tls}}}
  jvb: {env: {JVB_ADVERTISE_IPS: "198.51.100.1,192.0.2.1#10000"}}

- why: An LDAP login verifies the directory's certificate, and takes its password from a Secret.
  spec:
    ldap: {url: "ldaps://d.org", baseDN: dc=d, bindDN: cn=a, bindPassword: {name: s, key: k}, ca: {name: c, key: k}}
  ConfigMap meet-0-env:
    data: {ENABLE_AUTH: "1", AUTH_TYPE: ldap, LDAP_BASE: dc=d, LDAP_USE_TLS: "1", LDAP_TLS_CHECK_PEER: "1", LDAP_TLS_CACERT_FILE: /ldap/ca.crt}
  prosody:
    container:
      env: [{name: LDAP_BINDPW, valueFrom: {secretKeyRef: {name: s, key: k}}}]
      volumeMounts: [{name: ldap-ca, mountPath: /ldap/ca.crt}]

- why: several web servers prefer different nodes
  spec: {web: {replicas: 2}}
  web:
    pod:
      affinity:
        podAffinity: null
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{podAffinityTerm: {topologyKey: kubernetes.io/hostname}}]
