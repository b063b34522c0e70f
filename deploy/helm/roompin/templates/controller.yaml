{{- include "roompin.restoreStrings" . }}
{{- if .Values.controller.enabled }}
{{- $labels := dict "root" . "component" "controller" }}
{{- $name := printf "%s-controller" (include "roompin.name" .) }}
{{- $rest := .Values.controller.rest }}
{{- $keys := include "roompin.restKeys" $rest | fromYaml }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
  {{- with .Values.controller.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {{- include "roompin.selector" $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- include "roompin.podLabels" (dict "labels" $labels "values" .Values.controller) | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: controller
        {{- with .Values.controller.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "roompin.podFields" .Values.controller | nindent 6 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: controller
          image: {{ include "roompin.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/local/bin/roompin-controller]
          args:
            - run
            - --listen=[::]:9090
            {{- if .Values.controller.clusterWide }}
            - --all-namespaces
            {{- end }}
            - --log-format={{ .Values.controller.logFormat }}
            - --log-level={{ include "roompin.logLevel" .Values.controller.logLevel }}
            {{- if $rest.autoscalerMetrics }}
            - --autoscaler-metrics
            {{- end }}
            {{- with .Values.controller.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_SERVICE_ACCOUNT
              valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}
            # URL to which recorders send their webhooks.
            - name: ROOMPIN_WEBHOOK_URL
              value: http://{{ $name }}.{{ .Release.Namespace }}.svc:3000
            {{- include "roompin.restEnv" $rest | nindent 12 }}
            {{- with .Values.controller.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            # The controller deploys proxies of its own version.
            - name: ROOMPIN_PROXY_IMAGE
              value: {{ include "roompin.image" . }}
          ports:
            - {name: http, containerPort: 9090}
            # REST API for groups, sidecars and recorder webhooks.
            - {name: rest, containerPort: 3000}
          {{- with $keys }}
          volumeMounts:
            {{- range $volume, $_ := . }}
            - {name: {{ $volume }}, mountPath: /{{ $volume }}, readOnly: true}
            {{- end }}
          {{- end }}
          # With the default timeout of 1 s, a busy node would kill all replicas at once.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 20
            timeoutSeconds: 5
            failureThreshold: 9
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{- toYaml .Values.controller.resources | nindent 12 }}
          securityContext: {{- include "roompin.containerSecurity" .Values.controller | nindent 12 }}
      {{- with $keys }}
      volumes:
        {{- range $volume, $secret := . }}
        - name: {{ $volume }}
          secret: {secretName: {{ $secret | quote }}}
        {{- end }}
      {{- end }}
      {{- with .Values.controller.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.controller.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- with .Values.controller.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if not (hasKey (.Values.controller.affinity | default dict) "podAntiAffinity") }}
        # Unlike topology spread constraints, these rules also work on nodes that have no zone label.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "roompin.selector" $labels | nindent 20 }}
            {{- end }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "roompin.selector" $labels | nindent 6 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "roompin.labels" $labels | nindent 4 }}
spec:
  selector: {{- include "roompin.selector" $labels | nindent 4 }}
  ports:
    - {name: http, port: 9090, targetPort: http, protocol: TCP}
    - {name: rest, port: 3000, targetPort: rest, protocol: TCP}
{{- end }}
