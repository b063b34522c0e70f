# Overlays for every kind of pod, with OpenShift's security context and with the spellings that Kubernetes allows.
apiVersion: apps.jit.si/v1alpha1
kind: Jitsi
metadata: {name: meet, namespace: jitsi}
spec:
  domain: meet.example.org
  turn: {host: turn.example.org, server: {tlsSecretName: turn-tls}}
  podTemplate:
    metadata:
      labels: {example.org/team: video}
    spec:
      securityContext: {$patch: replace, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      # The API server omits this value.
      hostNetwork: false
      volumes: [{name: certificates, configMap: {name: certificates}}]
      containers:
      - name: prosody
        volumeMounts: [{name: certificates, mountPath: /certificates, readOnly: false}]
      - name: coturn
        env: [{name: EXAMPLE, value: "1"}]
      initContainers:
      - name: prosody-is-ready
        resources: {$patch: replace, requests: {cpu: 0.01}}
  jvb:
    podTemplate:
      spec:
        hostAliases: [{ip: 10.0.0.7, hostnames: [stats.internal]}]
        containers: [{name: jvb, readinessProbe: {periodSeconds: 10}}]
        initContainers:
        - name: shipper
          image: example/shipper
          restartPolicy: Always
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  jibri:
    enabled: true
    podTemplate:
      spec:
        volumes:
        - {name: recordings, emptyDir: {$patch: delete}, persistentVolumeClaim: {claimName: recordings}}
  jigasi:
    enabled: true
    sipSecret: {name: sip}
    podTemplate:
      spec:
        containers: [{name: jigasi, livenessProbe: null}]
  web:
    externalScaling: true
    podTemplate:
      metadata:
        annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: null}
      spec:
        containers:
        - name: exporter
          image: example/exporter
          ports: [{name: metrics, containerPort: 9113}]
          readinessProbe: {httpGet: {port: metrics}, initialDelaySeconds: 0}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        - name: web
          resources: {limits: {cpu: 1, memory: 1024Mi}}
          env: [{name: ENABLE_HTTP_REDIRECT, $patch: delete}]
          livenessProbe: {$patch: replace, httpGet: {path: /, port: http}}
  proxy:
    podTemplate:
      spec: {dnsConfig: {options: [{name: ndots, value: "2"}]}}
  media:
    podTemplate:
      spec:
        containers: [{name: coturn, resources: {limits: {memory: 1Gi}}}]
