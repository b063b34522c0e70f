//! Decides which pods of a Jitsi get the cluster's capacity if not all of them fit.
//!
//! A shard's *essential* pods are its Prosody, its Jicofo, one web server and one bridge. They come before further
//! bridges. If a shard's bridges are overloaded, its further ones come before idle recorders and before a shard that
//! cannot start. A pod that is in use is never removed. Kubernetes' own preemption cannot
//! promise that, because a pod's priority is fixed when it is created. Nor does it apply to quotas.
//!
//! Only the scheduler knows whether removing a pod helps. So while people can meet, idle pods give way only for
//! [`ATTEMPT`], and then return to the space that is left.

use std::time::Duration;

use controller_api::{GroupKind, JitsiShard, ShardStatus, condition_types as types};
use jiff::Timestamp;

use crate::{
    recorders,
    shards::{Health, OVERLOADED, overloaded_for, true_for},
};

/// Time for which idle pods stay away, which covers their shutdown and the scheduler's next try.
const ATTEMPT: Duration = Duration::from_secs(120);
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(1800);
/// Time that a pod waits before anything is removed for it. Terminating pods may free enough space.
pub(crate) const SETTLING_TIME: Duration = Duration::from_secs(60);
/// Time that a shard waits for a new node, or for an empty shard to make room, before a working shard gives up pods.
const GIVE_WAY_DELAY: Duration = Duration::from_secs(240);
/// The stress at which Jicofo considers a bridge overloaded.
pub(crate) const OVERLOAD: f64 = 0.8;

/// The status of a group whose idle pods have been removed.
pub const GIVING_WAY: &str = "idle pods give way to pods that meetings need";

/// Whether a pod has a node, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Placement {
    /// The pod is on a reachable node.
    Placed,
    /// The pod has no node yet, but is not known to lack resources.
    Pending,
    /// No node has enough free resources, or a quota refuses the pod.
    NoCapacity,
    /// The pod's node is unreachable.
    Unreachable,
}

/// The placement of a shard's pods.
#[derive(Clone, Debug, Default)]
#[allow(missing_docs, reason = "the fields are the names of the components")]
pub struct Placements {
    pub prosody: Vec<Placement>,
    pub jicofo: Vec<Placement>,
    pub web: Vec<Placement>,
    pub bridges: Vec<Placement>,
}

impl Placements {
    /// Returns whether Prosody or Jicofo exists only on an unreachable node.
    pub fn is_lost(&self) -> bool {
        [&self.prosody, &self.jicofo].iter().any(|pods| pods.iter().min() == Some(&Placement::Unreachable))
    }

    /// Returns the type of the condition that reports what the shard lacks, if it lacks capacity.
    pub fn condition(&self, desired_bridges: i32) -> Option<&'static str> {
        if self.is_lost() {
            return None;
        }
        if self.essential().any(|pod| pod == Placement::NoCapacity) {
            return Some(types::LACKS_CAPACITY);
        }

        let placed = self.bridges.iter().filter(|pod| **pod == Placement::Placed).count();
        let is_short = i32::try_from(placed).is_ok_and(|placed| placed < desired_bridges);
        (is_short && self.bridges.contains(&Placement::NoCapacity)).then_some(types::BRIDGES_LACK_CAPACITY)
    }

    /// Returns the best placement of each component that has a pod.
    fn essential(&self) -> impl Iterator<Item = Placement> {
        [&self.prosody, &self.jicofo, &self.web, &self.bridges]
            .into_iter()
            .filter_map(|pods| pods.iter().copied().min())
    }
}

/// Returns the `reason` of a condition that [`Placements::condition`] has chosen for a shard with this status.
pub fn reason(condition: &str, status: &ShardStatus) -> &'static str {
    let bridges = status.groups.iter().find(|group| group.kind == GroupKind::Jvb);
    let stress = bridges.and_then(|group| group.stress.as_ref()?.parse::<f64>().ok());
    let is_overloaded = stress >= Some(OVERLOAD) && status.conferences != Some(0);

    if condition == types::BRIDGES_LACK_CAPACITY && is_overloaded { OVERLOADED } else { "Insufficient" }
}

/// The most important thing that idle pods must give way to now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shortage {
    /// Nothing.
    None,
    /// Further bridges of a shard whose bridges are overloaded.
    Bridges,
    /// The essential pods of a shard, while another shard works.
    Shard,
    /// The essential pods of a shard, without which nobody can meet there or on any other.
    Outage,
}

impl Shortage {
    /// Returns whether the shard lacks capacity, so that others may have to give way to it.
    pub fn is_reported_by(shard: &JitsiShard, now: Timestamp) -> bool {
        [types::LACKS_CAPACITY, types::BRIDGES_LACK_CAPACITY].iter().any(|kind| true_for(shard, kind, now).is_some())
    }

    /// Returns the shortage that applies to `own`, given all `shards` of its Jitsi and their `desired` number.
    pub fn of(own: &JitsiShard, shards: &[JitsiShard], desired: Option<usize>, now: Timestamp) -> Self {
        // The other pods of a shard are of no use without its essential ones.
        if true_for(own, types::LACKS_CAPACITY, now).is_some() {
            return Self::Outage;
        }

        let staying = || shards.iter().filter(|shard| shard.metadata.deletion_timestamp.is_none());
        let in_service = || staying().filter(|shard| !shard.spec.drain && !shard.spec.standby);
        let of_shard = in_service().filter_map(|shard| true_for(shard, types::LACKS_CAPACITY, now)).max();
        let of_bridges = in_service().filter_map(|shard| overloaded_for(shard, now)).max();

        // A rollout that is already draining a shard finishes without help, because that shard frees its capacity.
        let working = in_service().filter(|shard| Health::of(shard, now) <= Health::Working).count();
        let can_wait = desired.is_some_and(|desired| working >= desired) && staying().any(|shard| shard.spec.drain);

        if of_shard.is_some() && staying().all(|shard| Health::of(shard, now) > Health::Unknown) {
            Self::Outage
        } else if !can_wait && is_attempt_due(of_shard, GIVE_WAY_DELAY) {
            Self::Shard
        } else if is_attempt_due(of_bridges, SETTLING_TIME) {
            Self::Bridges
        } else {
            Self::None
        }
    }
}

pub(crate) fn is_attempt_due(waited: Option<Duration>, delay: Duration) -> bool {
    let overdue = waited.and_then(|waited| waited.checked_sub(delay));
    overdue.is_some_and(|time| time.as_secs() % ATTEMPT_INTERVAL.as_secs() < ATTEMPT.as_secs())
}

/// What a group may do with the cluster's capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowance {
    /// Whether the group may have one pod in any case.
    pub first: bool,
    /// Whether it may create pods.
    pub grow: bool,
    /// Whether it may keep its idle pods.
    pub idle: bool,
}

impl Allowance {
    /// No restriction.
    pub const ALL: Self = Self { first: true, grow: true, idle: true };

    /// Returns the allowance of a shard's bridges.
    pub fn of_bridges(own: &Placements, shortage: Shortage) -> Self {
        let is_lost = own.is_lost();
        let is_complete = !own.bridges.is_empty() && own.essential().all(|pod| pod == Placement::Placed);
        let gives_way_to = if is_lost { Shortage::Bridges } else { Shortage::Shard };

        Self { first: !is_lost, grow: is_complete, idle: shortage < gives_way_to }
    }

    /// Returns the allowance of a shard's recorders. `shares_nodes` is false if bridges use other nodes than recorders.
    pub fn of_recorders(own: &Placements, shortage: Shortage, creates_bridges: bool, shares_nodes: bool) -> Self {
        let is_complete = own.essential().all(|pod| pod == Placement::Placed);
        let idle = shortage < if shares_nodes { Shortage::Bridges } else { Shortage::Outage };

        Self { first: false, grow: idle && is_complete && !creates_bridges, idle }
    }

    /// Describes the restriction, for the status of a group that is below its desired size.
    pub fn describe(self) -> Option<&'static str> {
        if !self.idle {
            return Some(GIVING_WAY);
        }
        (!self.grow).then_some("the pods that meetings need must get a node first")
    }

    /// Like [`recorders::plan`], within this allowance.
    pub fn plan_recorders(
        self,
        prefix: &str,
        found: &[recorders::Recorder],
        rules: &recorders::Rules,
        now: Timestamp,
    ) -> Vec<recorders::Action> {
        let (states, tally) = recorders::classify_all(found, now);
        let desired = if self.idle { rules.desired } else { rules.desired.min(tally.taken()) };

        let mut actions = recorders::plan(prefix, found, &states, tally, &recorders::Rules { desired, ..*rules }, now);
        actions.retain(|action| self.grow || !matches!(action, recorders::Action::Create { .. }));
        actions
    }
}

#[cfg(test)]
mod simulation;
