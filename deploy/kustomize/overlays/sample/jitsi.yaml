apiVersion: apps.jit.si/v1alpha1
kind: Jitsi
metadata:
  name: meet
spec:
  domain: meet.example.org
  image:
    # renovate: datasource=docker depName=ghcr.io/jitsi/web versioning=loose
    tag: stable-11509-1
  shards: 2
  region: europe
  timezone: Europe/Paris
  jvb:
    strategy: {type: static, replicas: 2}
  jibri:
    enabled: true
  ingress:
    enabled: true
    tls: true
