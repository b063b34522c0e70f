//! Decides the desired number of instances in a group, from load, schedules and operator overrides. Performs no I/O.
//!
//! Load-based scaling follows jitsi-autoscaler. The differences and their reasons are listed in the module
//! `decision` and in `controller/plan/tests/vectors/parity.md`.
//!
//! - [`Measure`]: the load that one report shows.
//! - [`samples`](Samples): recent load measurements, kept in the leader's memory.
//! - [`periods`]: aggregation of samples by period.
//! - [`load`]: jitsi-autoscaler's scaling rule.
//! - [`Step`]: the choice between that rule and one whose step follows the load.
//! - [`schedule`]: scaling options that apply at certain times.
//! - [`decide`]: the complete decision, with state stored in the status ([`read_state`], [`write_state`]).
//! - [`full`]: one request that scales many groups.

mod decision;
pub mod full;
pub mod load;
mod measure;
pub mod periods;
#[cfg(test)]
mod properties;
mod proportional;
mod samples;
mod scale_down_guard;
pub mod schedule;
mod state;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod vectors;

use std::time::Duration;

use controller_api::GroupKind;
use jiff::Timestamp;

pub use self::{
    measure::Measure,
    samples::{Samples, retention},
    scale_down_guard::decide,
    state::{read_state, write_state},
};
use super::Note;

/// The metric that a group's samples measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// Load of each instance, averaged over the instances. Used for bridges and Jigasi.
    Stress,
    /// 1 for an idle instance and 0 for a busy one, summed over the instances. Used for recorders.
    Availability,
}

/// The rule by which load changes the desired count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The configured quantity, as in jitsi-autoscaler.
    Fixed,
    /// As many instances as the measured stress needs.
    Proportional,
}

/// Scaling options of a group.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Options {
    /// Minimum number of instances.
    pub min: i32,
    /// Maximum number of instances.
    pub max: i32,
    /// Number of instances added in one scale-up.
    pub up_quantity: i32,
    /// Number of instances removed in one scale-down.
    pub down_quantity: i32,
    /// See [`controller_api::ScalingSpec::scale_up_threshold`].
    pub up_threshold: f64,
    /// See [`controller_api::ScalingSpec::scale_down_threshold`].
    pub down_threshold: f64,
    /// Length of a period.
    pub period: Duration,
    /// Number of most recent periods that must all cross the threshold for a scale-up.
    pub up_periods: u32,
    /// Number of most recent periods that must all cross the threshold for a scale-down.
    pub down_periods: u32,
}

/// Desired state of a group, resolved from the component's spec, the shard's override and the defaults.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupModel {
    /// Type of the group's instances.
    pub kind: GroupKind,
    /// The metric that the samples measure.
    pub basis: Basis,
    /// Scaling options that apply while no scheduled period is active.
    pub options: Options,
    /// Fixed number of idle recorders to keep. If `None`, the group scales by thresholds and periods.
    pub spares: Option<i32>,
    /// Whether the desired count follows the load. False for `static` groups.
    pub autoscale: bool,
    /// Whether instances are created and removed.
    pub launch: bool,
    /// Whether the schedule applies.
    pub scheduler: bool,
    /// Whether instances may be sent a reconfigure command.
    pub reconfigure: bool,
    /// Time after a change during which load causes no further change.
    pub grace: Duration,
    /// End of a grace period that an operator started by changing the schedule.
    pub grace_until: Option<Timestamp>,
    /// Time for which an instance that is launched with protection is exempt from scale-down.
    pub protected: Duration,
    /// Instances launched before this time are protected from scale-down.
    pub protect_launches_until: Option<Timestamp>,
    /// An operator's override: the desired count, and an ID (the request time) that distinguishes this override from
    /// the previous one.
    pub count_override: Option<(i32, String)>,
    /// Scaling options that apply at certain times.
    pub schedule: Option<controller_api::ScheduleSpec>,
}

/// Scaling state, stored in the shard's status ([`controller_api::GroupStatus`]) between reconciles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScalingState {
    /// Last desired count, or `None` before the first decision. The first decision starts from the current count,
    /// clamped to the bounds.
    pub desired: Option<i32>,
    /// ID of the last override that was applied.
    pub applied_override: Option<String>,
    /// End of the grace period, during which load causes no change.
    pub grace_until: Option<Timestamp>,
    /// Name of the active scheduled period.
    pub period: Option<String>,
    /// Options of the active period, as JSON. Can be `None` during a period if an earlier release wrote the status.
    pub period_options: Option<String>,
    /// Desired count before the scheduled period changed it.
    pub base: Option<i32>,
    /// Starting count and start time of a gradual scale-down (ramp) at a period boundary.
    pub ramp: Option<(i32, Timestamp)>,
}

/// One measurement of one instance.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// ID of the instance: the UID of its pod, or the ID of its machine. Pod names are unsuitable, because they are
    /// reused.
    pub instance: String,
    /// Time of the measurement.
    pub at: Timestamp,
    /// The measured value: the instance's stress or, for the availability metric, 1 if the instance is idle and 0 if it
    /// is busy.
    pub value: f64,
}

/// Input for one scaling decision.
#[derive(Clone, Copy, Debug)]
pub struct ScalingInput<'a> {
    /// Desired state of the group.
    pub model: &'a GroupModel,
    /// The rule by which load changes the count.
    pub step: Step,
    /// State from the previous decision.
    pub state: &'a ScalingState,
    /// Number of starting or active instances, excluding those being removed.
    pub count: i32,
    /// Number of unavailable recorders: busy ones, and those that stopped responding. Starting recorders count as idle.
    /// For other groups, the part of `count` that has no process yet, and so cannot report.
    pub busy: i32,
    /// Measurements in any order. Samples older than the evaluated periods are ignored.
    pub samples: &'a [Sample],
    /// Current time.
    pub now: Timestamp,
}

/// Result of a scaling decision.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// Desired number of instances, within the effective bounds.
    pub desired: i32,
    /// Effective options, including those of the scheduled period. During a ramp, the maximum decreases together with
    /// the desired count.
    pub options: Options,
    /// State to store for the next decision.
    pub state: ScalingState,
    /// Human-readable reason, such as `stress 0.82 ≥ 0.8 for 2 periods`.
    pub why: String,
    /// The change of the desired count, if any, for the audit log.
    pub change: Option<Change>,
    /// Events to publish.
    pub notes: Vec<Note>,
}

/// A change of the desired count.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// Cause of the change.
    pub by: ScaleCause,
    /// Previous desired count.
    pub from: i32,
    /// New desired count.
    pub to: i32,
    /// Value of each evaluated period, newest first. `None` for a period without reports.
    pub periods: Vec<Option<f64>>,
}

/// Cause of a change of the desired count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScaleCause {
    /// Load caused a scale-up.
    Up,
    /// Load caused a scale-down.
    Down,
    /// The schedule caused the change.
    Schedule,
    /// An operator's override.
    Override,
    /// The minimum or maximum changed, and the previous count was outside the new bounds.
    Bounds,
}
