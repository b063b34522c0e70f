//! The custom resources: their specs and statuses.
//!
//! `Jitsi` is a deployment of any number of shards behind proxies, and `JitsiShard` is a single shard. Both embed the
//! same [`ShardTemplate`], so a standalone shard uses the same fields as a Jitsi. Fields inherited from
//! jitsi-kubernetes-operator keep their names and meaning. All other fields are optional.
//!
//! These types apply no defaults: `controller_objects::validate` resolves all of them in one place. The exception is `shards`,
//! because the scale subresource requires the field to be present.
#![allow(unreachable_pub, reason = "KubeSchema repeats each type inside a function")]

mod autoscaling;
mod component;
pub mod condition_types;
mod edge;
mod login;
mod media;
mod metadata;
mod outside;
mod pod_template;
mod scaling;
mod schema;
mod services;
mod status;
mod surge;
mod template;
mod time;
mod turn;
mod visitors;

use std::collections::BTreeMap;

pub use autoscaling::{AutoscalingSpec, AutoscalingStatus};
pub use component::{
    BridgeServiceSpec, BridgeSpec, BridgeStrategy, ExposureType, JigasiSpec, MoveEndpoints, PodSettings, RecorderSpec,
    ScalingRule, StrategyType, WebSpec,
};
pub(crate) use component::{JicofoSpec, ProsodySpec};
pub(crate) use edge::GatewaySpec;
pub use edge::{GatewayParent, IngressSpec, NetworkPolicySpec, ProxySpec};
use kube::{CustomResource, KubeSchema};
pub(crate) use login::AccountsSpec;
pub use login::{JwtSpec, LdapSpec};
pub use media::Failover;
pub(crate) use media::MediaSpec;
pub use metadata::*;
pub(crate) use outside::OutsideSpec;
pub use outside::OutsideStatus;
pub(crate) use pod_template::PodOverlay;
pub use pod_template::{BUILT_IN_CONTAINERS, BUILT_IN_INIT_CONTAINERS};
pub use scaling::{
    DesiredOverride, GroupKind, GroupSpec, GroupStatus, OptionsSpec, PeriodSpec, ScalingSpec, ScheduleSpec,
};
pub use schema::{HostName, ObjectName, RegionName, TimeText};
use serde::{Deserialize, Serialize};
pub(crate) use services::{EtherpadSpec, WhiteboardSpec};
pub use services::{PadNames, SubtitlesSpec};
pub use status::{Condition, Counts, JitsiStatus, Phase, ShardState, ShardStatus, ShardSummary};
pub use surge::MaxSurge;
pub use template::ShardTemplate;
pub use time::{parse_time, write_time};
pub(crate) use turn::{TurnServerSpec, TurnSpec};
pub use visitors::VISITOR_VARIABLES;
pub(crate) use visitors::VisitorsSpec;

/// API group of both resources, and prefix of Roompin's labels and annotations.
pub const GROUP: &str = "apps.jit.si";
/// API version of both resources.
pub const VERSION: &str = "v1alpha1";
/// Field manager of the controller for server-side apply.
pub const MANAGER: &str = "roompin-controller";

/// Desired state of a Jitsi Meet deployment: shards behind proxies that route each conference to one shard.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "apps.jit.si",
    version = "v1alpha1",
    kind = "Jitsi",
    plural = "jitsis",
    shortname = "jit",
    category = "roompin",
    category = "all",
    namespaced,
    derive = "PartialEq",
    derive = "Default",
    status = "JitsiStatus",
    doc = "A Jitsi Meet deployment: any number of shards behind proxies that route each conference to one shard.",
    scale(
        spec_replicas_path = ".spec.shards",
        status_replicas_path = ".status.shards",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Domain",
        type_ = "string",
        json_path = ".spec.domain",
        description = "Public host name"
    ),
    printcolumn(
        name = "Shards",
        type_ = "integer",
        // The column shows the first field that exists: `status.desiredShards`, or `spec.shards` before the first
        // reconcile.
        json_path = ".*['desiredShards','shards']",
        description = "Desired number of shards"
    ),
    printcolumn(
        name = "Ready",
        type_ = "integer",
        json_path = ".status.readyShards",
        description = "Shards that accept new conferences"
    ),
    printcolumn(
        name = "Draining",
        type_ = "integer",
        json_path = ".status.drainingShards",
        description = "Shards that are draining",
        priority = 1
    ),
    printcolumn(
        name = "Proxies",
        type_ = "integer",
        json_path = ".status.proxies.ready",
        description = "Proxies that are ready",
        priority = 1
    ),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "Lifecycle phase"),
    printcolumn(
        name = "Conferences",
        type_ = "integer",
        json_path = ".status.conferences",
        description = "Conferences on all shards"
    ),
    printcolumn(
        name = "Version",
        type_ = "string",
        json_path = ".status.version",
        description = "Releases of Jitsi Meet that the shards run"
    ),
    printcolumn(
        name = "Waiting for",
        type_ = "string",
        json_path = ".status.waitingFor",
        description = "Next step that the controller is waiting for"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$') && size(self.metadata.name) <= 40").message(
        "the name is the prefix of Service and pod names: \
         write at most 40 of a-z, 0-9 and '-', beginning with a letter, such as 'meet'"
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.autoscaling) || !has(oldSelf.autoscaling) || self.shards == oldSelf.shards").message(
    "'autoscaling' decides the number of shards, so 'shards' cannot change: change 'minShards' or 'maxShards', or remove 'autoscaling'"
))]
#[x_kube(validation = visitors::jwt_allows_guests())]
#[x_kube(validation = visitors::accounts_allow_guests())]
#[x_kube(validation = visitors::variables_allow_guests())]
#[x_kube(validation = visitors::variables_do_not_conflict())]
#[x_kube(validation = outside::has_existing_secret())]
pub struct JitsiSpec {
    /// Template for every shard.
    #[serde(flatten)]
    pub template: ShardTemplate,

    /// Desired number of shards. You can also set this field with `kubectl scale jitsi/NAME --replicas=N`. Surplus
    /// shards are drained before they are deleted. Defaults to 1.
    #[serde(default = "one")]
    #[x_kube(validation = schema::within("a number of shards", 0..=100))]
    pub shards: i32,

    /// Scales the number of shards based on load. While this field is set, `shards` is ignored and cannot be changed.
    /// See docs/scaling.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<AutoscalingSpec>,

    /// Maximum number of additional shards during a rollout, and so of old shards that drain at the same time. It is a
    /// number, or a percentage of the desired shards that is rounded up. With `100%`, a rollout takes one
    /// `drainDeadline`. If fewer shards fit into the cluster, it takes longer. Defaults to `25%`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<MaxSurge>")]
    pub max_surge: Option<MaxSurge>,

    /// Regions to assign to the shards, in round-robin order. With `[eu, us]`, four shards are in `eu`, `us`, `eu` and
    /// `us`. If unset, all shards use the value of `region`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub shard_regions: Vec<RegionName>,

    /// Settings for the proxies in front of the shards. By default, each proxy requests 100m CPU and 128Mi memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<ProxySpec>,

    /// Settings for the Ingress that exposes the proxies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<IngressSpec>,

    /// Settings for the Gateway API HTTPRoute that exposes the proxies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewaySpec>,

    /// Settings for the whiteboard server, which all shards share. See docs/reference/services.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whiteboard: Option<Box<WhiteboardSpec>>,

    /// Settings for the Etherpad server, which all shards share. See docs/reference/services.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etherpad: Option<Box<EtherpadSpec>>,

    /// Settings for reconciling this resource.
    #[serde(flatten)]
    pub reconcile: ReconcileSettings,
}

/// Desired state of one shard: a signalling stack (web, Prosody, Jicofo) with its own bridges and recorders.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "apps.jit.si",
    version = "v1alpha1",
    kind = "JitsiShard",
    plural = "jitsishards",
    shortname = "jsh",
    category = "roompin",
    category = "all",
    namespaced,
    derive = "PartialEq",
    derive = "Default",
    status = "ShardStatus",
    doc = "One Jitsi Meet shard: web, Prosody and Jicofo with their own bridges and recorders. \
           Created by a Jitsi, or standalone.",
    printcolumn(
        name = "Phase",
        type_ = "string",
        json_path = ".status.phase",
        description = "Lifecycle phase"
    ),
    printcolumn(
        name = "Region",
        type_ = "string",
        json_path = ".status.region",
        description = "Region of its bridges"
    ),
    printcolumn(
        name = "Conferences",
        type_ = "integer",
        json_path = ".status.conferences",
        description = "Conferences reported by Jicofo"
    ),
    printcolumn(
        name = "JVB",
        type_ = "integer",
        json_path = ".status.bridges.ready",
        description = "Bridges that are ready"
    ),
    printcolumn(
        name = "Desired",
        type_ = "integer",
        json_path = ".status.groups[?(@.kind==\"jvb\")].desired",
        description = "Desired number of bridges"
    ),
    printcolumn(
        name = "Draining",
        type_ = "integer",
        json_path = ".status.groups[?(@.kind==\"jvb\")].draining",
        description = "Bridges that are draining"
    ),
    printcolumn(
        name = "Stress",
        type_ = "string",
        json_path = ".status.groups[?(@.kind==\"jvb\")].stress",
        description = "Mean stress of the bridges"
    ),
    printcolumn(
        name = "Jibri-Idle",
        type_ = "integer",
        json_path = ".status.groups[?(@.kind==\"jibri\")].idle",
        description = "Recorders that are idle"
    ),
    printcolumn(
        name = "Jibri-Busy",
        type_ = "integer",
        json_path = ".status.groups[?(@.kind==\"jibri\")].busy",
        description = "Recorders that are recording"
    ),
    printcolumn(
        name = "Waiting for",
        type_ = "string",
        json_path = ".status.waitingFor",
        description = "Next step that the controller is waiting for"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$') && size(self.metadata.name) <= 44").message(
        "the name is the prefix of Service and pod names: \
         write at most 44 of a-z, 0-9 and '-', beginning with a letter, such as 'meet-0'"
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = visitors::jwt_allows_guests())]
#[x_kube(validation = visitors::accounts_allow_guests())]
#[x_kube(validation = visitors::variables_allow_guests())]
#[x_kube(validation = visitors::variables_do_not_conflict())]
#[x_kube(validation = outside::has_existing_secret())]
#[x_kube(validation = Rule::new("!has(self.subtitles) || !has(self.subtitles.secretName)").message(
    "only a Jitsi runs the subtitles server: write 'subtitles.url' instead of 'subtitles.secretName'"
))]
pub struct JitsiShardSpec {
    /// Components and settings of the shard.
    #[serde(flatten)]
    pub template: ShardTemplate,

    /// Drains the shard, so that it accepts no new conferences. A shard of a Jitsi is deleted after its last conference
    /// or at `drainDeadline`. The controller sets this field to remove or replace a shard, and clears it if the shard
    /// is needed again. A standalone shard remains until you delete its JitsiShard. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub drain: bool,

    /// Puts the shard on standby. A standby shard accepts no new conferences. Its conferences continue without a
    /// deadline, unless the controller drains the shard, for example to replace it. Once it is empty, a shard of a
    /// Jitsi is kept as a spare or deleted. If the Jitsi uses `autoscaling`, the controller sets this field on spare
    /// shards and on shards that are not needed for the current load. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub standby: bool,

    /// Marks this shard as the first to be removed when its Jitsi scales down. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub retire: bool,

    /// Overrides for this shard's scaling groups (its bridges, recorders and Jigasi pods). Each entry takes precedence
    /// over the settings of the corresponding component, such as `jvb`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["kind".into()]))]
    #[schemars(length(max = 4))]
    pub groups: Vec<GroupSpec>,

    /// Number of changes to each Secret and ConfigMap that the pods read. The controller sets this field in the shards
    /// of a Jitsi, and ignores it in a standalone shard.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reference_revisions: BTreeMap<String, i64>,

    /// Settings for reconciling this resource.
    #[serde(flatten)]
    pub reconcile: ReconcileSettings,
}

/// Settings that control how the controller reconciles a Jitsi or a JitsiShard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReconcileSettings {
    /// Pauses reconciliation. The controller still updates the status, but changes no objects. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub paused: bool,

    /// Alias for `paused`, for compatibility with jitsi-kubernetes-operator. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub suspend: bool,

    /// Applies changes to Prosody and Jicofo immediately, which interrupts running conferences. If false, the
    /// controller applies such changes by draining and replacing the shards. A standalone shard waits until it has no
    /// conferences. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub disable_graceful_upgrade: bool,

    /// Maximum time that a draining shard waits for its conferences to end, such as `1h30m`. After this time, the
    /// remaining rooms move to other shards, and the shard is removed. Defaults to `4h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_deadline: Option<TimeText>,

    /// Maximum time that a shard, bridge or Jigasi drains after the controller notices that its node will be removed.
    /// Set it below the time that your platform allows. With this field, all shards on such nodes are replaced at once.
    /// See docs/managed-kubernetes.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_drain_deadline: Option<TimeText>,

    /// Removes the PodDisruptionBudgets, so that a node drain interrupts calls. Set it only while the budgets block a
    /// cluster upgrade. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub disable_disruption_budgets: bool,
}

fn one() -> i32 {
    1
}
