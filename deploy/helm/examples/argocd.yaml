# Installs the proxies with Argo CD. Guide: docs/gitops.md.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: roompin, namespace: argocd}
spec:
  project: default
  destination: {server: https://kubernetes.default.svc, namespace: jitsi}
  source:
    repoURL: https://github.com/roompin/roompin
    targetRevision: v0.5.0
    path: deploy/helm/roompin
    helm:
      valuesObject:
        image: {repository: registry.example.org/roompin}
        controller: {enabled: false}
        proxy:
          enabled: true
          existingSecret: roompin-keys
          # Remove this line if the shards lack the shard module.
          existingShardKeySecret: roompin-keys
          config:
            jitsi: {domain: meet.example.org}
  syncPolicy:
    # Without `prune`, because pruning a Jitsi would end all its meetings.
    automated: {selfHeal: true}
    # The controller's CRDs are large, and client-side apply would copy each into an annotation.
    syncOptions: [ServerSideApply=true]
