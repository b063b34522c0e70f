# The objects that all installations share. The base and the overlays add the namespace and the permissions.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - service-account.yaml
  - deployment.yaml
  - service.yaml
  - pod-disruption-budget.yaml
labels:
  - pairs:
      app.kubernetes.io/part-of: roompin
# Applies `images` to ROOMPIN_PROXY_IMAGE as well, here and in every kustomization that includes this one.
configurations: [images.yaml]
images:
  - name: ghcr.io/roompin/roompin
    newTag: 0.5.0
