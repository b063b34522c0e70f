//! Condition types, in the order in which they appear in a status.

/// The resource is in its desired state.
pub const READY: &str = "Ready";
/// The latest settings are being rolled out. This condition is present only while it is true.
pub const RECONCILING: &str = "Reconciling";
/// The latest settings cannot take effect without an operator. This condition is present only while it is true.
pub const STALLED: &str = "Stalled";
/// The resource accepts conferences, whether or not the latest settings are in effect.
pub const AVAILABLE: &str = "Available";
/// Web, Prosody and Jicofo are available, so participants can join conferences.
pub const SIGNALLING: &str = "SignallingAvailable";
/// At least one bridge is ready.
pub const BRIDGES: &str = "BridgesAvailable";
/// A request to record would find an idle recorder, or recording is disabled.
pub const RECORDERS: &str = "RecordersAvailable";
/// A recording waits in its pod, or the next one would. This condition is present only while it is true.
pub const RECORDINGS_AT_RISK: &str = "RecordingsAtRisk";
/// All visitor nodes are ready. This condition is present only with `spec.visitors`.
pub const VISITORS: &str = "VisitorsAvailable";
/// No proxy reports a critical finding. This condition is present only if the Jitsi has proxies.
pub const PROXY_CHECKS: &str = "ProxyChecksPassed";
/// A Gateway has accepted the HTTPRoute. This condition is present only with `spec.gateway`.
pub const ROUTE: &str = "RouteAccepted";
/// A shard still has the login of an earlier spec. This condition is present only while it is true.
pub const OUTDATED_LOGIN: &str = "OutdatedLogin";
/// The shard's drain deadline has passed, and its rooms are moved. This condition is present only while it is true.
pub const EVACUATING: &str = "Evacuating";
/// A group is below its desired size and cannot grow.
pub const LIMITED: &str = "ScalingLimited";
/// The shard's Prosody, Jicofo, first web server or first bridge does not fit into the cluster or its quota. This
/// condition is present only while it is true.
pub const LACKS_CAPACITY: &str = "LacksCapacity";
/// Further bridges do not fit into the cluster or its quota. This condition is present only while it is true.
pub const BRIDGES_LACK_CAPACITY: &str = "BridgesLackCapacity";
/// The loss of one node would end all shards, although other nodes exist. This condition is present only while it is
/// true.
pub const SHARDS_SHARE_NODE: &str = "ShardsShareNode";
/// Prosody or Jicofo of the shard runs on a cordoned node.
pub const CORDONED: &str = "OnCordonedNode";
/// A change is in progress.
pub const PROGRESSING: &str = "Progressing";
/// Reconciliation is paused by the spec.
pub const PAUSED: &str = "Paused";
/// The spec is valid, but part of it probably does not have the intended effect. This condition is present only
/// while it is true.
pub const WARNINGS: &str = "HasWarnings";
