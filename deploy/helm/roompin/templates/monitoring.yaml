{{- include "roompin.restoreStrings" . }}
{{- $part := dict "root" . "component" "monitoring" }}
{{- $monitored := merge (dict "labels" .Values.monitoring.labels) $part }}
{{- $name := include "roompin.name" . }}
{{- $disabled := .Values.monitoring.disabledAlerts | default list }}
{{- if not (kindIs "slice" $disabled) }}{{ fail "monitoring.disabledAlerts must be a list of names" }}{{ end }}
{{- $unknown := $disabled }}
{{- $groups := list }}
{{- range $group := (.Files.Get "files/alerts.yaml" | fromYaml).groups }}
{{- $rules := list }}
{{- range $group.rules }}
{{- $unknown = without $unknown .alert }}
{{- if not (has .alert $disabled) }}{{ $rules = append $rules . }}{{ end }}
{{- end }}
{{- if $rules }}{{ $groups = append $groups (set $group "rules" $rules) }}{{ end }}
{{- end }}
{{- with $unknown }}{{ fail (printf "monitoring.disabledAlerts: there is no alert named %s; see docs/alerts.md" (join " or " .)) }}{{ end }}
{{- if .Values.monitoring.alerts }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name | quote }}
  labels: {{- include "roompin.labels" $monitored | nindent 4 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- range $component := list "controller" "proxy" "machines" }}
{{- $values := index $.Values $component | default dict }}
{{- $isProxy := eq $component "proxy" }}
{{- if and $values.enabled ($isProxy | ternary $values $.Values.monitoring).podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-{{ $component }}
  labels: {{- include "roompin.labels" (merge (dict "component" ($isProxy | ternary "proxy" "monitoring")) $monitored) | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "roompin.selector" (dict "root" $ "component" $component) | nindent 6 }}
  podMetricsEndpoints:
    {{- /* The controller's label `namespace` is that of a Jitsi, and must not be replaced with the pod's. */}}
    - {port: {{ $isProxy | ternary "admin" "http" }}, path: /metrics, honorLabels: {{ eq $component "controller" }}}
{{- end }}
{{- end }}
{{- if .Values.monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboards
  labels:
    {{- include "roompin.labels" $part | nindent 4 }}
    grafana_dashboard: "1"
data:
  {{- (.Files.Glob "files/dashboards/*.json").AsConfig | nindent 2 }}
{{- end }}
