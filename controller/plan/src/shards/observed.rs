//! Turns a JitsiShard into the planner's input.

use std::time::Duration;

use controller_api::{
    COPY_OF, DRAIN_FINALIZER, GroupKind, GroupStatus, JitsiShard, Phase, SIGNALLING_REVISION, condition_types as types,
};
use jiff::Timestamp;

use super::{DesiredShards, Health, Shard};
use crate::{elapsed, recording::Recording, verdict::ShardVerdict};

/// The `reason` of the condition `SignallingAvailable` when Prosody or Jicofo has failed on an unreachable node.
pub const NODE_UNREACHABLE: &str = "NodeUnreachable";
/// The `reason` of the condition `OnCordonedNode` when the node's machine is about to be terminated.
pub const NODE_INTERRUPTED: &str = "Interrupted";
/// The `reason` of the condition `BridgesLackCapacity` while the bridges that run are overloaded.
pub(crate) const OVERLOADED: &str = "Overloaded";

/// Time after which a failing shard counts as lost and is replaced. Restarting a container or replacing a bridge takes
/// less time than this.
const LOST_TIMEOUT: Duration = Duration::from_secs(300);
/// Time after which a failing shard without participants is removed, even if its replacement has not started.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(600);
/// Time for which a shard must have been available before the shard that it replaces may drain, in a Jitsi without
/// proxies of its own. Other proxies need this time to discover the new shard and check its health.
const MIN_READY_TIME: Duration = Duration::from_secs(5);

impl Health {
    /// Derives the health from the shard's conditions. Unlike the phase, they remain meaningful when the spec changes.
    #[must_use]
    pub fn of(resource: &JitsiShard, now: Timestamp) -> Self {
        let awaits_foreign_finalizer = resource.metadata.deletion_timestamp.is_some() && !has_finalizer(resource);
        if awaits_foreign_finalizer || failures(resource, now).any(|failure| failure.reason == NODE_UNREACHABLE) {
            return Self::Lost;
        }
        if !is_announced(resource) {
            return Self::Starting;
        }

        let is_active =
            !resource.spec.drain && !resource.spec.standby && resource.metadata.deletion_timestamp.is_none();
        let is_ready = is_active && current_phase(resource) == Some(Phase::Ready);
        let is_available = condition(resource, types::AVAILABLE, now).is_some_and(|one| one.age >= MIN_READY_TIME);

        // An announced shard can still lack a state, because its finalizer is added before the state is written to its
        // status.
        let has_state = resource.status.as_ref().is_some_and(|status| status.state.is_some());
        match failures(resource, now).map(|failure| failure.age).max() {
            _ if !has_state => Self::Unknown,
            Some(age) if age >= LOST_TIMEOUT => Self::Lost,
            Some(_) => Self::Failing,
            None if is_ready && is_available => Self::Serving,
            None => Self::Working,
        }
    }

    pub(super) fn works(self) -> bool {
        matches!(self, Self::Serving | Self::Working)
    }
}

impl Shard {
    /// Creates the planner's input from a JitsiShard. `revision` is the desired signalling revision, and
    /// `node_deadline` is `nodeDrainDeadline`. The caller sets the remaining fields: `ordinal`, `region`, `load`,
    /// `differs`, `can_be_copied` and those about the login.
    #[must_use]
    pub fn observe(resource: &JitsiShard, revision: &str, node_deadline: Option<Duration>, now: Timestamp) -> Self {
        let status = resource.status.as_ref();
        let label = resource.metadata.labels.as_ref().and_then(|labels| labels.get(SIGNALLING_REVISION));
        let running_revision = status.and_then(|status| status.signalling_revision.as_ref()).or(label);
        let current = running_revision.is_some_and(|running| running == revision);

        let cordon = condition(resource, types::CORDONED, now).filter(|cordon| cordon.is_true);
        let interrupted = cordon.is_some_and(|cordon| {
            cordon.reason == NODE_INTERRUPTED || node_deadline.is_some_and(|deadline| cordon.age >= deadline)
        });

        let is_used = status.is_some_and(|status| status.tunnels.max(status.conferences) > Some(0));
        // Keep an outdated shard on an unreachable node: the node may return, whereas the new template may never work.
        let is_last_resort = !current && failures(resource, now).any(|failure| failure.reason == NODE_UNREACHABLE);
        let is_abandoned =
            !is_used && !is_last_resort && failures(resource, now).any(|failure| failure.age >= ABANDON_TIMEOUT);

        let groups = status.into_iter().flat_map(|status| &status.groups);
        Self {
            name: resource.metadata.name.clone().unwrap_or_default(),
            drain: resource.spec.drain,
            standby: resource.spec.standby,
            retire: resource.spec.retire,
            deleting: resource.metadata.deletion_timestamp.is_some(),
            phase: current_phase(resource),
            announced: is_announced(resource),
            current,
            cordoned: cordon.is_some(),
            urgent: interrupted || (cordon.is_some() && node_deadline.is_some()),
            interrupted,
            waiting_for: status.and_then(|status| status.waiting_for.clone()),
            health: Health::of(resource, now),
            is_copy: resource.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(COPY_OF)),
            is_stalled: condition(resource, types::STALLED, now)
                .is_some_and(|stalled| stalled.reason == "RolloutStuck"),
            lacks_capacity_for: true_for(resource, types::LACKS_CAPACITY, now),
            overloaded_for: overloaded_for(resource, now),
            lacks_bridges: true_for(resource, types::BRIDGES_LACK_CAPACITY, now).is_some(),
            recording: Recording::of(resource, now),
            sizes: groups.map(|group| (group.kind, successor_size(group))).collect(),
            revision: running_revision.cloned(),
            created: resource.metadata.creation_timestamp.as_ref().map(|time| time.0),
            is_abandoned,
            ..Self::default()
        }
    }

    /// Corrects the health of a shard whose components work, by what the proxies do with it.
    pub fn apply_verdict(&mut self, verdict: &ShardVerdict) {
        if !self.health.works() {
            return;
        }

        match verdict {
            ShardVerdict::Accepted if self.ready() => self.health = Health::Serving,
            ShardVerdict::Accepted => {}
            ShardVerdict::Unconfirmed(why) => {
                self.health = Health::Working;
                if self.ready() {
                    self.waiting_for = Some(format!("the proxies to send it rooms ({why})"));
                }
            }
            ShardVerdict::Refused(why) => {
                self.health = Health::Failing;
                self.is_refused = true;
                self.waiting_for = Some(format!("the proxies to accept it ({why})"));
                if matches!(self.phase, Some(Phase::Ready | Phase::Spare)) {
                    self.phase = Some(Phase::Degraded);
                }
            }
        }
    }

    /// Returns whether the shard can be updated in place, because the update interrupts no conference or because graceful
    /// upgrades are disabled. A copy keeps the spec that is known to work.
    pub(super) fn is_updatable(&self, desired: DesiredShards) -> bool {
        self.current || desired.at_once || (!self.announced && !self.is_copy)
    }

    /// Returns whether this shard may take the place of `old` as far as recording is concerned. Only an ordinary upgrade
    /// waits for a recorder.
    pub(super) fn records_like(&self, old: &Self) -> bool {
        let is_ordinary_upgrade = self.current && !old.current && !old.cordoned && !old.has_changed_login;
        !(is_ordinary_upgrade && old.health.works() && old.recording.is_established && self.recording.is_unproven)
    }

    pub(super) fn bridges(&self) -> i32 {
        self.sizes.get(&GroupKind::Jvb).copied().unwrap_or_default()
    }

    /// Returns whether a new shard must replace this one. A shard that was never announced to the proxies can simply be
    /// updated or evicted.
    #[must_use]
    pub fn needs_replacement(&self, desired: DesiredShards) -> bool {
        // A draining shard is not updated, so it would return to service with its old login settings.
        let must_not_return = self.has_outdated_login && self.is_leaving();

        !self.is_updatable(desired)
            || must_not_return
            || (self.cordoned && self.announced)
            || self.health == Health::Lost
    }

    /// Returns whether the plan can change merely because time passes.
    #[must_use]
    pub fn has_timer(&self) -> bool {
        let is_newly_ready = self.ready() && self.health == Health::Working;
        let is_unhealthy = matches!(self.health, Health::Failing | Health::Lost);
        let awaits_node_deadline = self.urgent && !self.interrupted;

        is_newly_ready || is_unhealthy || awaits_node_deadline || self.lacks_capacity_for.is_some()
    }

    /// Returns whether this shard must be replaced at once, without waiting for other replacements to finish.
    pub(super) fn is_urgent(&self) -> bool {
        self.health == Health::Lost || (self.urgent && self.announced) || (self.is_refused && !self.current)
    }
}

/// Returns the size with which a replacement's group starts. Recordings stay on their shard, so their recorders do not
/// count.
fn successor_size(group: &GroupStatus) -> i32 {
    match group.kind {
        GroupKind::Jibri | GroupKind::SipJibri => group.desired.min(group.idle + group.starting),
        GroupKind::Jvb | GroupKind::Jigasi => group.desired,
    }
}

#[derive(Clone, Copy)]
struct Condition<'a> {
    is_true: bool,
    reason: &'a str,
    age: Duration,
}

fn condition<'a>(resource: &'a JitsiShard, kind: &str, now: Timestamp) -> Option<Condition<'a>> {
    let found = resource.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == kind)?;
    let age = elapsed(found.last_transition_time.0, now);

    Some(Condition { is_true: found.status == "True", reason: &found.reason, age })
}

/// Returns the time for which a condition has been true.
pub(crate) fn true_for(resource: &JitsiShard, kind: &str, now: Timestamp) -> Option<Duration> {
    condition(resource, kind, now).filter(|found| found.is_true).map(|found| found.age)
}

/// Returns the time for which a shard's bridges have been overloaded while further ones have not fitted.
pub(crate) fn overloaded_for(resource: &JitsiShard, now: Timestamp) -> Option<Duration> {
    let found = condition(resource, types::BRIDGES_LACK_CAPACITY, now)?;
    (found.is_true && found.reason == OVERLOADED).then_some(found.age)
}

/// Returns the conditions of the components that have failed.
fn failures(resource: &JitsiShard, now: Timestamp) -> impl Iterator<Item = Condition<'_>> {
    let components = [types::SIGNALLING, types::BRIDGES].map(|kind| condition(resource, kind, now));
    components.into_iter().flatten().filter(|component| !component.is_true)
}

fn current_phase(resource: &JitsiShard) -> Option<Phase> {
    resource.status.as_ref().filter(|status| status.observed_generation == resource.metadata.generation)?.phase
}

fn has_finalizer(resource: &JitsiShard) -> bool {
    resource.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == DRAIN_FINALIZER)
}

/// Returns whether the shard was ever announced to the proxies. A restored shard has its finalizer, but no status.
fn is_announced(resource: &JitsiShard) -> bool {
    has_finalizer(resource) || resource.status.as_ref().is_some_and(|status| status.state.is_some())
}
