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
{{- if and $workload (contains "/secrets/room.key" $config) (not (dig "rooms" "key_file" "" (include "roompin.proxySections" . | fromJson))) -}}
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
