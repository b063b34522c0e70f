{{- include "roompin.restoreStrings" . }}
{{- if .Values.proxy.enabled }}
{{- $labels := dict "root" . "component" "proxy" }}
{{- $name := printf "%s-proxy" (include "roompin.name" .) }}
{{- $p := .Values.proxy }}
{{- $forced := dict
      "listen" "[::]:8080"
      "admin" (dict "address" "[::]:9090" "token_file" "/etc/roompin/secrets/token")
      "cluster" (dict "listen" "[::]:7946" "key_file" "/etc/roompin/secrets/mesh.key"
                      "peers" (list (printf "%s-mesh.%s.svc:7946" $name .Release.Namespace))) }}
{{- if $p.existingShardKeySecret }}
{{- $_ := set $forced "shard_module" (dict "key_file" "/etc/roompin/secrets/shard.key") }}
{{- end }}
{{- $default := dict "log" (dict "format" "json") }}
{{- if and $p.ingress.host (not (hasPrefix "*" $p.ingress.host)) (kindIs "map" (dig "jitsi" dict $p.config)) }}
{{- $_ := set $default "jitsi" (dict "domain" $p.ingress.host) }}
{{- end }}
{{- $generatesRoomKey := false }}
{{- if $p.existingSecret }}
{{- if or $p.existingMeshKeySecret $p.existingAdminTokenSecret }}
{{- fail "proxy.existingSecret replaces proxy.existingMeshKeySecret and proxy.existingAdminTokenSecret: set only one kind" }}
{{- end }}
{{- $_ := set $default "rooms" (dict "key_file" "/etc/roompin/secrets/room.key") }}
{{- else if include "roompin.generatesRoomKey" . }}
{{- $generatesRoomKey = true }}
{{- $_ := set $default "rooms" (dict "key_file" "/etc/roompin/secrets/generated-room.key") }}
{{- end }}
{{- /* This default is not in values.yaml, because Helm would merge it with the sources that the user sets. */}}
{{- $shards := $p.config.shards | default dict }}
{{- if not (or $shards.static $shards.dns $shards.kubernetes) }}
{{- $_ := set $default "shards" (dict "kubernetes" (list (dict "selector" "app.kubernetes.io/component=web"))) }}
{{- end }}
{{- $config := mergeOverwrite $default (deepCopy $p.config) $forced }}
{{- /* Only the volume is writable. */}}
{{- if kindIs "map" $config.snapshot }}
{{- $_ := set $config.snapshot "path" "/var/lib/roompin/pins" }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    {{- /* Pods can have secrets in their variables, so they are readable only if discovery needs their labels. */}}
    resources: [services{{ if contains "\"pod_label\"" (toJson .Values.proxy.config) }}, pods{{ end }}]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
data:
  roompin.yaml: |
    {{- toYaml $config | nindent 4 }}
{{- if not (or $p.existingSecret $p.existingMeshKeySecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-mesh-key
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
data:
  mesh.key: {{ include "roompin.kept" (dict "root" $ "secret" (printf "%s-mesh-key" $name) "key" "mesh.key"
                "new" (randBytes 32 | b64enc)) }}
{{- end }}
{{- if not (or $p.existingSecret $p.existingAdminTokenSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-admin
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
data:
  token: {{ include "roompin.kept" (dict "root" $ "secret" (printf "%s-admin" $name) "key" "token"
             "new" (randAlphaNum 48 | b64enc)) }}
{{- end }}
{{- if $generatesRoomKey }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-room-key
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
  annotations:
    # Running pods need the key even after a change to a chart that does not know it.
    helm.sh/resource-policy: keep
data:
  room.key: {{ include "roompin.kept" (dict "root" $ "secret" (printf "%s-room-key" $name) "key" "room.key"
                "new" (randAlphaNum 48 | b64enc)) }}
{{- end }}
{{- /* A StatefulSet would stop the only pod, and lose its pins, before it starts the next. A Deployment stays when
replicas are added, because a change of the kind replaces all pods at once. */}}
{{- $isDeployment := or (eq (int $p.replicas) 1) (lookup "apps/v1" "Deployment" .Release.Namespace $name) }}
---
apiVersion: apps/v1
kind: {{ if $isDeployment }}Deployment{{ else }}StatefulSet{{ end }}
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
spec:
  replicas: {{ $p.replicas }}
  {{- if $isDeployment }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: {{ if gt (int $p.replicas) 1 }}1{{ else }}0{{ end }}}
  {{- else }}
  serviceName: {{ $name }}-mesh
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels: {{- include "roompin.selector" $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- include "roompin.podLabels" (dict "labels" $labels "values" $p) | nindent 8 }}
      annotations:
        checksum/config: {{ toYaml $config | sha256sum }}
        # The snapshot volume must not stop the cluster autoscaler from removing a node.
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
        {{- with $p.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: {{ $p.terminationGracePeriodSeconds }}
      {{- include "roompin.podFields" $p | nindent 6 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: proxy
          image: {{ include "roompin.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/local/bin/roompin-proxy]
          args: [run, --config=/etc/roompin/roompin.yaml]
          env:
            - name: ROOMPIN_ADVERTISE
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: http, containerPort: 8080}
            - {name: admin, containerPort: 9090}
            - {name: mesh, containerPort: 7946}
          # With the default timeout of 1 s, a busy node would kill all replicas at once.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 20
            timeoutSeconds: 5
            failureThreshold: 9
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{- toYaml $p.resources | nindent 12 }}
          securityContext: {{- include "roompin.containerSecurity" $p | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/roompin/roompin.yaml, subPath: roompin.yaml, readOnly: true}
            - {name: secrets, mountPath: /etc/roompin/secrets, readOnly: true}
            - {name: data, mountPath: /var/lib/roompin}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: secrets
          projected:
            # Mode 0440 in decimal, because YAML 1.2 does not treat a leading zero as octal.
            defaultMode: 288
            sources:
              {{- if $p.existingSecret }}
              - secret:
                  name: {{ $p.existingSecret | quote }}
                  items: [{key: mesh.key, path: mesh.key}, {key: room.key, path: room.key}, {key: token, path: token}]
              {{- else }}
              - secret: {name: {{ $p.existingMeshKeySecret | default (printf "%s-mesh-key" $name) | quote }}}
              - secret: {name: {{ $p.existingAdminTokenSecret | default (printf "%s-admin" $name) | quote }}}
              {{- end }}
              {{- if $generatesRoomKey }}
              - secret: {name: {{ $name }}-room-key, items: [{key: room.key, path: generated-room.key}]}
              {{- end }}
              {{- with $p.existingShardKeySecret }}
              - secret: {name: {{ . | quote }}, items: [{key: shard.key, path: shard.key}]}
              {{- end }}
        # Keeps the snapshot across container restarts. A new pod receives the pins from the other replicas.
        - name: data
          emptyDir: {sizeLimit: 1Gi}
      {{- with $p.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $p.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if $p.affinity }}
        {{- toYaml $p.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "roompin.selector" $labels | nindent 20 }}
        {{- end }}
---
# Replicas discover each other through this Service, even before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-mesh
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "roompin.selector" $labels | nindent 4 }}
  ports:
    - {name: mesh, port: 7946, targetPort: mesh, protocol: TCP}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
  {{- with $p.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $p.service.type }}
  ipFamilyPolicy: PreferDualStack
  selector: {{- include "roompin.selector" $labels | nindent 4 }}
  ports:
    - {name: http, port: {{ $p.service.port }}, targetPort: http, protocol: TCP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "roompin.selector" $labels | nindent 6 }}
{{- if $p.ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
  annotations:
    # WebSockets are idle between keep-alives, and nginx would close them after a minute by default.
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
    {{- with $p.ingress.annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- with $p.ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- if $p.ingress.tlsSecretName }}
  tls:
    - hosts: [{{ required "proxy.ingress.host is missing" $p.ingress.host | quote }}]
      secretName: {{ $p.ingress.tlsSecretName | quote }}
  {{- end }}
  rules:
    - host: {{ required "proxy.ingress.host is missing" $p.ingress.host | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ $name }}, port: {name: http}}
{{- end }}
{{- if $p.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "roompin.labels" $labels | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "roompin.selector" $labels | nindent 6 }}
  podMetricsEndpoints:
    - {port: admin, path: /metrics}
{{- end }}
{{- end }}
