//! Decides for how long a shard that discovery does not list is kept. Its absence from a list may be a fault of
//! discovery, whereas an open tunnel proves that the shard exists.

use std::{sync::Arc, time::Duration};

use super::ShardRecord;
use crate::{registry::Votes, time::Timestamp};

/// Time for which an unlisted shard is kept after its last call, so that interrupted clients can resume.
const UNUSED_TTL: Duration = Duration::from_secs(15);
/// Interval at which an unlisted shard that is in use is checked for tunnels.
const USE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum extra time for which rooms wait for an undiscovered shard while a discovery source is failing. Prosody keeps
/// an interrupted session for a minute. After that the meeting cannot resume, and waiting would only keep it from
/// starting again on another shard.
const MAX_DISCOVERY_DELAY: Duration = Duration::from_secs(90);

/// The state of a shard that no source lists.
#[derive(Debug, Default)]
pub(super) struct Absence {
    /// End of the hold-down, the period for which the shard is kept unchanged although no source lists it.
    pub(super) until: Timestamp,
    max_until: Timestamp,
    /// Whether the shard was removed on purpose. If so, local tunnels to it do not postpone its removal.
    pub(super) is_deliberate: bool,
    in_use_until: Timestamp,
    /// Whether the shard was kept only for its calls when the view was last refreshed.
    pub(super) is_overdue: bool,
}

impl Absence {
    pub(super) fn new(until: Timestamp, is_deliberate: bool) -> Self {
        Self { until, max_until: until + MAX_DISCOVERY_DELAY, is_deliberate, ..Self::default() }
    }

    pub(super) fn next_deadline(&self, now: Timestamp) -> Timestamp {
        if now < self.in_use_until { now + USE_INTERVAL } else { self.until }
    }
}

impl ShardRecord {
    /// Records that the source stopped listing the shard. Only the first such call starts the hold-down.
    pub(in crate::registry) fn mark_unlisted(&mut self, hold_down: Duration, now: Timestamp) {
        self.absence.get_or_insert(Absence::new(now + hold_down, hold_down.is_zero()));
    }

    /// Ends the hold-down of a shard that no source lists. Its calls still keep it.
    pub(in crate::registry) fn end_hold_down(&mut self, now: Timestamp) {
        if self.is_discovered()
            && let Some(absence) = &mut self.absence
        {
            absence.until = absence.until.min(now);
        }
    }

    /// Records that this placeholder stands for a shard that this replica has already removed, so that the shard's
    /// absence counts as deliberate.
    pub(in crate::registry) fn mark_removed(&mut self) {
        if let Some(absence) = &mut self.absence {
            absence.is_deliberate = true;
        }
    }

    /// Extends the time for which rooms wait for this shard up to `until`, if the shard has never been discovered.
    /// Returns whether the deadline has changed.
    pub(in crate::registry) fn await_discovery(&mut self, until: Timestamp) -> bool {
        let is_discovered = self.is_discovered();
        let Some(absence) = self.absence.as_mut().filter(|it| !is_discovered && !it.is_deliberate) else {
            return false;
        };

        let before = absence.until;
        absence.until = before.max(until.min(absence.max_until));
        absence.until != before
    }

    /// Returns whether the name is still taken: the shard is listed, is expected to return, or carries calls.
    pub(in crate::registry) fn keeps_name(&self, now: Timestamp) -> bool {
        self.absence
            .as_ref()
            .is_none_or(|absence| !absence.is_deliberate && now < absence.until.max(absence.in_use_until))
    }

    /// Turns the record into a placeholder, because its name belongs to another server.
    pub(in crate::registry) fn forget_server(&mut self, now: Timestamp) {
        self.source = Arc::from("");
        self.addresses = Arc::from([]);
        self.absence = Some(Absence::new(now + UNUSED_TTL, false));
    }

    pub(in crate::registry) fn is_listed(&self) -> bool {
        self.absence.is_none()
    }

    pub(in crate::registry) fn record_use(&mut self, now: Timestamp) {
        if let Some(absence) = &mut self.absence {
            absence.in_use_until = now + UNUSED_TTL;
        }
    }

    pub(in crate::registry) fn track_use(&mut self, has_tunnels: bool, now: Timestamp) {
        if has_tunnels && self.passes_local_checks() {
            self.record_use(now);
        }
        if let Some(absence) = &mut self.absence {
            absence.is_overdue = absence.until <= now && now < absence.in_use_until;
        }
    }

    /// Returns whether the shard keeps its calls through this replica, and was not removed from it on purpose.
    pub(super) fn passes_local_checks(&self) -> bool {
        self.keeps_calls() && !self.absence.as_ref().is_some_and(|absence| absence.is_deliberate)
    }

    /// Returns whether the record can be removed. If replicas vote on the shard, a majority must report it as down,
    /// because other replicas may still be routing rooms to it.
    pub(in crate::registry) fn is_removable(&self, now: Timestamp, votes: Option<Votes>) -> bool {
        let Some(absence) = &self.absence else { return false };
        let is_removed_everywhere = absence.is_deliberate && !votes.is_some_and(Votes::has_up_vote);
        let is_unused = absence.in_use_until <= now || is_removed_everywhere;

        absence.until <= now && is_unused && votes.is_none_or(Votes::has_down_majority)
    }

    /// Returns this replica's vote: `true` if the shard is down or removed. Returns `None` if the shard is known
    /// only from pins that name it, or if there are too few health check results.
    pub(in crate::registry) fn local_vote(&self, has_tunnels: bool, now: Timestamp) -> Option<bool> {
        if let Some(absence) = self.absence.as_ref().filter(|absence| absence.until <= now) {
            let is_in_use = has_tunnels || self.is_discovered() && now < absence.in_use_until;
            return Some(!(is_in_use && self.passes_local_checks()));
        }

        let is_failing = self.local_failure().is_some();
        let has_verdict = is_failing || self.probes().all(|(_, probe)| probe.has_verdict());
        (has_verdict && self.is_discovered()).then_some(is_failing)
    }
}
