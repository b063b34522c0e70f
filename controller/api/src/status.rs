//! Status types of the custom resources.

pub use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AutoscalingStatus, GroupStatus, OutsideStatus, schema};

/// Lifecycle phase of a Jitsi or a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// No objects have been created yet.
    #[default]
    Pending,
    /// The objects exist, but some components do not respond yet.
    Starting,
    /// Accepts conferences.
    Ready,
    /// Was ready earlier, but a component has stopped responding.
    Degraded,
    /// Shards of the Jitsi are being added, removed or replaced.
    Progressing,
    /// Accepts no new conferences and waits for the current ones to end.
    Draining,
    /// Has no conferences and accepts none.
    Drained,
    /// Empty and on standby, ready to accept conferences when needed.
    Spare,
    /// Reconciliation is paused because the spec sets `paused` or `suspend`.
    Paused,
    /// The spec is invalid and cannot be applied.
    Invalid,
}

impl Phase {
    /// Returns the name shown in the status.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Starting => "Starting",
            Self::Ready => "Ready",
            Self::Degraded => "Degraded",
            Self::Progressing => "Progressing",
            Self::Draining => "Draining",
            Self::Drained => "Drained",
            Self::Spare => "Spare",
            Self::Paused => "Paused",
            Self::Invalid => "Invalid",
        }
    }
}

/// Shard state published to the proxies in the label [`super::SHARD_STATE_LABEL`]. Absent until the shard responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ShardState {
    /// Accepts new conferences.
    Ready,
    /// Keeps its conferences but accepts no new ones.
    Draining,
    /// Receives no traffic.
    Down,
}

impl ShardState {
    /// Returns the label value.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Draining => "draining",
            Self::Down => "down",
        }
    }
}

/// Desired and ready replica counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    /// Desired number of replicas.
    pub desired: i32,
    /// Number of ready replicas.
    pub ready: i32,
}

/// Observed state of a Jitsi.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct JitsiStatus {
    /// Generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Lifecycle phase of the Jitsi. See "Phases" in docs/reference/controller.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<Phase>")]
    pub phase: Option<Phase>,

    /// Description of what the controller is waiting for. Absent if the Jitsi is in its desired state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<String>,

    /// Desired number of shards that accept conferences. If `spec.autoscaling` is set, the controller computes this
    /// value. Otherwise, the value equals `spec.shards`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desired_shards: Option<i32>,

    /// State of shard autoscaling.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<AutoscalingStatus>,

    /// Number of existing shards, including draining ones.
    #[serde(default)]
    pub shards: i32,

    /// Number of shards that accept conferences.
    #[serde(default)]
    pub ready_shards: i32,

    /// Number of draining shards.
    #[serde(default)]
    pub draining_shards: i32,

    /// Number of shards that match the current spec.
    #[serde(default)]
    pub updated_shards: i32,

    /// Total number of conferences on all shards. Shards whose Jicofo cannot be queried are excluded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conferences: Option<i64>,

    /// Label selector for the pods, used by the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,

    /// Tags of the web images that the shards run, separated by commas.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,

    /// Desired and ready replica counts for the proxies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxies: Option<Counts>,

    /// Number of visitors per conference that the visitor nodes are sized for: `visitors.nodes` times
    /// `visitors.perNode`. More shards do not raise this number, because a conference never spans shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub visitor_capacity: Option<i64>,

    /// Addresses at which machines outside the cluster reach the shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<OutsideStatus>,

    /// Summary of each shard.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub shard_statuses: Vec<ShardSummary>,

    /// Version of the controller that last reconciled the Jitsi to its desired state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_applied_revision: Option<String>,

    /// Version of the controller that last attempted to reconcile the Jitsi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_attempted_revision: Option<String>,

    /// Checksum of the settings that have been rolled out completely. Absent while a rollout is in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolled_out: Option<String>,

    /// Current conditions of the Jitsi. See "Conditions" in docs/reference/controller.md.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<Condition>>")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// Summary of one shard in the status of its Jitsi.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShardSummary {
    /// Name of the JitsiShard.
    pub name: String,

    /// Lifecycle phase of the shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<Phase>")]
    pub phase: Option<Phase>,

    /// Region of the shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,

    /// Number of conferences on the shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conferences: Option<i64>,

    /// Whether the shard matches the current spec of the Jitsi.
    #[serde(default)]
    pub up_to_date: bool,
}

/// Observed state of a shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShardStatus {
    /// Generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Lifecycle phase of the shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<Phase>")]
    pub phase: Option<Phase>,

    /// Description of what the controller is waiting for. Absent if the shard is in its desired state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<String>,

    /// Region of the shard's bridges.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,

    /// Number of conferences reported by Jicofo. Absent if Jicofo cannot be queried. An absent value means that the
    /// number is unknown, not zero.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conferences: Option<i64>,

    /// Number of participants in the shard's conferences, excluding visitors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub people: Option<i64>,

    /// Number of visitors in the shard's conferences. Absent if the shard has no visitor nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub visitors: Option<i64>,

    /// Number of rooms that the proxies have pinned to this shard. Absent if any proxy cannot be queried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rooms: Option<i64>,

    /// Number of open WebSockets from the proxies to this shard. Absent if any proxy cannot be queried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tunnels: Option<i64>,

    /// Desired and ready replica counts for the bridges.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bridges: Option<Counts>,

    /// Desired and ready replica counts for the recorders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorders: Option<Counts>,

    /// Desired and ready counts for the visitor nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub visitor_nodes: Option<Counts>,

    /// Number of visitors per conference that the visitor nodes are sized for: `visitors.nodes` times
    /// `visitors.perNode`. More shards do not raise this number, because a conference never spans shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub visitor_capacity: Option<i64>,

    /// Address at which machines outside the cluster reach a standalone shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<OutsideStatus>,

    /// State of the shard's scaling groups (its bridges, recorders and Jigasi pods). The controller writes this field
    /// with a separate field manager.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["kind".into()]))]
    pub groups: Vec<GroupStatus>,

    /// State that the controller publishes to the proxies in the `apps.jit.si/shard-state` label. A `ready` shard
    /// accepts new conferences. A `draining` shard serves only its existing conferences. A `down` shard receives no
    /// traffic. This field is absent until the shard's components first respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<ShardState>")]
    pub state: Option<ShardState>,

    /// Time at which the drain started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_started_at: Option<Time>,

    /// Time at which the drain ends, even if conferences remain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_deadline_at: Option<Time>,

    /// Time at which a draining shard became empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub empty_since: Option<Time>,

    /// Revision of the Prosody and Jicofo settings that the controller last applied. These settings cannot be changed
    /// without interrupting conferences.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signalling_revision: Option<String>,

    /// Checksum of the settings that have been rolled out completely. Absent while a rollout is in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolled_out: Option<String>,

    /// Current conditions of the shard. See "Conditions" in docs/reference/controller.md.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<Condition>>")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}
