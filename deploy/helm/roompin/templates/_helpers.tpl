{{- define "roompin.name" -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "roompin.image" -}}
{{- printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- end -}}

{{/*
Returns the tag for a Jitsi whose values name none: the one that it has, so that an upgrade does not change it. A new Jitsi
gets the chart's tag, unless its controller may have another default.
*/}}
{{- define "roompin.jitsiTag" -}}
{{- $old := dict -}}
{{- if .Capabilities.APIVersions.Has "apps.jit.si/v1alpha1" -}}
{{- $old = lookup "apps.jit.si/v1alpha1" "Jitsi" .Release.Namespace (.Values.jitsi.name | default (include "roompin.name" .)) -}}
{{- end -}}
{{- $options := list .Values.controller.extraArgs .Values.controller.extraEnv | toJson -}}
{{- if $old -}}
{{- dig "spec" "image" "tag" "" $old -}}
{{- else if and .Values.controller.enabled (not (regexMatch "--image-tag|IMAGE_TAG" $options)) -}}
{{- index .Chart.Annotations "jitsi-image" | splitList ":" | last -}}
{{- end -}}
{{- end -}}

{{/* Labels of all objects. Call with (dict "root" . "component" "controller"). */}}
{{- define "roompin.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .root.Chart.Name .root.Chart.Version }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{ include "roompin.selector" . }}
{{- end -}}

{{- define "roompin.selector" -}}
app.kubernetes.io/name: roompin
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end -}}

{{/*
Returns "true" if the chart is rendered with access to the cluster, unlike with `helm template` or Argo CD. Looks up the
default ServiceAccount or, if the release's namespace does not exist yet, the namespace "default".
*/}}
{{- define "roompin.hasCluster" -}}
{{- if or (lookup "v1" "ServiceAccount" .Release.Namespace "default") (lookup "v1" "Namespace" "" "default") }}true{{ end -}}
{{- end -}}

{{/*
Returns the base64 value of a key in one of the release's Secrets: the existing value, or else NEW. Call with
(dict "root" . "secret" NAME "key" KEY "new" NEW).

Fails without access to the cluster, because each rendering would generate a different value, and new pods could not
authenticate to old ones.
*/}}
{{- define "roompin.kept" -}}
{{- $old := lookup "v1" "Secret" .root.Release.Namespace .secret -}}
{{- if not (or $old (include "roompin.hasCluster" .root)) -}}
{{- fail "proxy.existingSecret is missing: without access to the cluster, each rendering would generate different keys. Create a Secret with mesh.key, room.key and token, and set this value to its name" -}}
{{- end -}}
{{- dig "data" .key .new $old -}}
{{- end -}}

{{/*
Returns "true" if the chart generates the proxies' room key. Another key would discard the pins, so the site keeps what
it runs with. The first pod shows that best, because a rollout replaces it last. Only a site without pods, workload
and configuration is new. Without access to the cluster, no site is known to be new.
*/}}
{{- define "roompin.generatesRoomKey" -}}
{{- $name := printf "%s-proxy" (include "roompin.name" .) -}}
{{- $namespace := .Release.Namespace -}}
{{- $workload := lookup "v1" "Pod" $namespace (printf "%s-0" $name) | default (lookup "apps/v1" "StatefulSet" $namespace $name) -}}
{{- $workload = $workload | default (lookup "apps/v1" "Deployment" $namespace $name) -}}
{{- $site := $workload.spec | default (lookup "v1" "ConfigMap" $namespace $name).data -}}
{{- $config := toJson (lookup "v1" "ConfigMap" $namespace $name).data -}}
{{- if and $workload (contains "/secrets/room.key" $config) (not (dig "rooms" "key_file" "" .Values.proxy.config)) -}}
{{- fail (printf "The proxies have the room key of proxy.existingSecret, and another key would discard the pins. Keep that value, or run `kubectl delete statefulset,deployment %s --ignore-not-found --cascade=foreground` while no meeting is running" $name) -}}
{{- else if not $site -}}
{{- include "roompin.hasCluster" . -}}
{{- else if contains "generated-room.key" (toJson $site) -}}
{{- if and $workload (not (lookup "v1" "Secret" $namespace (printf "%s-room-key" $name))) -}}
{{- fail (printf "The Secret %s-room-key is missing, and a new key would discard the pins. Restore it, or run `kubectl delete statefulset,deployment %s --ignore-not-found --cascade=foreground` while no meeting is running" $name $name) -}}
{{- end -}}
true
{{- end -}}
{{- end -}}

{{/* Returns a `logLevel` value as text. Helm reads an unquoted `off` as false. */}}
{{- define "roompin.logLevel" -}}
{{- eq (toString .) "false" | ternary "off" (toString .) -}}
{{- end -}}

{{/* The Secrets with the REST API's public keys, by the name of their volume and directory. Call with a `rest` value. */}}
{{- define "roompin.restKeys" -}}
{{- with .keySecret }}
keys: {{ . | quote }}
{{- end }}
{{- with .sidecarKeySecret }}
sidecar-keys: {{ . | quote }}
{{- end }}
{{- end -}}

{{/* Environment variables for the REST API. Call with a `rest` value. The pod must mount `roompin.restKeys`. */}}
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

{{/* Labels of a pod. Call with (dict "labels" (dict "root" . "component" NAME) "values" VALUES). The selector's labels win. */}}
{{- define "roompin.podLabels" -}}
{{- merge (include "roompin.selector" .labels | fromYaml) (.values.podLabels | default dict) | toYaml -}}
{{- end -}}

{{/*
The fields of a pod's spec that every part has, and the security context of its container. Call with the part's values.
After `helm upgrade --reuse-values` from 0.3.0, the values lack the default security contexts, so they are repeated here.
*/}}
{{- define "roompin.podFields" -}}
{{- $given := .podSecurityContext | default dict -}}
{{- $restricted := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- if not (hasKey $given "runAsNonRoot") -}}
{{- $restricted = merge $restricted (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) -}}
{{- end -}}
securityContext: {{- mergeOverwrite $restricted $given | toYaml | nindent 2 }}
{{- with .priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .topologySpreadConstraints }}
topologySpreadConstraints: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "roompin.containerSecurity" -}}
{{- $restricted := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{- mergeOverwrite $restricted (.securityContext | default dict) | toYaml -}}
{{- end -}}
