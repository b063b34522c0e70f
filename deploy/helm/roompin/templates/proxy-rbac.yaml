{{- include "roompin.restoreStrings" . }}
{{- if and .Values.proxy.enabled (ne (toString .Values.proxy.createRoles) "false") }}
{{- $part := dict "root" . "component" "proxy" }}
{{- $account := printf "%s-proxy" (include "roompin.name" .) }}
{{- $config := include "roompin.proxyConfig" (dict "root" . "generatesRoomKey" false) | fromYaml }}
{{- $media := (include "roompin.proxySections" . | fromJson).media | default dict }}
{{- $pods := ($media.bridges | default dict).kubernetes | default list }}
{{- if kindIs "map" $media.peers }}{{ $pods = append $pods $media.peers }}{{ end }}
{{- /* The resources to read, by namespace. Pods can have secrets in their variables, so they are readable only if needed. */}}
{{- $needs := dict }}
{{- range $resource, $sources := dict "services" $config.shards.kubernetes "pods" $pods }}
{{- range $source := $sources }}
{{- $source = $source | default dict }}
{{- if not $source.kubeconfig }}
{{- $namespace := $source.namespace | default $.Release.Namespace | toJson | trimAll "\"" }}
{{- $resources := append (get $needs $namespace | default list) $resource }}
{{- $_ := set $needs $namespace (empty $source.pod_label | ternary $resources (append $resources "pods") | uniq) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $namespace, $resources := $needs }}
{{- $metadata := dict "name" $account "labels" (include "roompin.labels" $part | fromYaml) }}
{{- if ne $namespace $.Release.Namespace }}
{{- /* Releases in several namespaces can have the same name. */}}
{{- $metadata = merge (dict "name" (printf "%s-%s" $.Release.Namespace $account) "namespace" $namespace) $metadata }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
  - {apiGroups: [""], resources: {{ toJson $resources }}, verbs: [get, list, watch]}
  {{- if has "services" $resources }}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $metadata.name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
{{- end }}
