//! Spec and status of scalable groups: the bridges, recorders and Jigasi pods of one shard.
//!
//! Names and semantics follow jitsi-autoscaler, so that its users can keep their settings. A *group* corresponds to its
//! instance group, and `scalePeriod`, thresholds and quantities have the same effect.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::schema::{self, TimeText};

/// Component whose instances make up a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum GroupKind {
    /// Bridges.
    #[default]
    Jvb,
    /// Recorders.
    Jibri,
    /// Recorders that dial out over SIP.
    SipJibri,
    /// Jigasi (SIP telephony).
    Jigasi,
}

impl GroupKind {
    /// All kinds, in the order in which they are reconciled.
    pub const ALL: [Self; 4] = [Self::Jvb, Self::Jibri, Self::SipJibri, Self::Jigasi];

    /// Returns the name used in pod names and as the value of `app.kubernetes.io/component`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Jvb => "jvb",
            Self::Jibri => "jibri",
            Self::SipJibri => "sip-jibri",
            Self::Jigasi => "jigasi",
        }
    }

    /// Returns the group `type` in jitsi-autoscaler's API.
    #[must_use]
    pub fn autoscaler_type(self) -> &'static str {
        match self {
            Self::Jvb => "JVB",
            Self::Jibri => "jibri",
            Self::SipJibri => "sip-jibri",
            Self::Jigasi => "jigasi",
        }
    }

    /// Returns whether instances are either idle or busy, as opposed to reporting a stress level.
    #[must_use]
    pub fn is_recorder(self) -> bool {
        matches!(self, Self::Jibri | Self::SipJibri)
    }
}

/// Rules for a scaling group. Unset fields use their defaults. In a `spec.groups` entry, unset fields inherit the
/// component's values instead.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScalingSpec {
    /// Number of instances to add in each scale-up. A value of 0 disables load-based scale-up. For bridges, other
    /// values need `scalingRule: fixedSteps`. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub scale_up_quantity: Option<i32>,

    /// Number of instances to remove in each scale-down. A value of 0 disables load-based scale-down. For bridges,
    /// other values need `scalingRule: fixedSteps`. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub scale_down_quantity: Option<i32>,

    /// Threshold for scaling up. Bridges and Jigasi scale up when their mean stress level reaches this value. The
    /// stress level is the load that an instance reports, where 1 means full load. Recorders scale up when the number
    /// of idle recorders is below this value. Defaults to 0.6 for bridges and Jigasi, and to 1 for recorders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_up_threshold: Option<f64>,

    /// Threshold for scaling down. Bridges and Jigasi scale down when their mean stress level is below this value,
    /// which must not exceed `scaleUpThreshold`. Recorders scale down when the number of idle recorders is above this
    /// value, which must be at least `scaleUpThreshold`. Defaults to 0.3 for bridges and Jigasi, and to 2 for
    /// recorders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_down_threshold: Option<f64>,

    /// Length of one evaluation period. Load samples are averaged over each period. Defaults to `60s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_period: Option<TimeText>,

    /// Number of consecutive evaluation periods in which the `scaleUpThreshold` condition must be met to trigger a
    /// scale-up. Defaults to 2. Applies to bridges only with `scalingRule: fixedSteps`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 1..=100))]
    pub scale_up_periods_count: Option<i32>,

    /// Number of consecutive evaluation periods in which the `scaleDownThreshold` condition must be met to trigger a
    /// scale-down. Defaults to 4. Without `scalingRule: fixedSteps`, bridges wait for 20 periods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 1..=100))]
    pub scale_down_periods_count: Option<i32>,

    /// Cooldown period after a change to the desired count. Load-based scaling is paused, except that bridges that
    /// follow the load and recorders that keep spares still scale up, and a load spike still activates spare shards.
    /// Defaults to `8m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_period: Option<TimeText>,

    /// Duration for which a protected instance is exempt from scale-down. To create protected instances, use the REST
    /// API's `launch-protected` action, or set `protectLaunchesUntil` in a JitsiShard's `spec.groups` entry. Defaults
    /// to `10m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protected_time: Option<TimeText>,

    /// Enables load-based scaling. If false, only a manual change or a schedule can change the desired count. Defaults
    /// to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enable_auto_scale: Option<bool>,

    /// Allows the controller to create and remove instances. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enable_launch: Option<bool>,

    /// Enables scheduled scaling. If false, the controller ignores the schedule and excludes this scaling group from
    /// the REST API's `full-scaling` requests. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enable_scheduler: Option<bool>,

    /// Allows the controller to send reconfiguration requests to the instances' sidecars. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enable_reconfiguration: Option<bool>,

    /// Weekly schedule that overrides the scaling options.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled_scaling: Option<ScheduleSpec>,
}

/// Weekly schedule that overrides the scaling options.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleSpec {
    /// Enables the schedule. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub enabled: bool,

    /// IANA time zone in which the schedule's days and times are interpreted, such as `Europe/Paris`. Defaults to UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub timezone: Option<String>,

    /// Duration of a gradual scale-down, such as `30m`. If the start or end of a scheduled period lowers the desired
    /// count, the count decreases in even steps over this duration. If unset, the count drops immediately. Scheduled
    /// scale-ups are always immediate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub smooth: Option<TimeText>,

    /// Weekly recurring periods that make up the schedule. If periods overlap, the one with the highest priority
    /// applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub periods: Vec<PeriodSpec>,
}

/// Weekly recurring period. The start time is inclusive and the end time is exclusive. If the end time is earlier than
/// the start time, the period spans midnight. If the two times are equal, the period lasts all day.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeriodSpec {
    /// Unique name of the period, shown in events and reports.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,

    /// Days of the week on which the period starts, from 0 (Sunday) to 6 (Saturday).
    #[schemars(length(max = 7))]
    #[x_kube(validation = Rule::new("self.all(day, day >= 0 && day <= 6)").message("write days from 0 (Sunday) to 6 (Saturday)"))]
    pub day_of_week: Vec<i32>,

    /// Hour at which the period starts, in the schedule's time zone.
    #[x_kube(validation = schema::within("an hour", 0..=23))]
    pub start_hour: i32,

    /// Minute at which the period starts. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a minute", 0..=59))]
    pub start_minute: Option<i32>,

    /// Hour at which the period ends. The end time is exclusive. If the end time is earlier than the start time, the
    /// period spans midnight. If the two times are equal, the period lasts all day.
    #[x_kube(validation = schema::within("an hour", 0..=23))]
    pub end_hour: i32,

    /// Minute at which the period ends. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a minute", 0..=59))]
    pub end_minute: Option<i32>,

    /// Priority of the period. If periods overlap, the one with the highest priority applies. Defaults to 0.
    #[serde(default)]
    pub priority: i32,

    /// Disables load-based scale-down during the period. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub inhibit_scale_down: bool,

    /// Scaling options that replace the regular values while the period is active.
    #[serde(default)]
    pub scaling_options: OptionsSpec,
}

/// Values that replace a scaling group's regular options during a scheduled period. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OptionsSpec {
    /// Minimum number of instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub min_desired: Option<i32>,

    /// Maximum number of instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub max_desired: Option<i32>,

    /// Desired number of instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub desired_count: Option<i32>,

    /// Number of instances to add in each scale-up. A value of 0 disables load-based scale-up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub scale_up_quantity: Option<i32>,

    /// Number of instances to remove in each scale-down. A value of 0 disables load-based scale-down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub scale_down_quantity: Option<i32>,

    /// Value of `scaleUpThreshold` to use during the scheduled period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_up_threshold: Option<f64>,

    /// Value of `scaleDownThreshold` to use during the scheduled period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_down_threshold: Option<f64>,

    /// Value of `scalePeriod` to use during the scheduled period, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("seconds", 1..=86_400))]
    pub scale_period: Option<i32>,

    /// Value of `scaleUpPeriodsCount` to use during the scheduled period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 1..=100))]
    pub scale_up_periods_count: Option<i32>,

    /// Value of `scaleDownPeriodsCount` to use during the scheduled period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 1..=100))]
    pub scale_down_periods_count: Option<i32>,
}

/// Overrides for one of a shard's scaling groups. They are written by an operator, or by the REST API under its own
/// field manager. Changes to the Jitsi's spec never overwrite them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupSpec {
    /// Scaling group that this entry applies to: `jvb`, `jibri`, `sip-jibri` or `jigasi`.
    pub kind: GroupKind,

    /// Minimum number of instances. Overrides the component's minimum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub min_desired: Option<i32>,

    /// Maximum number of instances. Overrides the component's maximum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub max_desired: Option<i32>,

    /// Scaling rules. Each field that you set here overrides the corresponding field in the component's `scaling`
    /// section.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<ScalingSpec>,

    /// Sets the desired count once. Load-based or scheduled scaling can change the count afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desired: Option<DesiredOverride>,

    /// Instances created before this time (RFC 3339) are protected from scale-down. Each instance's protection lasts
    /// for `protectedTime` after its creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40))]
    pub protect_launches_until: Option<String>,

    /// Load-based scaling is paused until this time (RFC 3339), as during `scaling.gracePeriod`. The REST API sets this
    /// field when a request changes the schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40))]
    pub grace_period_until: Option<String>,

    /// Tags for filtering scaling groups in the REST API.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub tags: BTreeMap<String, String>,

    /// Fields from jitsi-autoscaler's group definition that have no effect in Kubernetes. They are stored only so that
    /// the REST API can return them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub kept: Option<Value>,
}

/// One-time override of a group's desired count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DesiredOverride {
    /// Desired number of instances.
    #[x_kube(validation = schema::within("a number", 0..=1000))]
    pub count: i32,

    /// Time of the request (RFC 3339). The controller applies `count` again whenever this value changes.
    #[schemars(length(min = 1, max = 40))]
    pub said_at: String,
}

/// Last observed state of a group, and its persisted scaling state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupStatus {
    /// Component whose instances make up the scaling group.
    pub kind: GroupKind,

    /// Desired number of instances.
    #[serde(default)]
    pub desired: i32,

    /// Number of instances that are starting or ready. Only these instances count towards `desired`.
    #[serde(default)]
    pub count: i32,

    /// Number of instances that are ready.
    #[serde(default)]
    pub ready: i32,

    /// Number of instances that are starting.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub starting: i32,

    /// Number of instances that are draining or terminating.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub draining: i32,

    /// Number of idle recorders. Set only for the `jibri` and `sip-jibri` kinds.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub idle: i32,

    /// Number of busy recorders. Set only for the `jibri` and `sip-jibri` kinds.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub busy: i32,

    /// Mean stress level of the ready instances, to two decimal places. Absent if no instance reports a stress level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stress: Option<String>,

    /// Name of the scheduled period that is currently active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<String>,

    /// JSON copy of the active scheduled period's `scalingOptions`. The controller uses this copy to detect edits to
    /// the period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period_options: Option<String>,

    /// Initial count and start time of the gradual scale-down that is in progress (see `scheduledScaling.smooth`). The
    /// two values are separated by a space, as in `5 2026-11-21T08:00:00Z`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edge: Option<String>,

    /// Desired count that was in effect before a scheduled period set `desiredCount`. The controller restores this
    /// value when the period ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<i32>,

    /// Time (RFC 3339) at which the current `scaling.gracePeriod` ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_until: Option<String>,

    /// Most recent `spec.groups[].desired.saidAt` value that the controller has processed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard: Option<String>,

    /// Reason why the scaling group cannot run as many instances as it needs. Absent if the group is not limited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limited: Option<String>,

    /// Description of what the controller is waiting for. Absent if the scaling group is in its desired state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<String>,

    /// Human-readable explanation of the desired count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,

    /// Names of the recorders whose recording has no outcome yet, by pod UID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub recordings: BTreeMap<String, String>,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
fn is_zero(value: &i32) -> bool {
    *value == 0
}
