# Installs the proxies with Flux. Guide: docs/gitops.md.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata: {name: roompin, namespace: jitsi}
spec:
  url: https://github.com/roompin/roompin
  ref: {tag: v0.5.0}
  interval: 1h
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: roompin, namespace: jitsi}
spec:
  chart:
    spec:
      chart: deploy/helm/roompin
      sourceRef: {kind: GitRepository, name: roompin}
  interval: 10m
  # A timeout must not cause a rollback, because a rollout of shards waits for their meetings.
  install:
    strategy: {name: RetryOnFailure}
  upgrade:
    strategy: {name: RetryOnFailure}
    # A new controller needs its new CRDs.
    crds: CreateReplace
  values:
    image: {repository: registry.example.org/roompin}
    controller: {enabled: false}
    proxy:
      enabled: true
      existingSecret: roompin-keys
      # Remove this line if the shards lack the shard module.
      existingShardKeySecret: roompin-keys
      config:
        jitsi: {domain: meet.example.org}
