# The base of the overlays: the controller for one namespace, with a Role. To install it, use overlays/default.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: jitsi
resources:
  - ../../crds
  - ../controller
  - namespace.yaml
  - role.yaml
  - role-binding.yaml
