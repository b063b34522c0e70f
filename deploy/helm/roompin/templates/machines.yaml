{{- include "roompin.restoreStrings" . }}
{{- /* The value is missing after `helm upgrade --reuse-values` from a chart that did not have it. */}}
{{- $m := .Values.machines | default dict }}
{{- if $m.enabled }}
{{- $part := dict "root" . "component" "machines" }}
{{- $name := printf "%s-machines" (include "roompin.name" .) }}
{{- $groups := dict "groupEntries" ($m.groups | default list) | toPrettyJson }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
data:
  groups.json: |
    {{- $groups | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
spec:
  # A second replica would launch its own machines.
  replicas: 1
  serviceName: {{ $name }}-status
  # With the default policy, a corrected value would not replace a pod that never became ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "roompin.selector" $part | nindent 6 }}
  {{- $pod := include "roompin.machinesPod" (dict "name" $name "values" $m "groups" $groups) }}
  template: {{- include "roompin.pod" (dict "part" $part "pod" $pod) | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $m.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ $m.storage.size | quote }}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $part | nindent 4 }}
  {{- with $m.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "roompin.serviceFields" $m.service | nindent 2 }}
  selector: {{- include "roompin.selector" $part | nindent 4 }}
  ports:
    - {name: rest, port: 3000, targetPort: rest, protocol: TCP}
---
# The status port needs no token, so it is not part of the Service that may be exposed.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-status
  labels: {{- include "roompin.labels" $part | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "roompin.selector" $part | nindent 4 }}
  ports:
    - {name: http, port: 9090, targetPort: http, protocol: TCP}
{{- end }}

{{- define "roompin.machinesPod" }}
{{- $m := .values }}
# The kubelet updates a mounted file late. The restart ensures that a reset reads the new groups.
annotations: {checksum/groups: {{ sha256sum .groups | quote }}}
spec: {automountServiceAccountToken: false, enableServiceLinks: false}
container:
  command: [/usr/local/bin/roompin-controller]
  args:
    - machines
    - {{ required "machines.name is missing: set it to the name with which the machines are tagged, such as 'prod'" $m.name | printf "--name=%s" | quote }}
    - --groups=/groups/groups.json
    - --state=/data/state
    - --listen=[::]:9090
    - --rest-listen=[::]:3000
    - --log-format={{ $m.logFormat }}
    - --log-level={{ include "roompin.logLevel" $m.logLevel }}
  {{- with $m.envSecret }}
  envFrom: [{secretRef: {name: {{ . | quote }}}}]
  {{- end }}
  env: {{- include "roompin.restEnv" $m.rest | nindent 4 }}
  ports:
    - {name: http, containerPort: 9090}
    - {name: rest, containerPort: 3000}
  volumeMounts:
    - {name: data, mountPath: /data}
    - {name: groups, mountPath: /groups, readOnly: true}
    - {name: tmp, mountPath: /tmp}
    {{- if $m.filesSecret }}
    - {name: files, mountPath: /files, readOnly: true}
    {{- end }}
probePort: http
volumes:
  - {name: groups, configMap: {name: {{ .name }}}}
  - {name: tmp, emptyDir: {}}
  {{- with $m.filesSecret }}
  - {name: files, secret: {secretName: {{ . | quote }}}}
  {{- end }}
{{- end }}
