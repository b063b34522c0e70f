//! Classifies each machine by its record, its entry in the provider's list and its sidecar.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    input::{Provider, Timeouts},
    observed::{Listed, Observed, Power, Sidecar},
    state::{GroupState, Origin, Record},
};
use crate::{elapsed, report::Report};

/// Lifecycle phase of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Launched, but its sidecar has not reported yet.
    Starting,
    /// Its sidecar reports.
    Active,
    /// Its sidecar has not reported recently.
    Silent,
    /// Shutting down.
    Stopping,
    /// Shut down, but it still exists.
    Ended,
}

impl Phase {
    pub const ALL: [Self; 5] = [Self::Starting, Self::Active, Self::Silent, Self::Stopping, Self::Ended];

    /// Returns the label value for metrics and the status page.
    pub fn label(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Active => "active",
            Self::Silent => "silent",
            Self::Stopping => "stopping",
            Self::Ended => "ended",
        }
    }
}

/// A machine with everything that is known about it.
#[derive(Clone, Copy, Debug)]
pub struct Machine<'a> {
    pub id: &'a str,
    pub record: &'a Record,
    pub listed: Option<&'a Listed>,
    pub sidecar: Option<&'a Sidecar>,
    /// Whether the sidecar has reported within half of the silence timeout. If all sidecars fall silent at once, they
    /// therefore all count as silent before the first one reaches the timeout.
    pub reporting: bool,
    /// Time since the latest report. It counts from the start of this process at the earliest.
    pub(super) silence: Duration,
}

impl<'a> Machine<'a> {
    /// Returns the latest statistics of a sidecar that is reporting.
    pub fn report(&self) -> Option<&'a Report> {
        self.sidecar.filter(|_| self.reporting)?.report.as_ref()
    }

    pub fn phase(&self) -> Phase {
        if self.has_ended() {
            Phase::Ended
        } else if self.is_leaving() {
            Phase::Stopping
        } else if self.reporting {
            Phase::Active
        } else if self.record.is_starting() {
            Phase::Starting
        } else {
            Phase::Silent
        }
    }

    /// Returns whether the sidecar must receive the shutdown command. A recorder receives it only while it is idle,
    /// because the images' scripts end a recording after a single failed status request.
    pub fn gets_shutdown_command(&self, is_recorder: bool) -> bool {
        self.record.shutdown.is_some() && (!is_recorder || self.report().is_some_and(Report::is_idle))
    }

    /// Returns whether the machine is shutting down, whether or not this process requested it.
    pub(super) fn is_leaving(&self) -> bool {
        self.record.shutdown.is_some()
            || self.record.confirmed.is_some()
            || self.has_power(Power::Terminating)
            || self.sidecar.is_some_and(|sidecar| sidecar.shutting_down)
    }

    /// Returns whether the machine is powered off. Reports take precedence, because lists can lag.
    pub(super) fn is_off(&self) -> bool {
        self.has_power(Power::Stopped) && !self.reporting
    }

    pub(super) fn has_power(&self, power: Power) -> bool {
        self.listed.is_some_and(|listed| listed.power == power)
    }

    /// Returns whether the machine's shutdown is complete.
    pub(super) fn has_ended(&self) -> bool {
        let is_contradicted =
            |confirmed| self.report().is_some_and(|report| report.at > Some(confirmed) && is_in_use(report));
        self.record.deleted.is_some()
            || self.has_power(Power::Terminating)
            || self.record.confirmed.is_some_and(|confirmed| !is_contradicted(confirmed))
            || (self.record.shutdown.is_some() && self.is_off())
    }

    /// Returns whether the provider's list determines whether the machine exists.
    pub(super) fn follows_list(&self, provider: Provider) -> bool {
        provider.list && self.record.origin != Origin::Reported
    }

    /// Returns whether the machine belongs to this installation, and the provider can delete it.
    pub(super) fn is_deletable(&self, provider: Provider) -> bool {
        let ours = match self.listed {
            Some(listed) => listed.ours,
            None => !provider.list && self.record.origin == Origin::Launched,
        };
        provider.delete && ours
    }
}

/// Returns the number of participants, calls or recordings in a report, if it has one.
pub(super) fn users(report: &Report) -> Option<u64> {
    match report.busy {
        Some(_) => Some(u64::from(!report.is_idle())),
        None => report.endpoints.or(report.conferences),
    }
}

fn is_in_use(report: &Report) -> bool {
    users(report).is_some_and(|users| users > 0)
}

/// A group's machines at one point in time.
#[derive(Clone, Debug)]
pub struct Snapshot<'a> {
    pub machines: Vec<Machine<'a>>,
    pub(super) state: &'a GroupState,
    pub(super) observed: &'a Observed,
    timeouts: &'a Timeouts,
    now: Timestamp,
}

impl<'a> Snapshot<'a> {
    pub fn new(state: &'a GroupState, observed: &'a Observed, timeouts: &'a Timeouts, now: Timestamp) -> Self {
        let machines = state.machines.iter().map(|(id, record)| {
            let sidecar = observed.sidecars.get(id);
            let last_seen = sidecar.map_or(record.created.max(observed.since), |sidecar| sidecar.last_seen);
            Machine {
                id,
                record,
                listed: observed.list().and_then(|list| list.machines.get(id)),
                sidecar,
                reporting: sidecar.is_some_and(|sidecar| is_reporting(sidecar, timeouts, now)),
                silence: elapsed(last_seen, now),
            }
        });
        Self { machines: machines.collect(), state, observed, timeouts, now }
    }

    /// Returns the machine with this ID.
    pub fn machine(&self, id: &str) -> Option<&Machine<'a>> {
        self.machines.binary_search_by_key(&id, |machine| machine.id).ok().map(|index| &self.machines[index])
    }

    /// Returns the number of listed machines that should have a reporting sidecar but do not (`unTrackedCount`).
    pub fn untracked(&self) -> usize {
        let is_untracked = |machine: &&Machine<'_>| {
            let is_expected = !machine.record.is_starting() || machine.record.failed_to_start();
            machine.listed.is_some() && !machine.reporting && is_expected && !machine.has_ended()
        };
        self.machines.iter().filter(is_untracked).count()
    }

    /// Returns the time of the first report of each sidecar that belongs to no launched or listed machine.
    pub fn unmatched_sidecars(&self) -> impl Iterator<Item = Timestamp> {
        let reporting = self.observed.sidecars.iter().filter(|(_, one)| is_reporting(one, self.timeouts, self.now));
        reporting.filter_map(|(id, sidecar)| match self.state.machines.get(id) {
            Some(record) => (record.origin == Origin::Reported).then_some(record.created),
            None => Some(sidecar.first_seen),
        })
    }

    /// Returns whether fewer than half of the machines that should be in service are reporting. The cause is then
    /// probably a key, a firewall or this process, and not the machines.
    pub(super) fn is_outage(&self) -> bool {
        let in_service = |one: &&Machine<'_>| !one.record.is_starting() && !one.is_leaving() && !one.is_off();
        let reporting = self.machines.iter().filter(in_service).filter(|machine| machine.reporting).count();
        reporting * 2 < self.machines.iter().filter(in_service).count()
    }

    /// Returns whether the silence of a sidecar indicates a fault of its machine: there has been neither an outage nor
    /// a restart for the silence timeout.
    pub(super) fn trusts_silence(&self) -> bool {
        elapsed(self.observed.healthy_since, self.now) >= self.timeouts.silence
    }

    /// Returns whether the inventory is current enough for launches and deletions.
    pub(super) fn has_current_list(&self, provider: Provider) -> bool {
        let is_recent =
            self.observed.list().is_some_and(|list| elapsed(list.requested, self.now) <= self.timeouts.list);
        !provider.list || (is_recent && !self.observed.list_failed)
    }
}

pub(super) fn is_reporting(sidecar: &Sidecar, timeouts: &Timeouts, now: Timestamp) -> bool {
    elapsed(sidecar.last_seen, now) <= timeouts.silence / 2
}
