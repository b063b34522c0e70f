{{/*
Fails if "value" has a field that its OpenAPI "schema" lacks. "path" names the value in the error. With Helm 3, the API
server would drop the field with only a warning, so a misspelt login would leave the Jitsi open.
*/}}
{{- define "roompin.rejectUnknownFields" -}}
{{- if and (kindIs "slice" .value) .schema.items -}}
  {{- range $index, $item := .value -}}
    {{- $path := printf "%s[%d]" $.path $index -}}
    {{- include "roompin.rejectUnknownFields" (dict "value" $item "schema" $.schema.items "path" $path) -}}
  {{- end -}}
{{- else if kindIs "map" .value -}}
  {{- $isOpen := get .schema "x-kubernetes-preserve-unknown-fields" -}}
  {{- range $key, $child := .value -}}
    {{- $path := printf "%s.%s" $.path $key -}}
    {{- $schema := get ($.schema.properties | default dict) $key | default $.schema.additionalProperties -}}
    {{- if kindIs "map" $schema -}}
      {{- include "roompin.rejectUnknownFields" (dict "value" $child "schema" $schema "path" $path) -}}
    {{- else if not (or $schema $isOpen (kindIs "invalid" $child)) -}}
      {{- fail (printf "%s is not a field of the Jitsi resource; see docs/reference/jitsi.md" $path) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
