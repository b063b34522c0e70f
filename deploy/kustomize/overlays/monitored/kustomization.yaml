# Adds alerts and dashboards to the default installation. Requires the Prometheus Operator and Grafana.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: jitsi
resources:
  - ../default
components:
  - ../../../prometheus
  - ../../../grafana
