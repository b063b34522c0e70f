{{- include "roompin.restoreStrings" . }}
{{- if .Values.jitsi.enabled }}
{{- $jitsi := .Values.jitsi }}
apiVersion: apps.jit.si/v1alpha1
kind: Jitsi
metadata:
  name: {{ include "roompin.jitsiName" . | quote }}
  labels: {{- include "roompin.labels" (dict "root" . "component" "jitsi") | nindent 4 }}
  annotations:
    # Otherwise, `helm uninstall` or an upgrade without `jitsi.enabled` would end all conferences.
    helm.sh/resource-policy: keep
spec:
  {{- $spec := merge (dict) $jitsi.spec }}
  {{- if and (kindIs "invalid" $spec.shards) (not (kindIs "invalid" $jitsi.shardCount)) }}
  {{- $_ := set $spec "shards" (int $jitsi.shardCount) }}
  {{- end }}
  {{- if and .Values.imagePullSecrets (kindIs "invalid" $spec.imagePullSecrets) }}
  {{- $_ := set $spec "imagePullSecrets" .Values.imagePullSecrets }}
  {{- end }}
  {{- if kindIs "invalid" ($spec.image | default dict).tag }}
  {{- with include "roompin.jitsiTag" . }}
  {{- $_ := set $spec "image" (merge (dict "tag" .) ($spec.image | default dict)) }}
  {{- end }}
  {{- end }}
  {{- if $jitsi.domain }}
  {{- $_ := set $spec "domain" $jitsi.domain }}
  {{- end }}
  {{- if not $spec.domain }}
  {{- fail "jitsi.domain is missing: set it to the public host name, such as meet.example.org" }}
  {{- end }}
  {{- $schema := .Files.Get "files/jitsi-spec.json" | fromJson }}
  {{- include "roompin.rejectUnknownFields" (dict "value" $spec "schema" $schema "path" "jitsi.spec") }}
  {{- include "roompin.restore" (dict "parent" (dict "spec" $spec) "key" "spec" "path" "jitsi.spec" "schema" $schema) }}
  {{- toYaml $spec | nindent 2 }}
{{- end }}
