{{- include "roompin.restoreStrings" . }}
{{- if .Values.proxy.enabled }}
{{- $part := dict "root" . "component" "proxy" }}
{{- $name := printf "%s-proxy" (include "roompin.name" .) }}
{{- $p := .Values.proxy }}
{{- if and $p.existingSecret (or $p.existingMeshKeySecret $p.existingAdminTokenSecret) }}
{{- fail "proxy.existingSecret replaces proxy.existingMeshKeySecret and proxy.existingAdminTokenSecret: set only one kind" }}
{{- end }}
{{- $generatesRoomKey := and (not $p.existingSecret) (eq (include "roompin.generatesRoomKey" .) "true") }}
{{- $config := include "roompin.proxyConfig" (dict "root" . "generatesRoomKey" $generatesRoomKey) }}
{{- $ports := include "roompin.proxyPorts" . | fromJson }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
data:
  roompin.yaml: |
    {{- $config | nindent 4 }}
{{- if not (or $p.existingSecret $p.existingMeshKeySecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-mesh-key
  labels: {{- include "roompin.labels" $part | nindent 4 }}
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
  labels: {{- include "roompin.labels" $part | nindent 4 }}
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
  labels: {{- include "roompin.labels" $part | nindent 4 }}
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
  labels: {{- include "roompin.labels" $part | nindent 4 }}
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
    matchLabels: {{- include "roompin.selector" $part | nindent 6 }}
  {{- $pod := include "roompin.proxyPod" (dict "name" $name "values" $p "config" $config "ports" $ports "generatesRoomKey" $generatesRoomKey) }}
  template: {{- include "roompin.pod" (dict "part" $part "pod" $pod) | nindent 4 }}
---
# Replicas discover each other through this Service, even before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-mesh
  labels: {{- include "roompin.labels" $part | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "roompin.selector" $part | nindent 4 }}
  ports:
    - {name: mesh, port: 7946, targetPort: mesh, protocol: TCP}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" (merge (dict "labels" $p.service.labels) $part) | nindent 4 }}
  {{- with $p.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "roompin.serviceFields" $p.service | nindent 2 }}
  ipFamilyPolicy: PreferDualStack
  selector: {{- include "roompin.selector" $part | nindent 4 }}
  ports:
    {{- range $port, $number := dict "http" $p.service.port "https" ($p.service.httpsPort | default 443) }}
    {{- if hasKey $ports $port }}
    - name: {{ $port }}
      port: {{ $number }}
      targetPort: {{ $port }}
      protocol: TCP
      {{- with index ($p.service.nodePorts | default dict) $port }}
      nodePort: {{ . }}
      {{- end }}
    {{- end }}
    {{- end }}
---
{{ include "roompin.disruptionBudget" $part }}
{{- if $p.ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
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
{{- end }}

{{- define "roompin.proxyPod" }}
{{- $p := .values }}
annotations:
  checksum/config: {{ sha256sum .config | quote }}
  # The snapshot volume must not stop the cluster autoscaler from removing a node.
  cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
spec:
  serviceAccountName: {{ .name }}
  terminationGracePeriodSeconds: {{ $p.terminationGracePeriodSeconds }}
container:
  command: [/usr/local/bin/roompin-proxy]
  args: [run, --config=/etc/roompin/roompin.yaml]
  env: [{name: ROOMPIN_ADVERTISE, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
  ports:
    {{- range $port := list "http" "admin" "mesh" "https" }}
    {{- with index $.ports $port }}
    - {name: {{ $port }}, containerPort: {{ . }}}
    {{- end }}
    {{- end }}
  volumeMounts:
    - {name: config, mountPath: /etc/roompin/roompin.yaml, subPath: roompin.yaml, readOnly: true}
    - {name: secrets, mountPath: /etc/roompin/secrets, readOnly: true}
    - {name: data, mountPath: /var/lib/roompin}
probePort: admin
volumes:
  - name: config
    configMap: {name: {{ .name }}}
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
        - secret: {name: {{ $p.existingMeshKeySecret | default (printf "%s-mesh-key" .name) | quote }}}
        - secret: {name: {{ $p.existingAdminTokenSecret | default (printf "%s-admin" .name) | quote }}}
        {{- end }}
        {{- if .generatesRoomKey }}
        - secret: {name: {{ .name }}-room-key, items: [{key: room.key, path: generated-room.key}]}
        {{- end }}
        {{- with $p.existingShardKeySecret }}
        - secret: {name: {{ . | quote }}, items: [{key: shard.key, path: shard.key}]}
        {{- end }}
  # Keeps the snapshot across container restarts. A new pod receives the pins from the other replicas.
  - name: data
    emptyDir: {sizeLimit: 1Gi}
{{- end }}
