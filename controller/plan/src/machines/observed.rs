//! The state of a group of machines that is kept only in memory: lists, reports and the results of calls.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{input::Timeouts, state::GroupState};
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

/// The machines that have the group's tag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// Time at which the first page was requested.
    pub requested: Timestamp,
    /// Machines by ID.
    pub machines: BTreeMap<String, Listed>,
}

/// The latest information from a machine's sidecar.
#[derive(Clone, Debug, PartialEq)]
pub struct Sidecar {
    /// The machine name that the sidecar reports.
    pub name: Option<String>,
    pub first_seen: Timestamp,
    pub last_seen: Timestamp,
    /// The latest statistics, or `None` if the sidecar sends none or failed to read them.
    pub report: Option<Report>,
    /// The latest statistics that the sidecar could read.
    pub last_statistics: Option<Report>,
    /// The instance ID in the latest request, and the latest time at which it changed. It alternates if several
    /// sidecars run on the machine.
    pub(super) instance_id: (String, Option<Timestamp>),
    /// Whether the sidecar or its instance reports a shutdown in progress.
    pub shutting_down: bool,
    /// Start of the period in which the instance has reported itself as unhealthy.
    pub unhealthy_since: Option<Timestamp>,
}

/// Result of a call to the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The call succeeded for the machine with this ID.
    Done(String),
    /// The call certainly changed nothing.
    Refused,
    /// The call may have taken effect.
    Uncertain,
}

/// The latest call for a launch or deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Running {
        /// Whether an earlier call has failed or has an unknown result.
        repeated: bool,
        /// Value of [`Observed::failed_calls`] at the start of the call.
        round: u32,
    },
    Finished(Outcome, Timestamp),
}

/// In-memory state of a group.
#[derive(Clone, Debug)]
pub struct Observed {
    /// Time at which this process began to receive the group's reports.
    pub(super) since: Timestamp,
    /// Start of the initial wait.
    pub(super) waiting_since: Timestamp,
    /// Start of the current period in which at least half of the sidecars report.
    pub(super) healthy_since: Timestamp,
    /// Whether a scaling decision has been stored since the start.
    pub(super) decided: bool,
    /// The latest successful list, followed by the one before it.
    pub(super) lists: [Option<List>; 2],
    /// Whether the latest attempt to list the machines failed.
    pub(super) list_failed: bool,
    /// Sidecars by machine ID, including those that match no machine.
    pub(super) sidecars: BTreeMap<String, Sidecar>,
    /// Launch calls by machine name.
    pub(super) launches: BTreeMap<String, Call>,
    /// Delete calls by machine ID.
    pub(super) deletions: BTreeMap<String, Call>,
    /// Number of consecutive rounds of launch calls that failed, and the time of the latest failure.
    pub(super) failed_calls: (u32, Timestamp),
    pub(super) samples: Samples,
}

impl Observed {
    /// Creates the state of a group whose reports are received from `now` on. Its initial wait starts at
    /// `waiting_since`.
    pub fn new(waiting_since: Timestamp, now: Timestamp) -> Self {
        Self {
            since: now,
            waiting_since,
            healthy_since: now,
            decided: false,
            lists: [None, None],
            list_failed: false,
            sidecars: BTreeMap::new(),
            launches: BTreeMap::new(),
            deletions: BTreeMap::new(),
            failed_calls: (0, now),
            samples: Samples::default(),
        }
    }

    /// Returns the latest successful list.
    pub fn list(&self) -> Option<&List> {
        self.lists[0].as_ref()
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
        if list.is_some() {
            self.lists[1] = std::mem::replace(&mut self.lists[0], list);
        }
    }

    /// Discards the lists, because the group has moved to another part of the cloud.
    pub fn discard_lists(&mut self) {
        (self.lists, self.list_failed) = ([None, None], false);
    }

    /// Records a request from a sidecar. `id` is the result of [`GroupState::machine_id`] for the other arguments.
    /// Returns `false` if the group has too many sidecars.
    pub fn record_poll(&mut self, id: &str, instance_id: &str, name: Option<&str>, now: Timestamp) -> bool {
        if let Some(sidecar) = self.sidecars.get_mut(id) {
            sidecar.last_seen = now;
            if sidecar.instance_id.0 != instance_id {
                sidecar.instance_id = (instance_id.to_owned(), Some(now));
            }
            return true;
        }
        if self.sidecars.len() >= MAX_SIDECARS {
            return false;
        }
        let name = name.map(str::to_owned);
        let sidecar = Sidecar {
            name,
            first_seen: now,
            last_seen: now,
            report: None,
            last_statistics: None,
            instance_id: (instance_id.to_owned(), None),
            shutting_down: false,
            unhealthy_since: None,
        };
        self.sidecars.insert(id.to_owned(), sidecar);
        true
    }

    /// Records the statistics of a request that [`Self::record_poll`] accepted. `shutdown_status` is the sidecar's flag
    /// for a shutdown in progress.
    pub fn record_report(&mut self, id: &str, report: Option<Report>, shutdown_status: bool, now: Timestamp) {
        let Some(sidecar) = self.sidecars.get_mut(id) else { return };
        let reports = |flag: fn(&Report) -> Option<bool>, value| report.as_ref().and_then(flag) == Some(value);
        sidecar.shutting_down = shutdown_status
            || reports(|report| report.graceful_shutdown, true)
            || reports(|report| report.shutting_down, true);
        sidecar.unhealthy_since =
            reports(|report| report.healthy, false).then(|| sidecar.unhealthy_since.unwrap_or(now));
        sidecar.report = report.map(|report| Report { at: Some(now), ..report });
        if sidecar.report.is_some() {
            sidecar.last_statistics.clone_from(&sidecar.report);
        }
    }

    /// Records that a plan with a scaling decision has been stored.
    pub fn decision_stored(&mut self) {
        self.decided = true;
    }

    /// Records the start of a launch call.
    pub fn launch_started(&mut self, name: &str, repeated: bool) {
        self.launches.insert(name.to_owned(), Call::Running { repeated, round: self.failed_calls.0 });
    }

    /// Records the result of a launch call.
    pub fn launch_finished(&mut self, name: &str, outcome: Outcome, now: Timestamp) {
        let Some(call) = self.launches.get_mut(name) else { return };
        let Call::Running { repeated, round } = *call else { return };
        self.failed_calls = match outcome {
            Outcome::Done(_) => (0, now),
            _ => (self.failed_calls.0.max(round.saturating_add(1)), now),
        };
        // The refusal of a repeated call does not prove that the first call failed.
        *call = Call::Finished(if repeated && outcome == Outcome::Refused { Outcome::Uncertain } else { outcome }, now);
    }

    /// Records the start of a delete call.
    pub fn deletion_started(&mut self, id: &str) {
        self.deletions.insert(id.to_owned(), Call::Running { repeated: self.deletion_is_failing(id), round: 0 });
    }

    /// Records the result of a delete call.
    pub fn deletion_finished(&mut self, id: &str, outcome: Outcome, now: Timestamp) {
        if let Some(call) = self.deletions.get_mut(id) {
            *call = Call::Finished(outcome, now);
        }
    }

    /// Returns whether the latest completed call to delete a machine has failed.
    pub(super) fn deletion_is_failing(&self, id: &str) -> bool {
        matches!(
            self.deletions.get(id),
            Some(Call::Finished(Outcome::Refused | Outcome::Uncertain, _) | Call::Running { repeated: true, .. })
        )
    }

    /// Returns the number of calls in progress.
    pub(super) fn running(calls: &BTreeMap<String, Call>) -> usize {
        calls.values().filter(|call| matches!(call, Call::Running { .. })).count()
    }

    /// Removes the entries that the stored state no longer refers to.
    pub(super) fn prune(&mut self, state: &GroupState, timeouts: &Timeouts, now: Timestamp) {
        self.launches.retain(|name, call| state.launches.contains_key(name) || matches!(call, Call::Running { .. }));
        self.deletions.retain(|id, _| state.machines.contains_key(id));
        self.sidecars.retain(|id, sidecar| {
            // An entry whose machine is known by now under another ID is a leftover.
            let is_unmatched = || state.machine_id(id, sidecar.name.as_deref()) == id;
            state.machines.contains_key(id) || (elapsed(sidecar.last_seen, now) < timeouts.silence && is_unmatched())
        });
        // If the clock was set back, these periods start again instead of lasting until the clock has caught up.
        let calls = self.launches.values_mut().chain(self.deletions.values_mut()).filter_map(|call| match call {
            Call::Finished(_, at) => Some(at),
            Call::Running { .. } => None,
        });
        let contacts = self.sidecars.values_mut().map(|sidecar| &mut sidecar.last_seen);
        let periods = [&mut self.since, &mut self.waiting_since, &mut self.healthy_since, &mut self.failed_calls.1];
        for time in periods.into_iter().chain(calls).chain(contacts) {
            *time = now.min(*time);
        }
    }
}
