apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: roompin-controller
  labels:
    app.kubernetes.io/name: roompin
    app.kubernetes.io/component: controller
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: roompin
      app.kubernetes.io/component: controller
  podMetricsEndpoints:
    # The controller's label `namespace` is that of a Jitsi, and must not be replaced with the pod's.
    - {port: http, path: /metrics, honorLabels: true}
