{{- include "roompin.restoreStrings" . }}
{{- $labels := dict "root" . "component" "monitoring" }}
{{- $name := include "roompin.name" . }}
{{- if .Values.monitoring.alerts }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "roompin.labels" $labels | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
{{- range $component := list "controller" "machines" }}
{{- if and $.Values.monitoring.podMonitor (index $.Values $component | default dict).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-{{ $component }}
  labels:
    {{- include "roompin.labels" $labels | nindent 4 }}
    {{- with $.Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "roompin.selector" (dict "root" $ "component" $component) | nindent 6 }}
  podMetricsEndpoints:
    {{- /* The controller's label `namespace` is that of a Jitsi, and must not be replaced with the pod's. */}}
    - {port: http, path: /metrics, honorLabels: {{ eq $component "controller" }}}
{{- end }}
{{- end }}
{{- if .Values.monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboards
  labels:
    {{- include "roompin.labels" $labels | nindent 4 }}
    grafana_dashboard: "1"
data:
  {{- (.Files.Glob "files/dashboards/*.json").AsConfig | nindent 2 }}
{{- end }}
