//! The labels, annotations and finalizers that the controller reads and writes.

/// Finalizer that blocks the deletion of a shard until its conferences have ended.
pub const DRAIN_FINALIZER: &str = "apps.jit.si/drain";
/// Label with the name of the Jitsi.
pub const JITSI_LABEL: &str = "apps.jit.si/jitsi";
/// Label with the name of the shard.
pub const SHARD_LABEL: &str = "apps.jit.si/shard";
/// Label on the pods whose loss ends a shard of a Jitsi: Prosody, Jicofo and an only web server. Its value is the
/// shard's [`SIGNALLING_REVISION`].
pub const SIGNALLING_LABEL: &str = "apps.jit.si/signalling";
/// Label on a shard's web Service that publishes the shard's state to the proxies: `ready`, `draining` or `down`.
pub const SHARD_STATE_LABEL: &str = "apps.jit.si/shard-state";
/// Label with the shard's region, for operators and scheduling rules.
pub const REGION_LABEL: &str = "apps.jit.si/region";
/// Label on a JitsiShard, and annotation on the Prosody and Jicofo workloads: a hash of the settings that cannot change
/// without interrupting conferences.
pub const SIGNALLING_REVISION: &str = "apps.jit.si/signalling-revision";
/// Annotation on a shard's web Service: the Unix time, in seconds, at which the shard was created. The proxies discard
/// older overrides, which were meant for an earlier shard of the same name.
pub const SHARD_CREATED: &str = "apps.jit.si/shard-created";
/// Annotation on the web Service of a shard that is out of service, but has the current login: `true`. The proxies move
/// the rooms of failed shards to it if no other shard is left.
pub const LAST_RESORT: &str = "apps.jit.si/last-resort";
/// Annotation on the web Service of a shard that will be replaced: `true`. An evacuation prefers other shards.
pub const AWAITS_REPLACEMENT: &str = "apps.jit.si/awaits-replacement";
/// Annotation on a JitsiShard: the sizes with which its scaling groups start, as JSON such as `{"jvb":5}`.
pub const INITIAL_SIZES: &str = "apps.jit.si/initial-sizes";
/// Annotation on a JitsiShard that was created while an upgrade was stuck: the shard whose spec it has copied.
pub const COPY_OF: &str = "apps.jit.si/copy-of";

/// Label with the state of a managed pod. Bridges: `active`, `draining`, `stopping`. Recorders: `idle`, `busy`,
/// `expired`.
pub const STATE_LABEL: &str = "apps.jit.si/state";
/// Label on a bridge behind media routers: the prefix of its ICE ufrags.
pub const MEDIA_LABEL: &str = "apps.jit.si/media";
/// Label on a bridge that advertises the address for `turn.server`. Its value is `routed` if participants without TURN
/// also use the media routers, and `direct` otherwise.
pub const TURN_LABEL: &str = "apps.jit.si/turn";
/// Label on the objects and the pod of a visitor node: the node's index.
pub const VISITOR_NODE_LABEL: &str = "apps.jit.si/visitor-node";
/// Label that the PodDisruptionBudget selects: `true` while evicting the pod would disconnect participants.
pub const PROTECTED_LABEL: &str = "apps.jit.si/protected";
/// Annotation on a pod: the hash of the template that it was created from.
pub const TEMPLATE_REVISION: &str = "apps.jit.si/template-revision";
/// Annotation on a bridge: the start of its drain (RFC 3339). Written before the drain request is sent.
pub const DRAIN_SINCE: &str = "apps.jit.si/drain-since";
/// Annotation on a bridge: the reason for its drain, such as `ScaleDown` or `NodeCordoned`.
pub const DRAIN_REASON: &str = "apps.jit.si/drain-reason";
/// Annotation on a draining bridge: the time at which it was first observed empty (RFC 3339).
pub const QUIET_SINCE: &str = "apps.jit.si/quiet-since";
/// Annotation on a bridge: the time of the shutdown command (RFC 3339). A shutdown cannot be cancelled.
pub const SHUTDOWN_SINCE: &str = "apps.jit.si/shutdown-since";
/// Annotation on a pod: the end of its protection from scale-down (RFC 3339).
pub const PROTECTED_UNTIL: &str = "apps.jit.si/protected-until";
/// Annotation on a pod, set by an operator: `true` drains the pod.
pub const DRAIN_REQUESTED: &str = "apps.jit.si/drain";
/// Annotation on a bridge: comma-separated list of the shards that it serves in addition to its own.
pub const SERVES: &str = "apps.jit.si/serves";
/// Annotation on a bridge with a host port: the first port of the range that its port was allocated from.
pub const FIRST_PORT: &str = "apps.jit.si/first-port";
/// Annotation on a bridge behind a load balancer: comma-separated list of the addresses that it advertises.
pub const BALANCER: &str = "apps.jit.si/load-balancer";
/// Annotation on a bridge with a host port: `true` if other bridges of its shard were already using that port when it
/// was allocated.
pub const SHARED_PORT: &str = "apps.jit.si/shared-port";
/// Annotation on a pod: the number of earlier start attempts. Each preceding pod that failed right after it was created
/// counts as one attempt.
pub const ATTEMPT: &str = "apps.jit.si/attempt";
/// Annotation on a pod: the latest report from the pod or its sidecar, as JSON of at most 2 KiB
/// (`controller::plan::report::Report`).
pub const REPORT: &str = "apps.jit.si/report";
/// Annotation on a recorder: the time since which a finished recording has been waiting to be uploaded or retrieved
/// (RFC 3339).
pub const RECORDING_WAITS: &str = "apps.jit.si/recording-waits";
/// Annotation on a recorder: the outcome of its session as JSON. It is empty until the pod reports the outcome, and
/// absent if the pod cannot report one.
pub const RECORDING_OUTCOME: &str = "apps.jit.si/recording-outcome";
/// Annotation on a recorder that cannot open the public URL: the exit code of curl.
pub const SITE_ERROR: &str = "apps.jit.si/site-error";
/// Annotation on a recorder that cannot upload to its bucket: an HTTP status, or else the exit code of curl.
pub const BUCKET_ERROR: &str = "apps.jit.si/bucket-error";
/// Annotation on a recorder whose recording waits: the current URL, name and region of its bucket, with spaces between.
pub const BUCKET: &str = "apps.jit.si/bucket";
/// Annotation on a pod: requests that the sidecar shut down its instance. Holds the request time (RFC 3339).
pub const SHUTDOWN_REQUESTED: &str = "apps.jit.si/shutdown-requested";
/// Annotation on a pod: requests that the sidecar reconfigure its instance. Holds the request time (ISO 8601).
pub const RECONFIGURE_REQUESTED: &str = "apps.jit.si/reconfigure-requested";
