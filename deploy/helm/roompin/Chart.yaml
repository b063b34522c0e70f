apiVersion: v2
name: roompin
description: A Kubernetes controller and a shard-aware reverse proxy for Jitsi Meet
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.27.0-0"
annotations:
  # The release of Jitsi Meet that a new Jitsi gets, unless the values name one.
  jitsi-image: ghcr.io/jitsi/web:stable-11509-1
