# The same rules as in base/role.yaml, for all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: roompin-controller
rules:
  # Roompin's resources. The controller creates and deletes shards, but only reads Jitsi resources.
  - apiGroups: [apps.jit.si]
    resources: [jitsis]
    verbs: [get, list, watch]
  - apiGroups: [apps.jit.si]
    resources: [jitsishards]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [apps.jit.si]
    resources: [jitsis/status, jitsishards/status]
    verbs: [patch]
  # With the admission plugin OwnerReferencesPermissionEnforcement, which OpenShift enables, setting `blockOwnerDeletion`
  # requires the permission to update the owner's finalizers.
  - apiGroups: [apps.jit.si]
    resources: [jitsis/finalizers, jitsishards/finalizers]
    verbs: [update]
  # The objects of the shards and proxies.
  - apiGroups: [""]
    resources: [configmaps, secrets, services]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [list, watch, create, patch, delete]
  # The claim for Etherpad's pads, which the controller never changes or deletes.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, create]
  - apiGroups: [apps]
    resources: [deployments, statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses, networkpolicies]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [list, watch, create, patch, delete]
  # The controller grants this to the proxies, and Kubernetes lets it grant only permissions that it holds itself.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  # Used only if the cluster has these kinds.
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [httproutes]
    verbs: [list, watch, create, patch, delete]
  # The controller reads the addresses of Jicofo and the proxies, and manages the pods of bridges, recorders and Jigasi
  # directly. The permission to read nodes is in a separate, optional ClusterRole.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # Leader election. `resourceNames` cannot restrict `create`, because the name is unknown during authorization.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [roompin-controller]
    verbs: [get, update]
