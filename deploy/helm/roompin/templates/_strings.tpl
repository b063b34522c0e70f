{{/*
Helm parses `--set image.tag=20261226`, and unquoted values in a values file, as numbers and booleans. Kubernetes rejects those
where it expects a string, and a template prints a large number as 2.0261226e+07. This turns them back into strings, in place.
Every template that reads such values calls it first, with the root context.
*/}}
{{- define "roompin.restoreStrings" -}}
{{- range $key := list "image" "imagePullSecrets" "controller" "proxy" "machines" "monitoring" "commonLabels" "networkPolicy" -}}
{{- include "roompin.restore" (dict "parent" $.Values "key" $key "path" $key) -}}
{{- end -}}
{{- include "roompin.restore" (dict "parent" .Values.jitsi "key" "name" "path" "jitsi.name") -}}
{{- end -}}

{{/*
Restores the strings in and below the entry "key" of the map "parent". "path" names the entry in errors. An entry is a string if
its OpenAPI "schema" says so. Without a type there, its name decides; "string" passes that decision on to the items of a collection.
*/}}
{{- define "roompin.restore" -}}
{{- $value := index .parent .key -}}
{{- $schema := .schema | default dict -}}
{{- /* Optional settings of the chart, which `false` leaves unset. */ -}}
{{- $settings := list "repository" "tag" "keyServer" "keySecret" "sidecarKeySecret" "audience" "existingMeshKeySecret"
      "existingAdminTokenSecret" "existingSecret" "existingShardKeySecret"
      "className" "host" "tlsSecretName" "name" "envSecret" "filesSecret" -}}
{{- $fields := list "key" "value" "secretName" "claimName" "subPath" "path" "prefix" "image" "namespace" "sectionName" -}}
{{- $collections := list "annotations" "podAnnotations" "labels" "podLabels" "commonLabels" "matchLabels" "nodeSelector" "values" "namespaces" "command" "args"
      "extraArgs" "issuers" "tags" -}}
{{- if eq .key "config" -}}
  {{- /* The proxy parses its configuration itself. */ -}}
{{- else if kindIs "map" $value -}}
  {{- range $key, $_ := $value -}}
    {{- $child := get ($schema.properties | default dict) $key | default $schema.additionalProperties -}}
    {{- include "roompin.restore" (dict "parent" $value "key" $key "path" (printf "%s.%s" $.path $key)
          "schema" (kindIs "map" $child | ternary $child dict) "string" (has $.key $collections)) -}}
  {{- end -}}
{{- else if kindIs "slice" $value -}}
  {{- $items := list -}}
  {{- range $index, $item := $value -}}
    {{- $box := dict "item" $item -}}
    {{- include "roompin.restore" (dict "parent" $box "key" "item" "path" (printf "%s[%d]" $.path $index)
          "schema" $schema.items "string" (has $.key $collections)) -}}
    {{- $items = append $items $box.item -}}
  {{- end -}}
  {{- $_ := set .parent .key $items -}}
{{- else if not (or (kindIs "invalid" $value) (typeIs "string" $value)) -}}
  {{- $named := or .string (has .key $fields) (and (has .key $settings) (ne (toString $value) "false")) -}}
  {{- if eq ($schema.type | default ($named | ternary "string" "")) "string" -}}
    {{- $text := toString $value -}}
    {{- if kindIs "float64" $value -}}
      {{- $whole := eq (floor $value) $value -}}
      {{- /* Helm may have lost digits: those beyond the precision of a float, or the zero of a version such as 1.10. */ -}}
      {{- if or (ge $value 9e15) (and (eq .key "tag") (not $whole)) -}}
        {{- fail (printf "%s was read as the number %v; put the value in quotes" .path $value) -}}
      {{- end -}}
      {{- $text = $whole | ternary (printf "%.0f" $value) $text -}}
    {{- end -}}
    {{- $_ := set .parent .key $text -}}
  {{- end -}}
{{- end -}}
{{- end -}}
