{{- include "roompin.restoreStrings" . }}
{{- $n := .Values.networkPolicy | default dict }}
{{- range $component := list "controller" "proxy" "machines" }}
{{- $values := index $.Values $component | default dict }}
{{- $part := dict "root" $ "component" $component }}
{{- /* Policies add up, so a rule for all clients would open an unprotected API that another policy has closed. */}}
{{- $isUnprotected := and (has (toString ($values.rest | default dict).protected | lower) (list "false" "off" "no" "f" "0")) (not $n.restFrom) }}
{{- if and $values.enabled (ne (toString $n.enabled) "false") (not $isUnprotected) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- /* A Jitsi with the release's name has a policy named RELEASE-proxy, and so may an operator's own policy. */}}
  name: {{ include "roompin.name" $ }}-{{ $component }}-ports
  labels: {{- include "roompin.labels" $part | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "roompin.selector" $part | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9090, protocol: TCP}]
      from:
        {{- with $n.metricsFrom }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - {namespaceSelector: {}, podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}}
        {{- end }}
        {{- if eq $component "machines" }}
        # Media routers read the list of bridges.
        - podSelector: {}
        - {namespaceSelector: {}, podSelector: {matchLabels: {app.kubernetes.io/name: roompin, app.kubernetes.io/component: proxy}}}
        {{- end }}
    {{- if eq $component "proxy" }}
    {{- $ports := include "roompin.proxyPorts" $ | fromJson }}
    - ports:
        - {port: {{ $ports.mesh }}, protocol: TCP}
        {{- with $ports.mediaPeers }}
        - {port: {{ . }}, protocol: UDP}
        {{- end }}
      from:
        - podSelector:
            matchLabels: {{- include "roompin.selector" $part | nindent 14 }}
    - ports:
        {{- range compact (list $ports.http $ports.https) }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
      {{- with $n.clientsFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with $ports.haproxy }}
    # The proxy itself admits only `haproxy.allow`.
    - ports: [{port: {{ . }}, protocol: TCP}]
    {{- end }}
    {{- with $ports.media }}
    - ports: [{port: {{ . }}, protocol: UDP}]
    {{- end }}
    {{- else }}
    - ports: [{port: 3000, protocol: TCP}]
      {{- with $n.restFrom }}
      from:
        {{- toYaml . | nindent 8 }}
        {{- if eq $component "controller" }}
        # Recorders send their webhooks to this port.
        - podSelector:
            matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [jibri, sip-jibri]}]
          {{- if $values.clusterWide }}
          namespaceSelector: {}
          {{- end }}
        {{- end }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
