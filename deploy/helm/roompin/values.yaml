# The chart has four parts, which you can enable independently: `controller`, `jitsi`, `proxy` and `machines`.
#
# Helm installs the CRDs with the controller, but never upgrades them. Before you upgrade the controller, or enable it in
# an existing release, run `helm show crds CHART | kubectl apply --server-side --force-conflicts -f -`. Without
# --force-conflicts, kubectl refuses to change the fields that Helm has written.
#
# `make reference` generates values.schema.json and docs/reference/chart.md from this file. Every key needs a comment.

# Container image for the controller and the proxies. The controller also uses this image for the proxies and media
# routers that it deploys.
image:
  # Image repository.
  repository: ghcr.io/roompin/roompin
  # Image tag. If empty, defaults to the chart's `appVersion`. Quote numeric tags such as `"1.10"` or `"0123"`.
  # Otherwise, Helm parses them as numbers and drops digits.
  tag: ""
  # Digest that pins the image, such as `sha256:…`. The tag then only names the release.
  digest: ""
  # Image pull policy for the pods that the chart creates.
  pullPolicy: IfNotPresent
# Secrets for pulling the image, such as `[{name: registry}]`. The chart's Jitsi resource gets them too, unless you set
# `imagePullSecrets` in `jitsi.spec`.
imagePullSecrets: []
# Prefix of the objects' names, of up to 40 characters. If empty, defaults to the release name. Set it before you
# install, because a change replaces the proxies with new ones that have other keys and no pins.
fullnameOverride: ""
# Additional labels for the chart's objects and pods, except `extraObjects`.
commonLabels: {}
# Additional objects, such as a Certificate or a ConfigMap with an error page. Each is a map or a string, and can use
# Helm's template syntax.
extraObjects: []

# A NetworkPolicy for each of `controller`, `proxy` and `machines` restricts incoming connections. Only a proxy's own
# replicas can reach its port 7946 and `media.peers.port`. The ports in `haproxy.listen` and `media.listen` are open.
# The lists below hold NetworkPolicy peers. A Jitsi resource has its own policies.
networkPolicy:
  # Creates the policies.
  enabled: true
  # Clients of port 9090, which has the metrics and the status pages. If empty, defaults to pods labelled
  # `app.kubernetes.io/name: prometheus` in any namespace. For media routers, `machines` also admits the pods of its
  # namespace, and this chart's proxies in any namespace.
  metricsFrom: []
  # Clients of the proxies' HTTP and HTTPS ports, such as your ingress controller. If empty, any client can connect.
  clientsFrom: []
  # Clients of the REST API on port 3000, besides the recorders of a Jitsi. If empty, any client can connect, and a
  # part whose `rest.protected` is false gets no policy, so that your own policy stays in force.
  restFrom: []

# The controller watches Jitsi resources and deploys their shards and proxies.
controller:
  # Deploys the controller.
  enabled: true
  # Number of controller replicas. One replica is the leader, and the others are on standby.
  replicas: 2
  # If true, the controller manages all namespaces and is granted a ClusterRole. If false, the controller manages only
  # the release namespace and is granted a Role.
  clusterWide: false
  # Creates a ClusterRole that allows the controller to read nodes. The controller needs this permission to replace
  # shards and bridges on cordoned or lost nodes. If this value or `clusterWide` is true, the chart also extends the
  # built-in `view` and `edit` roles to Jitsi and JitsiShard resources.
  nodes: true
  # Creates the controller's roles and their bindings. A user who is only a namespace's `admin` may not create them. To
  # install the chart as such a user, set this value to false, and have a cluster administrator apply the CRDs and the
  # output of `helm template --show-only templates/rbac.yaml`.
  createRoles: true
  # Settings for the jitsi-autoscaler-compatible REST API on port 3000. Recorder webhooks use the same port, but are
  # authenticated with separate keys. See docs/reference/rest-api.md.
  rest:
    # Requires clients to present a signed token. If this value is true but neither `keyServer` nor `keySecret` is set,
    # the API rejects all scaling group and sidecar requests with status 401. If this value is false, any client that
    # can reach the port can modify scaling groups and submit reports for any instance.
    protected: true
    # Base URL of the server that provides the public keys for verifying tokens. The controller fetches each key from
    # `<keyServer>/<SHA-256 of the key ID>.pem`. Mutually exclusive with `keySecret`.
    keyServer: ""
    # Name of a Secret whose `public.pem` key contains the operators' public keys, whose tokens can change groups.
    keySecret: ""
    # Name of a Secret whose `public.pem` key contains the sidecars' public keys, whose tokens can only report.
    sidecarKeySecret: ""
    # Accepted value of a token's audience (`aud`) claim. Required if `keyServer` or `keySecret` is set.
    audience: ""
    # Accepted values of a token's issuer (`iss`) claim. Required if `keyServer` or `keySecret` is set.
    issuers: []
    # Also exports metrics under jitsi-autoscaler's names, for compatibility with existing dashboards.
    autoscalerMetrics: false
  # Additional arguments for `roompin-controller run`, such as
  # `[--adopt-recorders=app=jibri, --busy-labels=state=busy]`. See docs/reference/cli.md.
  extraArgs: []
  # Additional environment variables, in the same format as a container's `env` field.
  extraEnv: []
  # Additional volumes, in the same format as a pod's `volumes` field.
  extraVolumes: []
  # Additional mounts, in the same format as a container's `volumeMounts` field.
  extraVolumeMounts: []
  # Log format: `text` or `json`.
  logFormat: json
  # Log level (`error`, `warn`, `info` or `debug`), or a filter such as `controller=debug,warn`.
  logLevel: info
  # Compute resources for the container.
  resources:
    # Resource requests.
    requests: {cpu: 50m, memory: 64Mi}
    # Resource limits.
    limits: {memory: 256Mi}
  # Additional annotations for the pods.
  podAnnotations: {}
  # Additional labels for the pods.
  podLabels: {}
  # Name of the PriorityClass of the pods.
  priorityClassName: ""
  # Changes to the security context of the pods. The default meets the `restricted` Pod Security Standard with user
  # 65532. An ID that is `null` is removed, so OpenShift needs `{runAsUser: null, runAsGroup: null, fsGroup: null}`.
  podSecurityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  # Changes to the security context of the container.
  securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  # Topology spread constraints for the pods.
  topologySpreadConstraints: []
  # Labels that a node must have to run the pods.
  nodeSelector: {}
  # Tolerations for the pods.
  tolerations: []
  # Affinity rules for the pods. Unless you set `podAntiAffinity`, the replicas are scheduled on different nodes and in
  # different zones where possible.
  affinity: {}
  # Settings for the controller's ServiceAccount.
  serviceAccount:
    # Annotations to add to the ServiceAccount.
    annotations: {}

# The chart can create one Jitsi resource. `helm uninstall` does not delete that resource or interrupt its conferences.
jitsi:
  # Creates the Jitsi resource.
  enabled: false
  # Name of the Jitsi resource. If empty, defaults to the release name.
  name: ""
  # Public host name of the deployment, such as `meet.example.org`. Required unless you set `domain` in `jitsi.spec`.
  domain: ""
  # Number of shards. `shards` in `jitsi.spec` takes precedence. If you set neither value, the Jitsi resource starts
  # with one shard, and you can resize it with `kubectl scale`. If you set either value, Helm owns the `shards` field,
  # so `kubectl scale` causes a conflict at the next upgrade with Helm 4.
  shardCount: null
  # Any other fields to set in the Jitsi resource's spec. See docs/reference/jitsi.md. Set the spec's `image.tag` to the
  # release of Jitsi Meet that you want. Without it, a new Jitsi normally gets the tag that `Chart.yaml` names, and
  # `helm upgrade` does not change the tag. With Argo CD or `helm template`, however, the tag follows the chart.
  spec: {}

# The chart can deploy proxies for shards that you manage yourself. These values do not affect the proxies that belong
# to a Jitsi resource. Configure those proxies in the resource's spec.
proxy:
  # Deploys the proxies.
  enabled: false
  # Number of proxy replicas.
  replicas: 2
  # Proxy configuration. See docs/reference/configuration.md. The chart sets `listen` to port 8080, and for a `tls`
  # section also to 8443, which is the default of `tls.listen`. It sets the addresses and paths in `admin`, `cluster`
  # and `snapshot`. It also changes the default of `log.format` to `json`, and that of `jitsi.domain`, which turns on
  # the meeting check and the silent rejoin, to `ingress.host`. Unless you set `shards.static`, `shards.dns` or
  # `shards.kubernetes`, every Service in the release's namespace with the label `app.kubernetes.io/component=web` is
  # treated as a shard.
  config: {}
  # Creates a Role and its binding in each namespace that `config` watches. If you may not create them all, set this
  # value to false, and have an administrator apply the output of `helm template --show-only templates/proxy-rbac.yaml`.
  createRoles: true
  # Name of an existing Secret with the mesh key in `mesh.key`, the secret for room keys in `room.key` and the admin API
  # token in `token`. If empty, `helm install` generates them, and upgrades preserve them. Required if the chart is
  # rendered without access to the cluster. See docs/gitops.md.
  existingSecret: ""
  # Name of an existing Secret that contains only the mesh key, in `mesh.key`. This value and the next are for sites
  # that already run with them, and keep their room key. A new site uses `existingSecret`.
  existingMeshKeySecret: ""
  # Name of an existing Secret that contains only the admin API token, in `token`.
  existingAdminTokenSecret: ""
  # Name of an existing Secret whose `shard.key` entry contains the shard module's keys, one on each line. If set, the
  # chart also sets `shard_module.key_file`. See docs/moving-rooms.md.
  existingShardKeySecret: ""
  # Additional environment variables, in the same format as a container's `env` field.
  extraEnv: []
  # Additional volumes, in the same format as a pod's `volumes` field. They supply the files that `config` names. See
  # docs/replace-haproxy-kubernetes.md.
  extraVolumes: []
  # Additional mounts, in the same format as a container's `volumeMounts` field.
  extraVolumeMounts: []
  # Compute resources for the container.
  resources:
    # Resource requests.
    requests: {cpu: 100m, memory: 128Mi}
    # Resource limits.
    limits: {memory: 512Mi}
  # Termination grace period for the pods, in seconds. The value must exceed the sum of `shutdown.drain_delay` and
  # `shutdown.drain_window`. By default, that sum is 25 seconds.
  terminationGracePeriodSeconds: 40
  # Additional annotations for the pods.
  podAnnotations: {}
  # Additional labels for the pods.
  podLabels: {}
  # Name of the PriorityClass of the pods.
  priorityClassName: ""
  # Changes to the security context of the pods, as in `controller.podSecurityContext`.
  podSecurityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  # Changes to the security context of the container.
  securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  # Topology spread constraints for the pods.
  topologySpreadConstraints: []
  # Labels that a node must have to run the pods.
  nodeSelector: {}
  # Tolerations for the pods.
  tolerations: []
  # Affinity rules for the pods, as in `controller.affinity`.
  affinity: {}
  # Settings for the Service in front of the proxies.
  service:
    # Type of the Service: `ClusterIP`, `NodePort` or `LoadBalancer`.
    type: ClusterIP
    # Annotations to add to the Service.
    annotations: {}
    # Additional labels for the Service.
    labels: {}
    # Port that the Service exposes.
    port: 80
    # Port that the Service exposes for HTTPS, if `config` has a `tls` section.
    httpsPort: 443
    # Fixed node ports.
    nodePorts:
      # Node port for HTTP. If `null`, Kubernetes chooses one.
      http: null
      # Node port for HTTPS. If `null`, Kubernetes chooses one.
      https: null
    # `Local` preserves the clients' addresses behind a load balancer or a node port.
    externalTrafficPolicy: ""
    # Class of the load balancer. If empty, the cluster's default applies.
    loadBalancerClass: ""
    # Address to request for the load balancer.
    loadBalancerIP: ""
    # Networks that may connect to the load balancer, in CIDR notation.
    loadBalancerSourceRanges: []
  # Settings for the Ingress that exposes the proxies.
  ingress:
    # Creates the Ingress.
    enabled: false
    # Name of the IngressClass. If empty, the cluster's default class applies.
    className: ""
    # Additional annotations for the Ingress. They are merged with the built-in annotations, which set long timeouts for
    # WebSockets in ingress-nginx.
    annotations: {}
    # Host name that the Ingress serves. Required if the Ingress is enabled.
    host: ""
    # Name of the Secret that contains the TLS certificate. If empty, the Ingress has no TLS section.
    tlsSecretName: ""
  # Creates a PodMonitor for the proxies. Requires the Prometheus Operator CRDs.
  podMonitor: false

# The chart can deploy `roompin-controller machines`, which scales bridges, recorders and gateways on virtual machines.
# It runs as one pod with a persistent volume, and needs no access to the Kubernetes API. See docs/machines.md.
machines:
  # Deploys the autoscaler for machines.
  enabled: false
  # Name with which the autoscaler tags its machines. Required. Each installation that uses the same cloud account needs
  # its own name.
  name: ""
  # Entries of jitsi-autoscaler's `groupEntries` list. They are loaded at the first start. To apply later changes, send
  # `POST /groups/actions/reset` after `helm upgrade`.
  groups: []
  # Name of a Secret whose keys become environment variables, such as `CLOUD_PROVIDERS` and `DIGITALOCEAN_API_TOKEN`.
  # See docs/reference/clouds.md.
  envSecret: ""
  # Name of a Secret whose keys become files in `/files`, such as a cloud's configuration file and API key.
  filesSecret: ""
  # Additional environment variables, in the same format as a container's `env` field.
  extraEnv: []
  # Additional volumes, in the same format as a pod's `volumes` field.
  extraVolumes: []
  # Additional mounts, in the same format as a container's `volumeMounts` field.
  extraVolumeMounts: []
  # Image with its tag. If empty, defaults to the chart's image. That image has no shell, so the `custom` provider needs
  # an image of your own that contains your scripts and `/usr/local/bin/roompin-controller`.
  image: ""
  # Settings for the REST API on port 3000. They have the same meaning as in `controller.rest`.
  rest:
    # Requires clients to present a signed token.
    protected: true
    # Base URL of the server that provides the public keys for verifying tokens.
    keyServer: ""
    # Name of a Secret whose `public.pem` key contains the operators' public keys, whose tokens can change groups.
    keySecret: ""
    # Name of a Secret whose `public.pem` key contains the sidecars' public keys, whose tokens can only report.
    sidecarKeySecret: ""
    # Accepted value of a token's audience (`aud`) claim.
    audience: ""
    # Accepted values of a token's issuer (`iss`) claim.
    issuers: []
  # Settings for the Service through which sidecars reach the REST API. The API does not use TLS, so keep it private.
  service:
    # Type of the Service: `ClusterIP`, `NodePort` or `LoadBalancer`.
    type: ClusterIP
    # Annotations to add to the Service, such as the one that makes a load balancer internal.
    annotations: {}
    # `Local` preserves the sidecars' addresses, so that `networkPolicy.restFrom` can name them.
    externalTrafficPolicy: ""
    # Address to request for the load balancer.
    loadBalancerIP: ""
    # Networks that may connect to the load balancer, in CIDR notation.
    loadBalancerSourceRanges: []
  # Settings for the PersistentVolumeClaim that stores the state. `helm uninstall` does not delete the claim.
  storage:
    # Size of the volume.
    size: 1Gi
    # Name of the StorageClass. If empty, the cluster's default class applies.
    className: ""
  # Log format: `text` or `json`.
  logFormat: json
  # Log level (`error`, `warn`, `info` or `debug`), or a filter.
  logLevel: info
  # Compute resources for the container.
  resources:
    # Resource requests.
    requests: {cpu: 50m, memory: 64Mi}
    # Resource limits.
    limits: {memory: 256Mi}
  # Additional annotations for the pod.
  podAnnotations: {}
  # Additional labels for the pod.
  podLabels: {}
  # Name of the PriorityClass of the pod.
  priorityClassName: ""
  # Changes to the security context of the pod, as in `controller.podSecurityContext`.
  podSecurityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  # Changes to the security context of the container.
  securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  # Topology spread constraints for the pod.
  topologySpreadConstraints: []
  # Labels that a node must have to run the pod.
  nodeSelector: {}
  # Tolerations for the pod.
  tolerations: []
  # Affinity rules for the pod.
  affinity: {}

# The chart can install alerts, dashboards and PodMonitors.
monitoring:
  # Creates a PrometheusRule with the alerts. Requires the Prometheus Operator CRDs. See docs/alerts.md.
  alerts: false
  # Names of alerts to omit, such as `[RoompinSplitHealed]`. An unknown name fails the rendering.
  disabledAlerts: []
  # Creates PodMonitors for the controller and for `machines`. Requires the Prometheus Operator CRDs. To monitor the pods
  # that belong to a Jitsi resource, set `metrics: true` in that resource's spec.
  podMonitor: false
  # Creates a ConfigMap that contains the Grafana dashboards and has the `grafana_dashboard` label.
  dashboards: false
  # Additional labels for the chart's PrometheusRule and PodMonitors, such as the `release` label that
  # kube-prometheus-stack uses to select them. To label the PodMonitors that belong to a Jitsi resource, set
  # `monitorLabels` in that resource's spec.
  labels: {}
