{{- include "roompin.restoreStrings" . }}
{{- if .Values.controller.enabled }}
{{- $part := dict "root" . "component" "controller" }}
{{- $name := printf "%s-controller" (include "roompin.name" .) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
  {{- with .Values.controller.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {{- include "roompin.selector" $part | nindent 6 }}
  template: {{- include "roompin.pod" (dict "part" $part "pod" (include "roompin.controllerPod" .)) | nindent 4 }}
---
{{ include "roompin.disruptionBudget" $part }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
spec:
  selector: {{- include "roompin.selector" $part | nindent 4 }}
  ports:
    - {name: http, port: 9090, targetPort: http, protocol: TCP}
    - {name: rest, port: 3000, targetPort: rest, protocol: TCP}
{{- end }}

{{- define "roompin.controllerPod" }}
{{- $name := printf "%s-controller" (include "roompin.name" .) }}
{{- $c := .Values.controller }}
annotations: {kubectl.kubernetes.io/default-container: controller}
spec: {serviceAccountName: {{ $name }}}
container:
  command: [/usr/local/bin/roompin-controller]
  args:
    - run
    - --listen=[::]:9090
    {{- if $c.clusterWide }}
    - --all-namespaces
    {{- end }}
    - --log-format={{ $c.logFormat }}
    - --log-level={{ include "roompin.logLevel" $c.logLevel }}
    {{- if $c.rest.autoscalerMetrics }}
    - --autoscaler-metrics
    {{- end }}
    {{- with $c.extraArgs }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  env:
    - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
    - {name: POD_SERVICE_ACCOUNT, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
    # URL to which recorders send their webhooks.
    - {name: ROOMPIN_WEBHOOK_URL, value: "http://{{ $name }}.{{ .Release.Namespace }}.svc:3000"}
    {{- include "roompin.restEnv" $c.rest | nindent 4 }}
  ports:
    - {name: http, containerPort: 9090}
    # REST API for groups, sidecars and recorder webhooks.
    - {name: rest, containerPort: 3000}
probePort: http
# The controller deploys proxies of its own version.
finalEnv: [{name: ROOMPIN_PROXY_IMAGE, value: {{ include "roompin.image" . | quote }}}]
{{- end }}
