apiVersion: v2
name: roompin
description: A Kubernetes controller and a shard-aware reverse proxy for Jitsi Meet
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.27.0-0"
dependencies:
  # Helm installs a chart's own CRDs unconditionally. They need a cluster administrator, and only the controller uses them.
  - {name: crds, version: 0.0.0, condition: controller.enabled}
annotations:
  # The release of Jitsi Meet that a new Jitsi gets, unless the values name one.
  jitsi-image: ghcr.io/jitsi/web:stable-11509-1
