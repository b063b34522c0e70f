# Specs, merged with `domain: m.org`, and the expected result: the full errors in `refused`, or the paths in `warned`.

# All errors are reported at once.
- spec:
    domain: https://meet
    shards: 101
    drainDeadline: soon
    timezone: Europe Paris
    trustedProxies: [10.0.0.0/40]
    variables: {1X: ""}
    jvb:
      image: jitsi/jvb:stable-6726-1
      strategy: {replicas: 3, maxReplicas: 2}
      advertiseIPs: [here]
      podLabels: {apps.jit.si/shard: x}
    web: {volumeMounts: [{name: none, mountPath: /x}], volumes: [{name: run}]}
    sipJibri: {enabled: true, podLabels: {apps.jit.si/shard: x}}
    proxy: {config: {shards: {}}, service: {nodePort: 30000}}
    gateway: {enabled: true}
  refused:
  - "spec.domain: must be a lower-case host name, such as 'meet.example.org', without 'https://', port or path"
  - "spec.drainDeadline: must be a duration from '1s' to '30d', such as '30m', '4h' or '1h30m'"
  - "spec.gateway.parentRefs: a route requires a Gateway; set 'parentRefs: [{name: NAME-OF-THE-GATEWAY}]'"
  - "spec.jvb.advertiseIPs: 'here' is not an IP address; use the form '203.0.113.7' or '203.0.113.7#10000'"
  - "spec.jvb.image: 'jitsi/jvb:stable-6726-1' is too old to run without root privileges; use stable-11146-2 or later"
  - "spec.jvb.podLabels: 'apps.jit.si/shard' is set by the controller; choose a key outside apps.jit.si and app.kubernetes.io"
  - "spec.jvb.strategy.maxReplicas: must not be less than 'replicas'; set it to at least 3, or remove it"
  - "spec.proxy.config.shards: the controller generates this section; remove it"
  - "spec.proxy.service.nodePort: requires 'type: NodePort' or 'type: LoadBalancer'; set one of them or remove this field"
  - "spec.shards: must be a number from 0 to 100"
  - "spec.sipJibri.podLabels: 'apps.jit.si/shard' is set by the controller; choose a key outside apps.jit.si and app.kubernetes.io"
  - "spec.timezone: must be a time zone, such as 'Europe/Paris'"
  - "spec.trustedProxies: '10.0.0.0/40' is not an IP address or network; use the form '10.0.0.0/8'"
  - "spec.variables.1X: the name must consist of letters, digits and '_', and must not start with a digit"
  - "spec.web.volumeMounts: there is no volume 'none'; add it to spec.web.volumes"
  - "spec.web.volumes: volume name 'run' is already used, possibly by the controller; rename your volume"

# A setting without effect causes only a warning.
- spec:
    jvb: {ports: {tcp: 30301}, strategy: {type: static, maxReplicas: 4}}
    variables: {TURN_PASSWORD: x}
  warned: [spec.variables.TURN_PASSWORD, spec.jvb.strategy.maxReplicas, spec.jvb.ports.tcp]

# A mount needs a volume of its own component.
- spec:
    prosody:
      volumeMounts: [{name: data, mountPath: /x}]
      initContainers: [{name: a, volumeMounts: [{name: lost, mountPath: /x}]}]
    web: {volumeMounts: [{name: shm, mountPath: /x}]}
    jvb: {volumes: [{name: tmp}]}
    proxy: {volumeMounts: [{name: run, mountPath: /x}]}
  refused:
  - "spec.jvb.volumes: volume name 'tmp' is already used, possibly by the controller; rename your volume"
  - "spec.prosody.initContainers: there is no volume 'lost'; add it to spec.prosody.volumes"
  - "spec.proxy.volumeMounts: there is no volume 'run'; add it to spec.proxy.volumes"
  - "spec.web.volumeMounts: there is no volume 'shm'; add it to spec.web.volumes"

# Monitor labels must be valid and must not be reserved.
- spec: {monitorLabels: {release: a b, apps.jit.si/shard: x, example.org/team: "", a/b/c: ""}}
  refused:
  - "spec.monitorLabels: 'a/b/c: ' is not a valid label; use the form 'release: prometheus'"
  - "spec.monitorLabels: 'apps.jit.si/shard' is set by the controller; choose a key outside apps.jit.si and app.kubernetes.io"
  - "spec.monitorLabels: 'release: a b' is not a valid label; use the form 'release: prometheus'"

# Logins fail with Prosody of this release. Its other images work.
- {spec: {image: {tag: stable-11146-1}}, warned: [spec.image.tag]}
- {spec: {image: {tag: "stable-11146-1@sha256:0123"}}, warned: [spec.image.tag]}
- {spec: {image: {tag: stable-11146-2}}, warned: []}
- {spec: {image: {tag: stable-11248-1}}, warned: [spec.image.tag]}
- spec: {image: {tag: stable-11146-1}, prosody: {image: "r.org:5000/prosody:stable-11146-1"}}
  warned: [spec.prosody.image]
- {spec: {image: {tag: stable-11146-1}, prosody: {image: "r.org:5000/prosody"}}, warned: []}

# A disabled REST API. The component's `env` overrides `variables`.
- spec:
    variables: {COLIBRI_REST_ENABLED: "0", JICOFO_ENABLE_REST: "false"}
    jicofo: {env: [{name: JICOFO_ENABLE_REST, value: "true"}]}
  warned: [spec.variables.COLIBRI_REST_ENABLED]
- {spec: {jvb: {env: [{name: COLIBRI_REST_ENABLED, value: "false"}]}}, warned: [spec.jvb.env]}

# Restrictions of load balancers and shared bridges.
- spec: {jvb: {exposure: loadBalancer, strategy: {type: daemonset}}}
  refused:
  - "spec.jvb.exposure: a load balancer needs a separate port for each bridge, which a DaemonSet cannot provide; set 'type: static' or 'type: autoscaled' in 'strategy'"
- spec: {jvb: {service: {}}}
  refused:
  - "spec.jvb.service: requires 'exposure: loadBalancer'; set that or remove this field"
- spec: {jvb: {shared: true}}
  refused:
  - "spec.jvb.shared: a shared bridge uses the same password for all shards, but generated passwords differ per shard; set 'existingSecret'"

# Jigasi needs a SIP account, in a Secret or in variables that include the server. A transcriber needs none.
- {spec: {jigasi: {enabled: true}, variables: {JIGASI_SIP_URI: a@sip.org}}, warned: [spec.jigasi.sipSecret]}
- {spec: {jigasi: {enabled: true}, variables: {JIGASI_SIP_URI: a@sip.org, JIGASI_SIP_SERVER: sip.org}}, warned: []}
- {spec: {jigasi: {enabled: true, sipSecret: {name: sip}}}, warned: []}
- {spec: {jigasi: {enabled: true}, variables: {JIGASI_MODE: transcriber}}, warned: []}
- {spec: {jigasi: {enabled: false}}, warned: []}

# Media routers.
- spec: {media: {}}
  refused: ["spec.media: requires 'jvb.exposure: router' or 'turn.server'; set one of them or remove this field"]
- spec: {jvb: {exposure: router, strategy: {type: daemonset}, env: [{name: JDK_JAVA_OPTIONS, value: -Da=b}]}}
  refused:
  - "spec.jvb.env: JDK_JAVA_OPTIONS is set by the controller for bridges behind media routers; use JAVA_TOOL_OPTIONS instead"
  - "spec.jvb.exposure: media routers need a separate label for each bridge, which a DaemonSet cannot provide; set 'type: static' or 'type: autoscaled' in 'strategy'"
- {spec: {jvb: {exposure: router}, media: {port: 10000, service: {type: NodePort}}}, warned: [spec.media.port]}

# The TURN server.
- {spec: {turn: {host: t.org, server: {tlsSecretName: a}}, media: {replicas: 3, drain: 1h}}, warned: []}
- {spec: {turn: {host: m.org, port: 5349, server: {tlsSecretName: a}}}, warned: []}
- spec:
    turn:
      host: m.org
      secret: {name: a, key: b}
      server: {tlsSecretName: a, service: {type: ClusterIP, nodePort: 30443, loadBalancerClass: a}}
    jvb: {strategy: {type: daemonset}, env: [{name: JVB_ADVERTISE_IPS, value: 203.0.113.7}]}
    media: {port: 443, volumes: [{name: coturn}]}
    variables: {JDK_JAVA_OPTIONS: -Da=b}
  refused:
  - "spec.jvb.env: JVB_ADVERTISE_IPS would replace the address that 'turn.server' needs; use 'jvb.advertiseIPs' instead"
  - "spec.media.port: requires 'jvb.exposure: router'; set that or remove this field"
  - "spec.media.volumes: volume name 'coturn' is already used, possibly by the controller; rename your volume"
  - "spec.turn.host: port 443 of 'domain' serves the web application; use a separate name, such as 'turn.example.org'"
  - "spec.turn.secret: applies only to an external TURN server; remove this field or 'server'"
  - "spec.turn.server: media routers need a separate label for each bridge, which a DaemonSet cannot provide; set 'type: static' or 'type: autoscaled' in 'strategy'"
  - "spec.turn.server.service.loadBalancerClass: requires 'type: LoadBalancer'; set that or remove this field"
  - "spec.turn.server.service.nodePort: requires 'type: NodePort' or 'type: LoadBalancer'; set one of them or remove this field"
  - "spec.variables: JDK_JAVA_OPTIONS is set by the controller for bridges behind media routers; use JAVA_TOOL_OPTIONS instead"

# Autoscaling of shards.
- spec:
    autoscaling:
      maxShards: 3
      scaling:
        enableLaunch: false
        scheduledScaling: {enabled: true, periods: [{name: school, dayOfWeek: [1], startHour: 7, endHour: 9, scalingOptions: {minDesired: 4}}]}
  refused:
  - "spec.autoscaling.scaling.enableLaunch: does not apply to shards; remove it"
  - "spec.autoscaling.scaling.scheduledScaling.periods: the counts in period 'school' must be from 1 to 3; change them or raise 'maxShards'"
- {spec: {autoscaling: {maxShards: 3}, jvb: {strategy: {type: daemonset}, ports: {perNode: 2}}}, warned: [spec.jvb.ports.perNode]}

# Accounts.
- spec: {accounts: {secretName: people}, jwt: {appId: a, asapKeyServer: "https://k.org"}, variables: {AUTH_TYPE: ldap}}
  refused:
  - "spec.accounts: Prosody supports only one authentication method; set either 'accounts' or 'jwt'"
  - "spec.variables: AUTH_TYPE would disable 'accounts'; remove it"

# Characters that break the images' configuration files.
- spec:
    jvb: {stunServers: ['a"b:3478']}
    trustedProxies: [10.0.0.0/+8]
  refused:
  - "spec.jvb.stunServers: \"a\\\"b:3478\" is not a valid server address; use the form 'stun.example.org:3478'"
  - "spec.trustedProxies: '10.0.0.0/+8' is not an IP address or network; use the form '10.0.0.0/8'"
- spec:
    variables:
      CSP_HEADER: default-src 'self'
      DIALIN_NUMBERS_URL: https://a.org/it\'s
      ETHERPAD_PUBLIC_URL: $(PUBLIC_URL)/pad
      GLOBAL_CONFIG: a = "b"
      JWT_APP_ID: a"b
      JWT_ASAP_KEYSERVER: https://a.org
      ENABLE_AUTH: "1"
      AUTH_TYPE: jwt
      TOKEN_AUTH_URL: https://a.org/it's
  warned: [spec.variables.ETHERPAD_PUBLIC_URL, spec.variables.JWT_APP_ID, spec.variables.TOKEN_AUTH_URL]

# An overlay is checked against the schema of a pod template, even if its component is disabled.
- spec:
    jibri:
      podTemplate:
        spec:
          hostAlias: []
          image: x
          hostNetwork: "true"
          tolerations: {key: a}
          hostAliases: [{hostnames: [a]}]
          imagePullSecrets: [{name: a, $patch: delete}]
          securityContext: {$patch: merge}
          volumes: [{name: tmp, $patch: replace, emptyDir: {}}, {emptyDir: {}}, {name: run, $retainKeys: [name]}]
          containers:
          - name: jibri
            readynessProbe: null
            env: [{name: A, value: 1}]
            resources: {limits: {memory: 1GB}}
            startupProbe: {periodSeconds: 1.5, tcpSocket: {port: [1]}}
  refused:
  - "spec.jibri.podTemplate.spec.containers[jibri].env[A].value: must be a string; put a number, 'true' or 'false' in quotes"
  - "spec.jibri.podTemplate.spec.containers[jibri].readynessProbe: unknown field; did you mean 'readinessProbe'?"
  - "spec.jibri.podTemplate.spec.containers[jibri].resources.limits.memory: must be a quantity, such as 2, '500m' or '1Gi'"
  - "spec.jibri.podTemplate.spec.containers[jibri].startupProbe.periodSeconds: must be a whole number up to 2147483647, without quotes"
  - "spec.jibri.podTemplate.spec.containers[jibri].startupProbe.tcpSocket.port: must be a port's number or name"
  - "spec.jibri.podTemplate.spec.hostAlias: unknown field; did you mean 'hostAliases'?"
  - "spec.jibri.podTemplate.spec.hostAliases[0].ip: is required; add it"
  - "spec.jibri.podTemplate.spec.hostNetwork: must be true or false, without quotes"
  - "spec.jibri.podTemplate.spec.image: unknown field; check its spelling and indentation"
  - "spec.jibri.podTemplate.spec.imagePullSecrets[0]: this list is replaced as a whole; list the items to keep instead"
  - "spec.jibri.podTemplate.spec.securityContext.$patch: is not supported; use '$patch: replace' or '$patch: delete'"
  - "spec.jibri.podTemplate.spec.tolerations: must be a list"
  - "spec.jibri.podTemplate.spec.volumes[1]: has no 'name', which identifies the items of this list; add it"
  - "spec.jibri.podTemplate.spec.volumes[run].$retainKeys: is not supported; use '$patch: replace' or '$patch: delete'"
  - "spec.jibri.podTemplate.spec.volumes[tmp]: '$patch: replace' in a list replaces the whole list, and must be an item of its own; to replace one item, list it with '$patch: delete' and then again with its new fields"
# The API server would refuse these pods. Equal amounts in different units are valid.
- spec:
    jvb: {resources: {requests: {memory: 2Gi, cpu: 300m}, limits: {memory: 1Gi, cpu: "0.3"}}}
    proxy: {resources: {requests: {memory: 1GB}, limits: {cpu: "-1"}}}
  refused:
  - "spec.jvb.resources.requests.memory: must not exceed its limit"
  - "spec.proxy.resources.limits.cpu: must be a quantity, such as 2, '500m' or '1Gi'"
  - "spec.proxy.resources.requests.memory: must be a quantity, such as 2, '500m' or '1Gi'"
# An overlay must not remove or change what the controller relies on.
- spec:
    podTemplate:
      metadata: {name: x, labels: {apps.jit.si/shard: null, team: a b}, annotations: {$patch: replace}}
      spec: {restartPolicy: Never, serviceAccount: x, containers: [{name: shipper, image: x}]}
    jicofo: {podTemplate: {spec: {$patch: replace}}}
    jvb: {podTemplate: {spec: {containers: [{name: jvb, ports: [{containerPort: 10000, protocol: UDP}]}]}}}
    proxy: {podTemplate: {spec: {containers: [{name: proxy, $patch: delete}]}}}
  refused:
  - "spec.jicofo.podTemplate.spec: has contents that the controller needs, so they cannot be deleted or replaced; change single fields instead"
  - "spec.jvb.podTemplate.spec.containers[jvb].ports: the controller chooses the UDP port of each bridge; use 'jvb.ports' and 'jvb.exposure'"
  - "spec.podTemplate.metadata.annotations: has contents that the controller needs, so they cannot be deleted or replaced; change single fields instead"
  - "spec.podTemplate.metadata.labels: 'apps.jit.si/shard' is set by the controller; choose a key outside apps.jit.si and app.kubernetes.io"
  - "spec.podTemplate.metadata.labels: 'team: a b' is not a valid label; use the form 'example.org/team: video'"
  - "spec.podTemplate.metadata.name: cannot be set; the metadata may have only 'labels' and 'annotations'"
  - "spec.podTemplate.spec.containers[shipper]: no component has this container; use one of coturn, etherpad, jibri, jicofo, jigasi, jvb, media, prosody, proxy, sip-jibri, subtitles, visitors, web, whiteboard, or add a sidecar to 'initContainers' with 'restartPolicy: Always'"
  - "spec.podTemplate.spec.restartPolicy: is set by the controller; remove it"
  - "spec.podTemplate.spec.serviceAccount: is deprecated; use 'serviceAccountName'"
  - "spec.proxy.podTemplate.spec.containers: has contents that the controller needs, so they cannot be deleted or replaced; change single fields instead"
# An overlay cannot bypass the checks of variables, or prevent the controller's files from being mounted.
- spec:
    prosody: {podTemplate: {spec: {containers: [{name: prosody, env: [{name: GLOBAL_CONFIG, value: x}]}]}}}
    web:
      podTemplate:
        spec:
          volumes: [{name: custom, configMap: {name: custom}}]
          containers: [{name: web, volumeMounts: [{name: custom, mountPath: /config/nginx-custom/}]}]
  refused:
  - "spec.prosody.podTemplate.spec.containers[prosody].env[GLOBAL_CONFIG]: the controller needs to know this variable's value; set it in the component's own 'env' field"
  - "spec.web.podTemplate.spec.containers[web].volumeMounts[/config/nginx-custom/]: is read-only, so the controller cannot mount /config/nginx-custom/real-ip.conf into it; mount your files individually with 'subPath'"
- spec:
    jigasi: {enabled: true, sipSecret: {name: sip}, podTemplate: {spec: {containers: [{name: jigasi, image: mirror/jigasi}]}}}
  warned: ["spec.jigasi.podTemplate.spec.initContainers[prosody-is-ready]"]
# Errors that show only after the merge are reported at the overlay that causes them.
- spec:
    podTemplate:
      spec:
        containers: [{name: prosody, readinessProbe: {tcpSocket: {port: c2s}}}]
    jvb:
      exposure: router
      podTemplate:
        spec:
          containers:
          - {name: shipper, image: x}
          - {name: jvb, livenessProbe: {periodSeconds: 5}, env: [{name: JDK_JAVA_OPTIONS, value: x}]}
    jicofo:
      podTemplate:
        spec:
          initContainers: [{name: jicofo, image: x}]
          containers:
          - name: jicofo
            env: [{name: JICOFO_AUTH_PASSWORD, value: x}]
            envFrom: [{secretRef: {name: a}}]
            ports: [{containerPort: 1, name: http}]
            startupProbe: {tcpSocket: {port: "8888"}}
    web:
      podTemplate:
        spec:
          volumes: [{name: tmp, hostPath: {path: /tmp}}, {name: run, $patch: delete}]
          containers: [{name: nginx}]
    proxy:
      podTemplate:
        spec:
          containers: [{name: proxy, ports: [{containerPort: 8080, $patch: delete}], startupProbe: {httpGet: {path: /}}}]
  refused:
  - "spec.jicofo.podTemplate.spec.containers[jicofo].envFrom: would replace the existing sources of variables; use the component's own 'envFrom' field"
  - "spec.jicofo.podTemplate.spec.containers[jicofo].env[JICOFO_AUTH_PASSWORD]: has both 'value' and 'valueFrom' after the merge; set one of them to '{$patch: delete}'"
  - "spec.jicofo.podTemplate.spec.containers[jicofo].ports: two ports are named 'http'; rename yours"
  - "spec.jicofo.podTemplate.spec.containers[jicofo].startupProbe.tcpSocket.port: the container has no port named '8888'; use a number without quotes"
  - "spec.jicofo.podTemplate.spec.initContainers[jicofo]: this name is used in both 'containers' and 'initContainers'; rename your container"
  - "spec.jvb.podTemplate.spec.containers[jvb].env[JDK_JAVA_OPTIONS]: is already set; use JAVA_TOOL_OPTIONS instead"
  - "spec.jvb.podTemplate.spec.containers[jvb].livenessProbe: has no action; add 'exec', 'httpGet' or 'tcpSocket'"
  - "spec.jvb.podTemplate.spec.containers[shipper]: another container would keep the pod running after its main container has exited; move it to 'initContainers' and set 'restartPolicy: Always' (Kubernetes 1.29 or later)"
  - "spec.podTemplate.spec.containers[prosody].readinessProbe: has the actions 'httpGet' and 'tcpSocket' after the merge; add '$patch: replace' to discard the existing settings"
  - "spec.proxy.podTemplate.spec.containers[proxy].ports: port 8080 must keep the name 'http', by which Services and probes refer to it"
  - "spec.proxy.podTemplate.spec.containers[proxy].startupProbe.httpGet.port: must be a port's name or a number from 1 to 65535"
  - "spec.web.podTemplate.spec.containers[nginx]: has no 'image'; add it, or to change the controller's container, name it 'web'"
  - "spec.web.podTemplate.spec.containers[web].volumeMounts[/run]: there is no volume 'run'; add it to 'volumes', or delete the mount"
  - "spec.web.podTemplate.spec.volumes[tmp]: has the sources 'emptyDir' and 'hostPath' after the merge; rename your volume, or set the existing source to '{$patch: delete}'"
# Overlays that can interrupt calls or expose ports cause warnings.
- spec:
    jvb:
      podTemplate:
        spec:
          hostNetwork: true
          terminationGracePeriodSeconds: 30
          containers: [{name: jvb, lifecycle: null, resources: {limits: {memory: 1Gi}}}]
  warned:
  - spec.jvb.podTemplate.spec.containers[jvb].lifecycle.preStop
  - spec.jvb.podTemplate.spec.containers[jvb].resources
  - spec.jvb.podTemplate.spec.hostNetwork
  - spec.jvb.podTemplate.spec.terminationGracePeriodSeconds
# A component can mount a volume from the overlay for all pods.
- spec:
    podTemplate: {spec: {volumes: [{name: shared, emptyDir: {}}]}}
    web: {volumeMounts: [{name: shared, mountPath: /shared}]}
  warned: []

# Visitors.
- spec:
    visitors: {nodes: 0, env: [{name: PROSODY_VISITOR_INDEX, value: "1"}]}
    variables: {VISITORS_MAX_VISITORS_PER_NODE: "9"}
    accounts: {secretName: users}
    web: {volumes: [{name: mine}], volumeMounts: [{name: mine, mountPath: /config/nginx-custom/}]}
  refused:
  - "spec.variables.VISITORS_MAX_VISITORS_PER_NODE: conflicts with 'visitors'; remove it, and set 'nodes', 'after' and 'perNode' in 'visitors'"
  - "spec.visitors: a login is required, but visitor nodes check none, so anyone could watch a conference; to allow that, set 'guests: true' in 'accounts'; otherwise remove 'visitors'"
  - "spec.visitors.env: the controller sets PROSODY_VISITOR_INDEX for each node; remove it"
  - "spec.visitors.nodes: must be a number from 1 to 32"
  - "spec.web.volumeMounts: '/config/nginx-custom/' would hide /config/nginx-custom/visitors.conf, which routes visitors; mount each of your files with 'subPath' instead"
- spec:
    visitors: {perNode: 2001}
    accounts: {secretName: users, guests: true}
    prosody: {customProsodyConfigCM: {name: mine}}
    variables: {OCTO_BRIDGE_SELECTION_STRATEGY: SplitBridgeSelectionStrategy}
  warned: [spec.visitors.perNode, spec.variables.OCTO_BRIDGE_SELECTION_STRATEGY, spec.visitors]

# Machines outside the cluster.
- spec:
    outside: {from: [10.0.0.0/33], service: {type: ClusterIP, externalTrafficPolicy: Local, loadBalancerClass: a}}
  refused:
  - "spec.outside: machines use the same passwords for all shards, but generated passwords differ per shard; set 'existingSecret'"
  - "spec.outside.from: '10.0.0.0/33' is not an IP address or network; use the form '10.20.0.0/16'"
  - "spec.outside.service.externalTrafficPolicy: requires 'type: NodePort' or 'type: LoadBalancer'; set one of them or remove this field"
  - "spec.outside.service.loadBalancerClass: requires 'type: LoadBalancer'; set that or remove this field"
- spec:
    existingSecret: a
    outside: {from: [10.0.0.0/8]}
    prosody: {podTemplate: {spec: {containers: [{name: prosody, startupProbe: {tcpSocket: {port: xmpp-0}}}]}}}
  refused:
  - "spec.prosody.podTemplate: with 'outside', Prosody's XMPP port has a different name in each shard; use 'port: 5222'"
- spec: {shards: 2, existingSecret: a, outside: {from: [0.0.0.0/0], ports: 2}}
  warned: [spec.outside.from, spec.outside.ports]
