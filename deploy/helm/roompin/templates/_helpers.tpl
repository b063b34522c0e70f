{{/* The prefix of the objects' names. */}}
{{- define "roompin.name" -}}
{{- .Values.fullnameOverride | default .Release.Name | toString | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{/* Ignores `fullnameOverride`, because a renamed Jitsi would be a second one. */}}
{{- define "roompin.jitsiName" -}}
{{- .Values.jitsi.name | default (.Release.Name | trunc 40 | trimSuffix "-") -}}
{{- end -}}

{{- define "roompin.image" -}}
{{- printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- with .Values.image.digest -}}
{{- if not (regexMatch "^sha(256:[0-9a-f]{64}|512:[0-9a-f]{128})$" (toString .)) -}}
{{- fail "image.digest must be sha256: followed by 64 hexadecimal digits" -}}
{{- end -}}
@{{ . }}
{{- end -}}
{{- end -}}

{{/*
Returns the tag for a Jitsi whose values name none: the one that it has, so that an upgrade does not change it. A new Jitsi
gets the chart's tag, unless its controller may have another default.
*/}}
{{- define "roompin.jitsiTag" -}}
{{- $old := dict -}}
{{- if .Capabilities.APIVersions.Has "apps.jit.si/v1alpha1" -}}
{{- $old = lookup "apps.jit.si/v1alpha1" "Jitsi" .Release.Namespace (include "roompin.jitsiName" .) -}}
{{- end -}}
{{- $options := list .Values.controller.extraArgs .Values.controller.extraEnv | toJson -}}
{{- if $old -}}
{{- dig "spec" "image" "tag" "" $old -}}
{{- else if and .Values.controller.enabled (not (regexMatch "--image-tag|IMAGE_TAG" $options)) -}}
{{- index .Chart.Annotations "jitsi-image" | splitList ":" | last -}}
{{- end -}}
{{- end -}}

{{/*
Labels of all objects. Call with a part, which is (dict "root" . "component" "controller"), and can have more "labels".
The selector's labels cannot be replaced.
*/}}
{{- define "roompin.labels" -}}
{{- $own := dict "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_")
      "app.kubernetes.io/version" .root.Chart.AppVersion "app.kubernetes.io/managed-by" .root.Release.Service -}}
{{- merge (include "roompin.selector" . | fromYaml) (.labels | default dict) $own (.root.Values.commonLabels | default dict) | toYaml -}}
{{- end -}}

{{- define "roompin.selector" -}}
app.kubernetes.io/name: roompin
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end -}}

{{/* Returns a `logLevel` value as text. Helm reads an unquoted `off` as false. */}}
{{- define "roompin.logLevel" -}}
{{- eq (toString .) "false" | ternary "off" (toString .) -}}
{{- end -}}

{{/* Environment variables for the REST API. Call with a `rest` value. `roompin.pod` mounts the keys. */}}
{{- define "roompin.restEnv" -}}
- {name: PROTECTED_API, value: {{ .protected | quote }}}
{{- with .keyServer }}
- {name: ASAP_PUB_KEY_BASE_URL, value: {{ . | quote }}}
{{- end }}
{{- if .keySecret }}
- {name: ROOMPIN_ASAP_PUB_KEY_FILE, value: /keys/public.pem}
{{- end }}
{{- if .sidecarKeySecret }}
- {name: ROOMPIN_SIDECAR_KEY_FILE, value: /sidecar-keys/public.pem}
{{- end }}
{{- with .audience }}
- {name: ASAP_JWT_AUD, value: {{ . | quote }}}
{{- end }}
{{- with .issuers }}
- {name: ASAP_JWT_ACCEPTED_HOOK_ISS, value: {{ join "," . | quote }}}
{{- end }}
{{- end -}}

{{/* The fields that the Services of the proxies and of `machines` share. Call with a `service` value. */}}
{{- define "roompin.serviceFields" -}}
type: {{ .type }}
{{- range $field, $value := pick . "externalTrafficPolicy" "loadBalancerClass" "loadBalancerIP" "loadBalancerSourceRanges" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Call with a part. */}}
{{- define "roompin.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "roompin.name" .root }}-{{ .component }}
  labels: {{- include "roompin.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "roompin.selector" . | nindent 6 }}
{{- end -}}
