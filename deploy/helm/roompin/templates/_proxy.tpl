{{/* Returns the port of an address to listen on. */}}
{{- define "roompin.port" -}}
{{- toString . | splitList ":" | last | atoi -}}
{{- end -}}

{{/* Returns as JSON the sections of `proxy.config` that are on. The proxy also accepts a word such as `off` for a section. */}}
{{- define "roompin.proxySections" -}}
{{- $sections := dict -}}
{{- range $name, $value := .Values.proxy.config -}}
  {{- if kindIs "map" $value }}{{ $_ := set $sections $name $value }}{{ end -}}
{{- end -}}
{{- toJson $sections -}}
{{- end -}}

{{/* Returns as JSON the ports on which a proxy listens, by name. */}}
{{- define "roompin.proxyPorts" -}}
{{- $config := include "roompin.proxySections" . | fromJson -}}
{{- $ports := dict "http" 8080 "admin" 9090 "mesh" 7946 -}}
{{- $listeners := list "8080" -}}
{{- $references := dict "front.accept_proxy" (dig "front" "accept_proxy" list $config) -}}
{{- with $config.tls -}}
  {{- $_ := set $references "tls.listen" .listen -}}
  {{- if contains "8443" (toJson (.listen | default 8443)) -}}
    {{- $_ := set $ports "https" 8443 -}}
    {{- $listeners = append $listeners "8443" -}}
  {{- end -}}
{{- end -}}
{{- range $index, $route := (.Values.proxy.config | default dict).routes -}}
  {{- $_ := set $references (printf "routes[%d].listen" $index) ($route | default dict).listen -}}
{{- end -}}
{{- range $field, $value := $references -}}
  {{- range kindIs "slice" $value | ternary $value (compact (list $value)) -}}
    {{- if not (has (include "roompin.port" .) $listeners) -}}
      {{- fail (printf "proxy.config.%s has %v, but the chart's proxies listen on port 8080, and for `tls` on port 8443. The Service's ports are in proxy.service" $field .) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $section, $default := dict "haproxy" 1024 "media" 10000 -}}
  {{- with index $config $section }}{{ $_ := set $ports $section (include "roompin.port" (.listen | default $default) | atoi) }}{{ end -}}
{{- end -}}
{{- $peers := dig "media" "peers" false $config -}}
{{- if kindIs "map" $peers }}{{ $_ := set $ports "mediaPeers" ($peers.port | default 10001 | int) }}{{ end -}}
{{- toJson $ports -}}
{{- end -}}

{{/* Returns the proxies' configuration file. Call with (dict "root" . "generatesRoomKey" BOOLEAN). */}}
{{- define "roompin.proxyConfig" -}}
{{- $p := .root.Values.proxy -}}
{{- $given := deepCopy ($p.config | default dict) -}}
{{- /* An empty section or `key_file` would erase the chart's defaults, and with them the room key. */ -}}
{{- range $section := list "log" "rooms" "shards" -}}
  {{- if not (index $given $section) }}{{ $_ := unset $given $section }}{{ end -}}
{{- end -}}
{{- if and $given.rooms (not $given.rooms.key_file) }}{{ $_ := unset $given.rooms "key_file" }}{{ end -}}
{{- $mesh := printf "%s-proxy-mesh.%s.svc:7946" (include "roompin.name" .root) .root.Release.Namespace -}}
{{- $forced := dict
      "listen" "[::]:8080"
      "admin" (dict "address" "[::]:9090" "token_file" "/etc/roompin/secrets/token")
      "cluster" (dict "listen" "[::]:7946" "key_file" "/etc/roompin/secrets/mesh.key" "peers" (list $mesh)) -}}
{{- $default := dict "log" (dict "format" "json") -}}
{{- if (include "roompin.proxyPorts" .root | fromJson).https -}}
  {{- $_ := set $forced "listen" (list "[::]:8080" "[::]:8443") -}}
  {{- $_ := set $default "tls" (dict "listen" 8443) -}}
{{- end -}}
{{- if $p.existingShardKeySecret -}}
  {{- $_ := set $forced "shard_module" (dict "key_file" "/etc/roompin/secrets/shard.key") -}}
{{- end -}}
{{- if and $p.ingress.host (not (hasPrefix "*" $p.ingress.host)) (kindIs "map" (dig "jitsi" dict $given)) -}}
  {{- $_ := set $default "jitsi" (dict "domain" $p.ingress.host) -}}
{{- end -}}
{{- if or $p.existingSecret .generatesRoomKey -}}
  {{- $_ := set $default "rooms" (dict "key_file" (printf "/etc/roompin/secrets/%s" (.generatesRoomKey | ternary "generated-room.key" "room.key"))) -}}
{{- end -}}
{{- /* This default is not in values.yaml, because Helm would merge it with the sources that the user sets. */ -}}
{{- $shards := $given.shards | default dict -}}
{{- if not (or $shards.static $shards.dns $shards.kubernetes) -}}
  {{- $_ := set $default "shards" (dict "kubernetes" (list (dict "selector" "app.kubernetes.io/component=web"))) -}}
{{- end -}}
{{- $config := mergeOverwrite $default $given $forced -}}
{{- /* Only the volume is writable. */ -}}
{{- if kindIs "map" $config.snapshot }}{{ $_ := set $config.snapshot "path" "/var/lib/roompin/pins" }}{{ end -}}
{{- /* values.schema.json cannot require these fields, because other values can supply them. */ -}}
{{- range $section, $field := dict "jitsi" "domain" "shard_module" "key_file" -}}
  {{- $value := index $config $section -}}
  {{- if and (kindIs "map" $value) (not (index $value $field)) }}{{ fail (printf "proxy.config.%s.%s is missing" $section $field) }}{{ end -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}
