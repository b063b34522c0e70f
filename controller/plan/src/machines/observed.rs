//! The state of a group of machines that is kept only in memory: lists, reports and the results of calls.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;

use super::{
    input::Timeouts,
    membership::Membership,
    sidecar::{Identity, Sidecar},
    state::GroupState,
};
use crate::{elapsed, report::Report, scaling::Samples};

/// Maximum number of sidecars per group. `maxDesired` is at most 1000, and further machines may be shutting down.
pub(super) const MAX_SIDECARS: usize = 2000;

/// State of a machine in the provider's list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Power {
    Starting,
    /// Running, or in a state that this version does not know.
    Running,
    /// Powered off. The machine still exists and may cost money.
    Stopped,
    /// The provider is deleting the machine.
    Terminating,
}

/// A machine in the provider's list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub name: String,
    /// Whether the machine has this installation's tag.
    pub ours: bool,
    pub power: Power,
}

/// The provider's list of the machines that have the group's tag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// Time at which the first page was requested.
    pub requested: Timestamp,
    /// Machines by ID.
    pub machines: BTreeMap<String, Listed>,
}

/// Result of a call to the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// The call succeeded for the machine with this ID.
    Done(String),
    /// The call certainly changed nothing.
    Refused,
    /// Nothing was launched, because one availability domain is full.
    NoCapacity,
    /// The call may have taken effect.
    Uncertain,
}

/// The latest call for a launch or deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Running {
        /// Whether an earlier call for the same machine has failed or has an unknown result.
        repeated: bool,
        /// Number of failed rounds in [`Observed::failed_calls`] when the call started. Calls that start with the same
        /// number form one round, so their failures count only once.
        round: u32,
    },
    Finished(CallOutcome, Timestamp),
}

/// In-memory state of a group.
#[derive(Clone, Debug)]
pub struct Observed {
    /// Time at which this process began to receive the group's reports without interruption.
    pub(super) since: Timestamp,
    /// Time of the latest plan.
    planned: Timestamp,
    /// Start of the initial wait, during which nothing is changed so that existing sidecars can report.
    pub(super) waiting_since: Timestamp,
    /// Start of the current period in which at least half of the sidecars report.
    pub(super) healthy_since: Timestamp,
    /// Whether this process has stored a scaling decision that it made while at least half of the sidecars reported.
    pub(super) decided: bool,
    /// The latest successful list, followed by the one before it.
    pub(super) lists: [Option<List>; 2],
    /// Whether the latest attempt to list the machines failed.
    pub(super) list_failed: bool,
    /// Sidecars by machine ID, including those that match no machine.
    pub(super) sidecars: BTreeMap<String, Sidecar>,
    /// Latest time at which a sidecar that matches no machine reported participants, calls or a recording. This time is
    /// kept in memory, so unlike the stored records it stays current while the disk is full.
    pub(super) unmatched_seen: Option<Timestamp>,
    /// Launch calls by machine name.
    pub(super) launches: BTreeMap<String, Call>,
    /// Delete calls by machine ID.
    pub(super) deletions: BTreeMap<String, Call>,
    /// Number of consecutive rounds of launch calls that failed, and the time of the latest failure. Concurrent calls
    /// form one round.
    pub(super) failed_calls: (u32, Timestamp),
    /// Whether the latest launch failed only for lack of capacity.
    pub(super) lacks_capacity: bool,
    pub(super) samples: Samples,
}

impl Observed {
    /// Creates the state of a group whose reports are received from `now` on. Its initial wait starts at
    /// `waiting_since`.
    pub fn new(waiting_since: Timestamp, now: Timestamp) -> Self {
        Self {
            since: now,
            planned: now,
            waiting_since,
            healthy_since: now,
            decided: false,
            lists: [None, None],
            list_failed: false,
            sidecars: BTreeMap::new(),
            unmatched_seen: None,
            launches: BTreeMap::new(),
            deletions: BTreeMap::new(),
            failed_calls: (0, now),
            lacks_capacity: false,
            samples: Samples::default(),
        }
    }

    /// Returns the latest successful list.
    pub fn list(&self) -> Option<&List> {
        self.lists[0].as_ref()
    }

    /// Returns whether `contains` is false for both of the latest two lists, and both were requested at least `lag`
    /// after `since`. One list is not enough, because a paginated list can skip a machine if another one is deleted
    /// between two pages.
    pub(super) fn lists_lack(&self, since: Timestamp, lag: Duration, contains: impl Fn(&List) -> bool) -> bool {
        let lacks = |list: &List| list.requested >= since && elapsed(since, list.requested) >= lag && !contains(list);
        self.lists.iter().all(|list| list.as_ref().is_some_and(lacks))
    }

    /// Returns the sidecar of the machine with this ID.
    pub fn sidecar(&self, id: &str) -> Option<&Sidecar> {
        self.sidecars.get(id)
    }

    /// Returns the number of consecutive rounds of launch calls that failed.
    pub fn failed_launch_rounds(&self) -> u32 {
        self.failed_calls.0
    }

    /// Records the result of listing the group's machines. `None` is a failure.
    pub fn record_list(&mut self, list: Option<List>) {
        self.list_failed = list.is_none();
        if let Some(list) = list {
            // The previous list is discarded if it was empty and the new one is not, because it may have been wrong.
            let is_empty = list.machines.is_empty();
            self.lists[1] = self.lists[0].replace(list).filter(|previous| is_empty || !previous.machines.is_empty());
        }
    }

    /// Discards the lists, because the group has moved to another part of the cloud.
    pub fn discard_lists(&mut self) {
        self.lists = [None, None];
        self.list_failed = false;
    }

    /// Records a request from a sidecar. `id` is the result of [`GroupState::machine_id`] for `identity`. Returns
    /// `false` if the group has too many sidecars.
    pub fn record_poll(&mut self, id: &str, identity: &Identity, timeouts: &Timeouts, now: Timestamp) -> bool {
        if !self.sidecars.contains_key(id) && self.sidecars.len() < MAX_SIDECARS {
            self.sidecars.insert(id.to_owned(), Sidecar::new(identity, now));
        }
        self.sidecars.get_mut(id).map(|sidecar| sidecar.record_poll(identity, timeouts, now)).is_some()
    }

    /// Records the statistics of a request that [`Self::record_poll`] accepted. `shutdown_status` is the sidecar's flag
    /// for a shutdown in progress.
    pub fn record_report(&mut self, id: &str, report: Option<Report>, shutdown_status: bool, now: Timestamp) {
        if let Some(sidecar) = self.sidecars.get_mut(id) {
            sidecar.record_report(report, shutdown_status, now);
        }
    }

    /// Records the shards that a bridge has joined, from the same request as [`Self::record_report`].
    pub fn record_membership(&mut self, id: &str, membership: Membership, now: Timestamp) {
        if let Some(sidecar) = self.sidecars.get_mut(id) {
            sidecar.record_membership(membership, now);
        }
    }

    /// Updates each sidecar's `lagging_since`, which is set while its bridge lacks shards that other bridges have
    /// joined, and its `working_since`, which is set while its instance works.
    pub(super) fn assess_sidecars(&mut self, state: &GroupState, timeouts: &Timeouts, now: Timestamp) {
        let current = |sidecar: &Sidecar| sidecar.membership().filter(|_| sidecar.is_reporting(timeouts, now));
        let all: BTreeSet<_> = self.sidecars.values().filter_map(current).collect();

        for (id, sidecar) in &mut self.sidecars {
            // A bridge that is marked for replacement may be configured with other shards than the new bridges. It is
            // therefore compared with them only if it has joined no shard at all.
            let is_replaced = state.machines.get(id).is_some_and(|record| record.replace);
            let compared = current(sidecar).filter(|own| !is_replaced || own.joined == 0);

            let lags = compared.is_some_and(|own| all.iter().any(|other| own.lags_behind(*other)));
            sidecar.lagging_since = lags.then(|| sidecar.lagging_since.unwrap_or(now));
            sidecar.working_since = sidecar.works().then(|| sidecar.working_since.unwrap_or(now));
        }
    }

    /// Records that one sidecar has shut down. Returns whether the machine has no other sidecar to wait for.
    pub fn record_confirmation(&mut self, id: &str, identity: &Identity, timeouts: &Timeouts, now: Timestamp) -> bool {
        match self.sidecars.get_mut(id) {
            Some(sidecar) => sidecar.record_confirmation(identity, timeouts, now),
            None => true,
        }
    }

    /// Restarts all timeouts and returns true if the process was suspended or its clock has jumped. A suspended process
    /// receives no reports, so a sidecar's silence during that time proves nothing.
    pub(super) fn detect_pause(&mut self, timeouts: &Timeouts, now: Timestamp) -> bool {
        let previous = std::mem::replace(&mut self.planned, now);
        let paused = now.duration_since(previous).unsigned_abs() > timeouts.pause;

        if paused {
            self.since = now;
            self.waiting_since = now;
            self.healthy_since = now;
            self.discard_lists();

            // Setting the clock back must not make old reports appear recent.
            for time in self.sidecars.values_mut().flat_map(Sidecar::times) {
                *time = time.checked_sub(elapsed(now, previous)).unwrap_or(*time);
            }
        }
        paused
    }

    /// Returns the time elapsed since `start`, counting only the period in which this process has been able to receive
    /// reports without interruption.
    pub(super) fn listened(&self, start: Timestamp, now: Timestamp) -> Duration {
        elapsed(start.max(self.since), now)
    }

    /// Records the start of a launch call.
    pub fn launch_started(&mut self, name: &str, repeated: bool) {
        self.launches.insert(name.to_owned(), Call::Running { repeated, round: self.failed_calls.0 });
    }

    /// Records the result of a launch call.
    pub fn launch_finished(&mut self, name: &str, outcome: CallOutcome, now: Timestamp) {
        let Some(call) = self.launches.get_mut(name) else { return };
        let Call::Running { repeated, round } = *call else { return };

        self.failed_calls = match outcome {
            CallOutcome::Done(_) => (0, now),
            _ => (self.failed_calls.0.max(round.saturating_add(1)), now),
        };
        self.lacks_capacity = outcome == CallOutcome::NoCapacity;
        let outcome = if self.lacks_capacity { CallOutcome::Refused } else { outcome };

        // If a repeated call is refused, the first call may still have created a machine, so the result stays unknown.
        *call = Call::Finished(
            if repeated && outcome == CallOutcome::Refused { CallOutcome::Uncertain } else { outcome },
            now,
        );
    }

    /// Records the start of a delete call.
    pub fn deletion_started(&mut self, id: &str) {
        self.deletions.insert(id.to_owned(), Call::Running { repeated: self.deletion_is_failing(id), round: 0 });
    }

    /// Records the result of a delete call.
    pub fn deletion_finished(&mut self, id: &str, outcome: CallOutcome, now: Timestamp) {
        if let Some(call) = self.deletions.get_mut(id) {
            *call = Call::Finished(outcome, now);
        }
    }

    /// Returns whether the latest completed call to delete a machine has failed.
    pub(super) fn deletion_is_failing(&self, id: &str) -> bool {
        matches!(
            self.deletions.get(id),
            Some(
                Call::Finished(CallOutcome::Refused | CallOutcome::Uncertain, _) | Call::Running { repeated: true, .. }
            )
        )
    }

    /// Returns the number of calls in progress.
    pub(super) fn running(calls: &BTreeMap<String, Call>) -> usize {
        calls.values().filter(|call| matches!(call, Call::Running { .. })).count()
    }

    /// Removes the calls and sidecars that `state` no longer refers to, and moves future timestamps back to `now`.
    pub(super) fn prune(&mut self, state: &GroupState, timeouts: &Timeouts, now: Timestamp) {
        self.launches.retain(|name, call| state.launches.contains_key(name) || matches!(call, Call::Running { .. }));
        self.deletions.retain(|id, _| state.machines.contains_key(id));
        self.sidecars.retain(|id, sidecar| {
            // A sidecar without a record is kept until it falls silent, unless it now matches a machine with another
            // ID. Its entry under the old ID is then obsolete.
            let is_unmatched = || state.machine_id(id, sidecar.name.as_deref()) == id;
            state.machines.contains_key(id) || (elapsed(sidecar.last_seen, now) < timeouts.silence && is_unmatched())
        });

        // If the clock was set back, move future timestamps to `now`. The timeouts that count from them then start
        // again, instead of lasting until the clock has caught up.
        let calls = self.launches.values_mut().chain(self.deletions.values_mut()).filter_map(|call| match call {
            Call::Finished(_, at) => Some(at),
            Call::Running { .. } => None,
        });
        let contacts = self.sidecars.values_mut().flat_map(Sidecar::times);
        let periods = [&mut self.since, &mut self.waiting_since, &mut self.healthy_since, &mut self.failed_calls.1];
        for time in periods.into_iter().chain(calls).chain(contacts).chain(&mut self.unmatched_seen) {
            *time = now.min(*time);
        }
    }
}
