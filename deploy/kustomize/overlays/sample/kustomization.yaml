# Installs the controller and a small Jitsi. Change the domain in jitsi.yaml before you apply it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: jitsi
resources:
  - ../default
  - jitsi.yaml
