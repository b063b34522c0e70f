# Lets the group on-call read Roompin's status, but change nothing. See "Read-only access" in docs/monitoring.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: roompin-on-call}
rules:
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
    # The proxies of the Helm release `roompin`, and those of the Jitsi `meet`. Name only proxies, because the ports of
    # bridges, Jicofo and recorders accept commands without a login.
    resourceNames: [roompin-proxy-0, roompin-proxy-1, meet-proxy-0, meet-proxy-1]
  # kubectl reads a pod before it forwards a port.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
    resourceNames: [roompin-proxy-0, roompin-proxy-1, meet-proxy-0, meet-proxy-1]
  # The controller's page, but not its REST API.
  - apiGroups: [""]
    resources: [services/proxy]
    verbs: [get]
    resourceNames: ["roompin-controller:http"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: roompin-on-call}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: roompin-on-call}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: on-call}
