//! Full scaling: one request that changes the options of every group of a type in a region. Performs no I/O.
//!
//! This implements jitsi-autoscaler's `PUT /groups/options/full-scaling`, which schedulers outside the cluster call.
//! The REST API collects all visible groups ([`FullGroup`]), computes the changes with [`full_scaling`], writes the
//! overrides ([`FullChange::write`]) and responds with [`FullScalingResponse`]: 200 if all were written, 206 otherwise.

use controller_api::{DesiredOverride, GroupKind, GroupSpec, OptionsSpec, ScalingSpec, TimeText};
use serde::Serialize;

/// Direction in which the desired count may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// The count may only increase.
    Up,
    /// The count may only decrease.
    Down,
}

/// A full-scaling request.
#[derive(Clone, Debug, PartialEq)]
pub struct FullRequest {
    /// Environment of the groups to change.
    pub environment: String,
    /// Region of the groups to change.
    pub region: String,
    /// Type of the groups to change.
    pub kind: GroupKind,
    /// Direction in which the desired count may change. It does not restrict the bounds or other options.
    pub direction: Direction,
    /// The new scaling options.
    pub options: OptionsSpec,
}

/// A group with its current effective settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FullGroup {
    /// Name of the group in the REST API, such as `meet-0-jvb`.
    pub name: String,
    /// Type of the group's instances.
    pub kind: GroupKind,
    /// Environment of the group.
    pub environment: String,
    /// Region of the group.
    pub region: String,
    /// See [`super::GroupModel::scheduler`].
    pub scheduler: bool,
    /// Whether the group has its own enabled schedule ([`super::GroupModel::schedule`]).
    pub scheduled: bool,
    /// [`super::Options::min`], ignoring scheduled periods.
    pub min: i32,
    /// [`super::Options::max`], ignoring scheduled periods.
    pub max: i32,
    /// Current desired count (`status.groups[].desired`).
    pub desired: i32,
}

/// New settings for one group.
#[derive(Clone, Debug, PartialEq)]
pub struct FullChange {
    /// Name of the group.
    pub name: String,
    /// Type of the group's instances.
    pub kind: GroupKind,
    /// New minimum.
    pub min: i32,
    /// New maximum.
    pub max: i32,
    /// New desired count. It is written even if unchanged, so that the grace period starts as it does in
    /// jitsi-autoscaler.
    pub desired: i32,
    /// The other options of the request.
    options: OptionsSpec,
}

/// A group that matches the request but is skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Skipped {
    /// Name of the group.
    pub name: String,
    /// Reason for skipping the group.
    pub reason: String,
}

/// The changes that a request causes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FullPlan {
    /// Groups to change, in input order.
    pub changes: Vec<FullChange>,
    /// Groups that are skipped because they have their own schedule.
    pub skipped: Vec<Skipped>,
}

/// Response to a full-scaling request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FullScalingResponse {
    /// Number of groups that should have been updated.
    pub groups_to_be_updated: usize,
    /// Number of groups that were updated.
    pub groups_updated: usize,
    /// Groups that were skipped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_groups: Vec<Skipped>,
}

/// Computes the change for each group that matches the request's type, region and environment. Skips groups whose
/// scheduler is disabled or that have their own schedule.
#[must_use]
pub fn full_scaling(request: &FullRequest, groups: &[FullGroup]) -> FullPlan {
    let matching = groups.iter().filter(|group| {
        // Case-insensitive, as in jitsi-autoscaler.
        group.kind == request.kind
            && group.region.eq_ignore_ascii_case(&request.region)
            && group.environment.eq_ignore_ascii_case(&request.environment)
    });

    let mut plan = FullPlan::default();
    for group in matching {
        if group.scheduled {
            let reason = "Group uses scheduled scaling".to_owned();
            plan.skipped.push(Skipped { name: group.name.clone(), reason });
        } else if group.scheduler {
            plan.changes.push(change(request, group));
        }
    }

    plan
}

fn change(request: &FullRequest, group: &FullGroup) -> FullChange {
    let options = &request.options;
    let desired = match (options.desired_count, request.direction) {
        (Some(wanted), Direction::Up) => group.desired.max(wanted),
        (Some(wanted), Direction::Down) => group.desired.min(wanted),
        (None, _) => group.desired,
    };

    // The bounds are widened to include the desired count.
    let max = options.max_desired.unwrap_or(group.max).max(desired);
    let min = options.min_desired.unwrap_or(group.min).min(desired);
    FullChange { name: group.name.clone(), kind: group.kind, min, max, desired, options: options.clone() }
}

impl FullChange {
    /// Writes the change into a group's override, and keeps the options that the request omits. `said_at` is the time
    /// of the request. That time is the same for all groups, and distinguishes this override from the previous one.
    pub fn write(&self, said_at: &str, spec: &mut GroupSpec) {
        spec.kind = self.kind;
        spec.min_desired = Some(self.min);
        spec.max_desired = Some(self.max);
        spec.desired = Some(DesiredOverride { count: self.desired, said_at: said_at.to_owned() });

        let given = &self.options;
        let other = ScalingSpec {
            scale_up_quantity: given.scale_up_quantity,
            scale_down_quantity: given.scale_down_quantity,
            scale_up_threshold: given.scale_up_threshold,
            scale_down_threshold: given.scale_down_threshold,
            scale_period: given.scale_period.map(|seconds| TimeText(format!("{seconds}s"))),
            scale_up_periods_count: given.scale_up_periods_count,
            scale_down_periods_count: given.scale_down_periods_count,
            ..ScalingSpec::default()
        };
        if other == ScalingSpec::default() {
            return;
        }

        let scaling = spec.scaling.get_or_insert_default();
        macro_rules! take {
            ($($field:ident),*) => {
                $(if other.$field.is_some() { scaling.$field = other.$field; })*
            };
        }
        take!(scale_up_quantity, scale_down_quantity, scale_up_threshold, scale_down_threshold);
        take!(scale_period, scale_up_periods_count, scale_down_periods_count);
    }
}

#[cfg(test)]
mod tests;
