{{- include "roompin.restoreStrings" . }}
{{- if and .Values.controller.enabled (ne (toString .Values.controller.createRoles) "false") }}
{{- $part := dict "root" . "component" "controller" }}
{{- $name := printf "%s-controller" (include "roompin.name" .) }}
{{- $wide := .Values.controller.clusterWide }}
{{- /* `make manifest` copies these rules to kustomize. A test fails if a rule is unused or missing. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ ternary "ClusterRole" "Role" $wide }}
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
{{ .Files.Get "files/rules.yaml" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ ternary "ClusterRoleBinding" "RoleBinding" $wide }}
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ ternary "ClusterRole" "Role" $wide }}
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace | quote }}
{{- if .Values.controller.nodes }}
{{- $nodes := printf "%s-%s-nodes" .Release.Namespace $name }}
---
# Nodes are cluster-scoped, so a Role cannot grant access to them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $nodes }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $nodes }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $nodes }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- /* These roles extend the built-in ones. Creating them needs the same rights as the ClusterRoles above. */}}
{{- if or $wide .Values.controller.nodes }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-view
  labels: {{- include "roompin.labels" $part | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [apps.jit.si]
    resources: [jitsis, jitsis/scale, jitsis/status, jitsishards, jitsishards/status]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-edit
  labels: {{- include "roompin.labels" $part | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [apps.jit.si]
    resources: [jitsis, jitsis/scale, jitsishards]
    verbs: [create, update, patch, delete, deletecollection]
{{- end }}
{{- end }}
