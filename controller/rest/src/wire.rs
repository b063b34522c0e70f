//! JSON documents of the REST API, with the same fields as in jitsi-autoscaler.

use std::collections::BTreeMap;

use controller_api::{PeriodSpec, ScheduleSpec};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

/// A group of instances: the bridges, recorders or Jigasi pods of one shard, or a set of machines.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// ID of the group. Defaults to its name.
    pub id: String,
    /// Name of the group. For pods it is `<shard>-<kind>`, such as `meet-0-jvb`.
    pub name: String,
    /// Instance type: `JVB`, `jibri`, `sip-jibri` or `jigasi`. For machines also `stress`, `whisper` or `availability`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Region of the group. For pods, defaults to the shard's region.
    pub region: String,
    /// Environment of the group. For pods, defaults to the shard's namespace.
    pub environment: String,
    /// Oracle Cloud compartment of the machines. Has no effect on pods.
    pub compartment_id: String,
    /// Oracle Cloud instance configuration of new machines. Has no effect on pods.
    pub instance_configuration_id: String,
    /// Name of the cloud provider. For pods, defaults to `kubernetes`.
    pub cloud: String,
    /// Tags for filtering the list of groups.
    pub tags: BTreeMap<String, String>,
    /// Whether the desired count scales with load.
    pub enable_auto_scale: bool,
    /// Whether instances may be created and removed.
    pub enable_launch: bool,
    /// Whether full-scaling requests may change the group.
    pub enable_scheduler: bool,
    /// Whether launches pause while too many machines have no sidecar. Has no effect on pods.
    pub enable_untracked_throttle: bool,
    /// Whether reconfiguration requests may be sent to instances.
    pub enable_reconfiguration: bool,
    /// Stored for compatibility. Has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enable_cloud_guard: Option<bool>,
    /// Time after a scaling change during which load causes no further change, in seconds.
    #[serde(rename = "gracePeriodTTLSec")]
    pub grace: i64,
    /// Time for which a protected instance is exempt from scale-down, in seconds.
    #[serde(rename = "protectedTTLSec")]
    pub protected: i64,
    /// Effective scaling options, including the overrides of the active period.
    pub scaling_options: ScalingOptions,
    /// Weekly schedule that overrides the scaling options.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Schedule>")]
    pub scheduled_scaling: Option<Value>,
    /// Name of the active period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduled_scaling_active_period: Option<String>,
    /// Scaling options that apply outside all periods. Present only while a period is active.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduled_scaling_base_options: Option<ScalingOptions>,
    /// Unknown fields that a client has written, returned unchanged.
    #[serde(flatten)]
    pub others: Map<String, Value>,
}

/// Scaling options of a group.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScalingOptions {
    /// Minimum number of instances.
    pub min_desired: i32,
    /// Maximum number of instances.
    pub max_desired: i32,
    /// Desired number of instances.
    pub desired_count: i32,
    /// Number of instances added per scale-up.
    pub scale_up_quantity: i32,
    /// Number of instances removed per scale-down.
    pub scale_down_quantity: i32,
    /// Scale-up threshold: mean stress for bridges and Jigasi, number of idle instances for recorders.
    pub scale_up_threshold: f64,
    /// Scale-down threshold: mean stress for bridges and Jigasi, number of idle instances for recorders.
    pub scale_down_threshold: f64,
    /// Length of the period over which load samples are averaged, in seconds.
    pub scale_period: i64,
    /// Number of consecutive periods that must meet the threshold before a scale-up.
    pub scale_up_periods_count: i64,
    /// Number of consecutive periods that must meet the threshold before a scale-down.
    pub scale_down_periods_count: i64,
    /// Stored fields that have no effect, such as `cloudGuardGraceCount` and `reservationScaleUpThreshold`.
    #[serde(flatten)]
    pub others: Map<String, Value>,
}

/// A schedule as in the CRD, plus any stored period options that have no effect.
#[derive(JsonSchema)]
#[serde(transparent)]
#[allow(dead_code, reason = "only its schema is used")]
pub(crate) struct Schedule(ScheduleSpec);

/// Response of `GET …/scheduled-scaling`.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleAnswer {
    /// The schedule, or null.
    #[schemars(with = "Option<Schedule>")]
    pub scheduled_scaling: Option<Value>,
    /// The active period, or null.
    #[schemars(with = "Option<PeriodSpec>")]
    pub active_period: Option<Value>,
    /// Name of the active period, or null.
    pub scheduled_scaling_active_period: Option<String>,
    /// Scaling options that apply outside all periods, or null if no period is active.
    pub scheduled_scaling_base_options: Option<ScalingOptions>,
    /// Effective time zone of the schedule. Absent if there is no schedule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolved_timezone: Option<String>,
}

/// Response of `GET …/report`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupReport {
    /// Name of the group.
    pub group_name: String,
    /// Number of instances, including terminated ones, but without those that only the cloud or cluster shows.
    pub count: usize,
    /// Desired number of instances.
    pub desired_count: i32,
    /// Number of instances that are starting.
    pub provisioning_count: usize,
    /// Number of instances that are idle or have no participants.
    pub available_count: usize,
    /// Number of instances that are recording or have participants.
    pub busy_count: usize,
    /// Number of recorders that have finished their recording.
    pub expired_count: usize,
    /// Number of pods or listed machines that are running or starting.
    pub cloud_count: usize,
    /// Number of running instances that do not report.
    #[serde(rename = "unTrackedCount")]
    pub untracked_count: usize,
    /// Number of terminated instances.
    pub shutdown_count: usize,
    /// Number of instances for which `isShuttingDown` is true.
    pub shutting_down_count: usize,
    /// Number of instances whose shutdown failed.
    pub shutdown_error_count: usize,
    /// Number of instances whose reconfiguration failed.
    pub reconfigure_error_count: usize,
    /// Number of instances with a pending reconfiguration.
    pub reconfigure_scheduled_count: usize,
    /// Number of instances that are protected from scale-down.
    pub scale_down_protected_count: usize,
    /// State of each instance.
    pub instances: Vec<InstanceReport>,
}

/// State of one instance in a group report.
#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceReport {
    /// Name of the pod, or ID of the machine.
    pub instance_id: String,
    /// Name of the group.
    pub group: String,
    /// Name of the pod or machine, or `unknown` if the cloud does not list it.
    pub display_name: String,
    /// Name reported by the sidecar, or `unknown`.
    pub instance_name: String,
    /// Scaling state, such as `IDLE` or `IN USE`.
    pub scale_status: String,
    /// `PROVISIONING`, `RUNNING`, `TERMINATING` or `TERMINATED`. A machine can also be `STOPPED`, or `unknown` if the
    /// cloud does not list it.
    pub cloud_status: String,
    /// Version in the sidecar's metadata, or `unknown`. A pod without a sidecar has the version in its statistics.
    pub version: String,
    /// IP address of the pod, or the private address that a machine's sidecar reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private_ip: Option<String>,
    /// Public IP address, if the sidecar reports one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_ip: Option<String>,
    /// Whether the instance is draining or shutting down. Remains true after the shutdown.
    pub is_shutting_down: bool,
    /// Termination time, or false if the instance has not terminated.
    pub shutdown_complete: Value,
    /// Whether the instance is protected from scale-down.
    pub is_scale_down_protected: bool,
    /// Time of the pending reconfiguration request, if any.
    #[serde(serialize_with = "null_if_empty")]
    #[schemars(with = "Option<String>")]
    pub reconfigure_scheduled: String,
    /// Time of the last completed reconfiguration, if any.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub last_reconfigured: String,
    /// Whether the reconfiguration failed.
    pub reconfigure_error: bool,
    /// Reason why the pending or last reconfiguration has no effect, such as a missing script or sidecar.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reconfigure_warning: Option<String>,
    /// Whether the shutdown failed.
    pub shutdown_error: bool,
}

fn null_if_empty<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    (!text.is_empty()).then_some(text).serialize(serializer)
}

/// Response of `GET …/group-audit`.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GroupAudit {
    /// Time at which instances were last created or removed, or `unknown`.
    pub last_launcher_run: String,
    /// Time of the last change to the desired count, or `unknown`.
    pub last_auto_scaler_run: String,
    /// Time of the last reconfiguration request, or `unknown`.
    pub last_reconfigure_request: String,
    /// Load of each period at the last load-based change, newest first. Null for a period without reports.
    pub last_scale_metrics: Vec<Option<f64>>,
    /// Changes to the desired count, newest first.
    pub auto_scaler_action_items: Vec<AutoScalerItem>,
    /// Creations and removals of instances, newest first.
    pub launcher_action_items: Vec<LauncherItem>,
}

/// A change to the desired count.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AutoScalerItem {
    /// Time of the change.
    pub timestamp: String,
    /// Type of the change: `increaseDesiredCount`, `decreaseDesiredCount` or `scheduledScaling`.
    pub action_type: String,
    /// Number of instances at that time.
    pub count: i32,
    /// Desired count before the change.
    pub old_desired_count: i32,
    /// Desired count after the change.
    pub new_desired_count: i32,
    /// Load of each period, newest first. Null for a period without reports.
    pub scale_metrics: Vec<Option<f64>>,
    /// Human-readable reason for the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

/// A creation or removal of instances.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LauncherItem {
    /// Time of the action.
    pub timestamp: String,
    /// Type of the action: `scaleUp` or `scaleDown`.
    pub action_type: String,
    /// Number of instances at that time.
    pub count: i32,
    /// Desired count at that time.
    pub desired_count: i32,
    /// Number of instances created or removed.
    pub scale_quantity: i32,
}

/// Audit record of one instance in `GET …/instance-audit`.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InstanceAudit {
    /// Name of the pod, or ID of the machine.
    pub instance_id: String,
    /// Creation time. This and the other times are `unknown` if they were not recorded.
    pub request_to_launch: String,
    /// Time of the latest report.
    pub latest_status: String,
    /// Time of the shutdown request.
    pub request_to_terminate: String,
    /// Time of termination.
    pub termination_confirmation: String,
    /// Time of the last reconfiguration request.
    pub request_to_reconfigure: String,
    /// Time at which the reconfiguration completed.
    pub reconfigure_complete: String,
    /// Content of the latest report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_status_info: Option<Value>,
}

/// Commands for a sidecar.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Command {
    /// Whether the sidecar must shut down the instance.
    pub shutdown: bool,
    /// Time of the pending reconfiguration request, or empty. The sidecar reconfigures the instance once for each new
    /// value.
    pub reconfigure: String,
}
