{{/*
Completes the pod template of a part with the fields that all parts have. Call with (dict "part" PART "pod" YAML).
YAML has the part's own `annotations`, `spec`, `container` and `volumes`, the `probePort` for health checks, and in
`finalEnv` the variables that `extraEnv` cannot replace.

After `helm upgrade --reuse-values`, values that the earlier chart lacked are missing. Therefore, the default security
contexts are repeated here.
*/}}
{{- define "roompin.pod" -}}
{{- $root := .part.root -}}
{{- $values := index $root.Values .part.component -}}
{{- $selector := include "roompin.selector" .part | fromYaml -}}
{{- $own := fromYaml .pod -}}
{{- with $own.Error }}{{ fail (printf "the values of %s give an invalid pod: %s" $.part.component .) }}{{ end -}}

{{- $container := $own.container -}}
{{- $volumes := $own.volumes | default list -}}
{{- $mounts := $container.volumeMounts | default list -}}
{{- $rest := $values.rest | default dict -}}
{{- range $volume, $secret := dict "keys" $rest.keySecret "sidecar-keys" $rest.sidecarKeySecret -}}
  {{- if $secret -}}
    {{- $volumes = append $volumes (dict "name" $volume "secret" (dict "secretName" $secret)) -}}
    {{- $mounts = append $mounts (dict "name" $volume "mountPath" (print "/" $volume) "readOnly" true) -}}
  {{- end -}}
{{- end -}}
{{- range $values.extraVolumes -}}
  {{- $name := .name -}}
  {{- range $volumes -}}
    {{- if eq .name $name }}{{ fail (printf "%s.extraVolumes: the pod already has a volume named %s" $.part.component $name) }}{{ end -}}
  {{- end -}}
  {{- $volumes = append $volumes . -}}
{{- end -}}

{{- $podSecurity := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- if not (hasKey ($values.podSecurityContext | default dict) "runAsNonRoot") -}}
  {{- $podSecurity = merge $podSecurity (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) -}}
{{- end -}}
{{- $security := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}

{{- $optional := merge (dict "volumes" $volumes "imagePullSecrets" $root.Values.imagePullSecrets)
      (pick $values "priorityClassName" "topologySpreadConstraints" "nodeSelector" "tolerations") -}}
metadata:
  labels: {{- merge (dict) $selector ($values.podLabels | default dict) ($root.Values.commonLabels | default dict) | toYaml | nindent 4 }}
  annotations: {{- merge (dict) ($values.podAnnotations | default dict) $own.annotations | toYaml | nindent 4 }}
spec:
  {{- toYaml $own.spec | nindent 2 }}
  securityContext: {{- mergeOverwrite $podSecurity ($values.podSecurityContext | default dict) | toYaml | nindent 4 }}
  containers:
    - name: {{ .part.component }}
      image: {{ $values.image | default (include "roompin.image" $root) | quote }}
      imagePullPolicy: {{ $root.Values.image.pullPolicy }}
      {{- omit $container "env" "volumeMounts" | toYaml | nindent 6 }}
      env: {{- concat $container.env ($values.extraEnv | default list) ($own.finalEnv | default list) | toYaml | nindent 8 }}
      {{- with concat $mounts ($values.extraVolumeMounts | default list) }}
      volumeMounts: {{- toYaml . | nindent 8 }}
      {{- end }}
      # With the default timeout of 1 s, a busy node would kill all replicas at once.
      livenessProbe:
        httpGet: {path: /healthz, port: {{ $own.probePort }}}
        periodSeconds: 20
        timeoutSeconds: 5
        failureThreshold: 9
      readinessProbe:
        httpGet: {path: /readyz, port: {{ $own.probePort }}}
        periodSeconds: 5
        timeoutSeconds: 5
        failureThreshold: 3
      resources: {{- toYaml $values.resources | nindent 8 }}
      securityContext: {{- mergeOverwrite $security ($values.securityContext | default dict) | toYaml | nindent 8 }}
  {{- range $field, $value := $optional }}
  {{- if $value }}
  {{- dict $field $value | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  affinity:
    {{- with $values.affinity }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- if not (hasKey ($values.affinity | default dict) "podAntiAffinity") }}
    # Unlike topology spread constraints, these rules also work on nodes that have no zone label.
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - weight: 100
          podAffinityTerm:
            topologyKey: {{ . }}
            labelSelector: {matchLabels: {{ toJson $selector }}}
        {{- end }}
    {{- end }}
{{- end -}}
