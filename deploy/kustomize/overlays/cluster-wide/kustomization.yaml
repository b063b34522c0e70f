# Installs the controller for all namespaces.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: roompin-system
resources:
  - ../../../crds
  - ../../controller
  - namespace.yaml
  - cluster-role.yaml
  - cluster-role-binding.yaml
components:
  - ../../components/nodes
  - ../../components/user-roles
patches:
  - target: {kind: Deployment, name: roompin-controller}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --all-namespaces}
