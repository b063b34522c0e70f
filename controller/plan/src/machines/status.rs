//! Classifies each machine by its record, its entry in the provider's list and its sidecar.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    input::{Provider, Timeouts},
    membership::Membership,
    observed::{Listed, Observed, Power},
    sidecar::{Sidecar, users},
    state::{GroupState, Origin, Record, Unlisted},
};
use crate::{
    elapsed,
    report::{Busy, Report},
};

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
    /// Whether the sidecar has reported within half of the silence timeout. The margin reveals an outage: if all
    /// sidecars fall silent at once, none of them counts as reporting when the first one reaches the full timeout.
    pub reporting: bool,
    /// Time since the latest report, or since this process began to receive reports if that is later.
    pub(super) silence: Duration,
    /// Time since the machine became known, or since this process began to receive reports if that is later.
    pub(super) age: Duration,
    /// Whether a recent report has shown participants, calls or a recording.
    pub(super) in_use: bool,
    timeouts: &'a Timeouts,
}

impl<'a> Machine<'a> {
    /// Returns the latest statistics of a sidecar that is reporting.
    pub fn report(&self) -> Option<&'a Report> {
        self.sidecar.filter(|_| self.reporting)?.report.as_ref()
    }

    /// Returns how many shards the bridge has joined and is configured for, if its sidecar is reporting.
    pub fn membership(&self) -> Option<Membership> {
        self.sidecar.filter(|_| self.reporting)?.membership()
    }

    /// Returns whether the machine is a bridge that has not joined all the shards that it should have.
    pub(super) fn lacks_shards(&self, allows_unused: bool) -> bool {
        let is_excused = allows_unused && self.sidecar.is_some_and(Sidecar::serves_shards);
        self.membership().is_some_and(|shards| !shards.is_complete()) && !is_excused
    }

    /// Like [`Self::lacks_shards`], but true only after half of the silence timeout, so the bridge has time to log in.
    pub(super) fn has_long_lacked_shards(&self, allows_unused: bool) -> bool {
        let has_lasted = self.sidecar.is_some_and(|one| one.has_lasted(one.incomplete_since, self.timeouts.report()));
        has_lasted && self.lacks_shards(allows_unused)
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

    /// Returns whether the sidecar must receive the shutdown command. A recorder receives it only while it is idle or
    /// has been down for the silence timeout. A busy recorder must not get it, because the shutdown scripts in the
    /// images end a recording after a single failed status request.
    pub fn gets_shutdown_command(&self, is_recorder: bool) -> bool {
        let own = self.sidecar.filter(|_| self.reporting).and_then(Sidecar::own_report);
        let is_idle = own.is_some_and(Report::is_idle) || (self.is_down() && !self.last_showed_use());
        self.record.shutdown.is_some_and(|shutdown| !shutdown.reason.is_silence()) && (!is_recorder || is_idle)
    }

    /// Returns whether the machine is shutting down, whether or not this process requested it.
    pub(super) fn is_leaving(&self) -> bool {
        self.record.shutdown.is_some()
            || self.is_confirmed()
            || self.has_power(Power::Terminating)
            || self.reports_shutdown()
    }

    pub(super) fn reports_shutdown(&self) -> bool {
        self.sidecar.is_some_and(|sidecar| sidecar.stopping_since.is_some())
    }

    /// Returns whether the latest message gives no reason to doubt that the instance works.
    pub fn works(&self) -> bool {
        self.reporting && self.sidecar.is_some_and(Sidecar::works)
    }

    /// Returns whether the sidecar's reports have shown, for at least the silence timeout, that its instance does not
    /// work.
    fn is_down(&self) -> bool {
        if !self.reporting {
            return false;
        }

        let Some(sidecar) = self.sidecar else { return false };
        let faults = [sidecar.failing_since, sidecar.lagging_since];

        faults.into_iter().any(|since| sidecar.has_lasted(since, self.timeouts.silence))
    }

    /// Returns whether the instance is down, and cannot merely be starting.
    pub fn has_failed(&self) -> bool {
        let has_run = self.sidecar.is_some_and(|sidecar| sidecar.last_statistics.is_some());
        self.is_down() && (has_run || self.age >= self.timeouts.startup)
    }

    /// Returns whether the latest statistics that could be read show participants, calls or a recording.
    pub(super) fn last_showed_use(&self) -> bool {
        self.sidecar.and_then(|sidecar| users(sidecar.last_statistics.as_ref()?)) > Some(0)
    }

    /// Returns whether the machine's shutdown was confirmed and nothing contradicts that: the machine is shutting down
    /// or silent, it is not in use, and none of its sidecars has yet to confirm.
    pub(super) fn is_confirmed(&self) -> bool {
        let is_expected =
            self.record.shutdown.is_some() || self.reports_shutdown() || self.silence > self.timeouts.report();
        self.record.confirmed.is_some()
            && is_expected
            && !self.in_use
            && !self.sidecar.is_some_and(Sidecar::awaits_confirmations)
    }

    /// Returns whether the provider's list shows the machine as powered off. A machine whose sidecar is reporting never
    /// counts as off, because the list can be out of date.
    pub(super) fn is_off(&self) -> bool {
        self.has_power(Power::Stopped) && !self.reporting
    }

    pub(super) fn has_power(&self, power: Power) -> bool {
        self.listed.is_some_and(|listed| listed.power == power)
    }

    /// Returns whether the machine's shutdown is complete.
    pub(super) fn has_ended(&self) -> bool {
        self.record.deleted.is_some()
            || self.has_power(Power::Terminating)
            || self.has_confirmed_end()
            || (self.record.shutdown.is_some() && self.is_off())
    }

    /// Returns whether the machine's shutdown was confirmed, and the confirmation is plausible given the machine's last
    /// known state.
    pub(super) fn has_confirmed_end(&self) -> bool {
        // If the last known state is "in use", only a machine that received the command can have shut down since.
        let is_plausible = match self.sidecar {
            Some(sidecar) if sidecar.was_in_use(self.timeouts) => {
                sidecar.used < self.record.confirmed && (self.reports_shutdown() || self.received_command())
            }
            Some(_) => true,
            None => self.record.is_starting() || self.received_command(),
        };
        self.is_confirmed() && is_plausible
    }

    /// Returns whether the sidecar has received the shutdown command: it has acknowledged the command, or the response
    /// to one of its reports carried it. The latter is enough, because an idle machine often shuts down before it sends
    /// the next report, which would be the acknowledgement.
    pub(super) fn received_command(&self) -> bool {
        let last = self.sidecar.and_then(|sidecar| sidecar.report.as_ref()).filter(|one| one.busy != Some(Busy::Busy));
        self.record.shutdown.is_some_and(|shutdown| {
            let has_polled_since = last.is_some_and(|report| report.at > Some(shutdown.requested));
            shutdown.acknowledged.is_some() || (has_polled_since && !shutdown.reason.is_silence())
        })
    }

    /// Returns whether the machine may still be in service but cannot be told to shut down, because its sidecar fell
    /// silent before it received the shutdown command.
    pub(super) fn is_unreachable(&self) -> bool {
        !self.reporting && !self.record.is_starting() && !self.has_ended() && !self.received_command()
    }

    /// Returns whether the provider's list determines whether the machine exists.
    pub(super) fn follows_list(&self, provider: Provider) -> bool {
        provider.list && self.record.origin != Origin::Reported
    }

    /// Returns whether the machine belongs to this installation, and the provider can delete it.
    pub(super) fn is_deletable(&self, provider: Provider) -> bool {
        let ours = match self.listed {
            Some(listed) => listed.ours,
            // A machine that is not in the list is ours if our launch call returned its ID and no list has ever shown
            // it. If a list did show it once, an operator may have removed its tags on purpose.
            None => {
                self.record.origin == Origin::Launched
                    && (!provider.list || self.record.unlisted == Some(Unlisted::Never))
            }
        };
        provider.delete && ours
    }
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
            let last_seen = sidecar.map_or(record.created, |sidecar| sidecar.last_seen);
            Machine {
                id,
                record,
                listed: observed.list().and_then(|list| list.machines.get(id)),
                sidecar,
                reporting: sidecar.is_some_and(|sidecar| sidecar.is_reporting(timeouts, now)),
                silence: observed.listened(last_seen, now),
                age: observed.listened(record.created, now),
                in_use: sidecar
                    .and_then(|one| one.used)
                    .is_some_and(|at| observed.listened(at, now) <= timeouts.report()),
                timeouts,
            }
        });
        Self { machines: machines.collect(), state, observed, timeouts, now }
    }

    /// Returns the machine with this ID.
    pub fn machine(&self, id: &str) -> Option<&Machine<'a>> {
        self.machines.binary_search_by_key(&id, |machine| machine.id).ok().map(|index| &self.machines[index])
    }

    /// Returns the deadline of a machine that is shutting down. After it, the machine is deleted even if nothing shows
    /// that it is unused.
    pub fn deadline(&self, machine: &Machine<'_>, is_recorder: bool) -> Option<Timestamp> {
        let shutdown = machine.record.shutdown?;
        let starts = [
            Some(self.observed.since),
            // A sidecar cannot receive the shutdown command during an outage. Without an acknowledgement, the drain
            // timeout therefore starts no earlier than the end of the last outage.
            shutdown.acknowledged.or(Some(shutdown.requested.max(self.observed.healthy_since))),
            machine.sidecar.filter(|_| is_recorder).and_then(|sidecar| sidecar.used),
            machine.record.possibly_reported.and_then(|at| at.checked_add(self.timeouts.silence).ok()),
            machine.record.possibly_reported.and(self.observed.unmatched_seen),
        ];
        starts.into_iter().flatten().max()?.checked_add(self.timeouts.drain).ok()
    }

    /// Returns the number of listed machines that should have a reporting sidecar but do not (`unTrackedCount`).
    pub fn untracked(&self) -> usize {
        let is_untracked = |machine: &&Machine<'_>| {
            let is_expected = !machine.record.is_starting() || machine.record.failed_to_start();
            machine.listed.is_some() && !machine.reporting && is_expected && !machine.has_ended()
        };
        self.machines.iter().filter(is_untracked).count()
    }

    /// Returns the sidecars that belong to no launched or listed machine: the reported ID, the time of the first
    /// report, and whether the instance is in use.
    pub fn unmatched_sidecars(&self) -> impl Iterator<Item = (&'a str, Timestamp, bool)> {
        let reporting = self.observed.sidecars.iter().filter(|(_, one)| one.is_reporting(self.timeouts, self.now));
        reporting.filter_map(|(id, sidecar)| {
            let since = match self.state.machines.get(id) {
                Some(record) => (record.origin == Origin::Reported).then_some(record.created),
                None => Some(sidecar.first_seen),
            };
            Some((id.as_str(), since?, sidecar.was_in_use(self.timeouts)))
        })
    }

    /// Returns the machines that may still exist, but are missing from the provider's list although it should show them
    /// by now.
    pub(super) fn unlisted(&self, provider: Provider) -> impl Iterator<Item = &Machine<'a>> {
        let is_overdue = |one: &&Machine<'_>| one.record.unlisted.is_some() && self.is_absent(one);

        // Leave out machines that are due for deletion. An earlier process may have deleted one without storing the
        // result, and the next delete call will show whether it did.
        let is_being_deleted = move |one: &Machine<'_>| {
            one.has_ended() && one.is_deletable(provider) && !self.observed.deletion_is_failing(one.id)
        };
        self.machines.iter().filter(is_overdue).filter(move |one| !is_being_deleted(one))
    }

    /// Returns whether the machine is missing from the provider's latest two lists, both of which were requested at
    /// least the launch timeout after the machine became known.
    pub(super) fn is_absent(&self, machine: &Machine<'_>) -> bool {
        self.observed
            .lists_lack(machine.record.created, self.timeouts.launch, |list| list.machines.contains_key(machine.id))
    }

    /// Returns whether a machine has confirmed a requested shutdown, and has since disappeared from the provider's
    /// list.
    pub(super) fn has_deleted_itself(&self, machine: &Machine<'_>) -> bool {
        let confirmed =
            machine.record.confirmed.filter(|_| machine.record.unlisted.is_none() && machine.received_command());
        confirmed.zip(machine.sidecar).is_some_and(|(confirmed, sidecar)| {
            self.observed.lists_lack(confirmed.max(sidecar.last_seen), Duration::ZERO, |list| {
                list.machines.contains_key(machine.id)
            })
        })
    }

    /// Returns whether the provider's list is empty although machines exist. That happens if the list is requested for
    /// the wrong region or tag.
    pub(super) fn has_wrong_list(&self) -> bool {
        let exists = |one: &Machine<'_>| {
            let is_expected = one.record.origin != Origin::Reported && one.record.deleted.is_none();
            is_expected && (one.reporting || one.record.unlisted.is_some()) && !self.has_deleted_itself(one)
        };
        self.observed.list().is_some_and(|list| list.machines.is_empty()) && self.machines.iter().any(exists)
    }

    /// Returns whether there is an outage: fewer than half of the machines that should be in service are reporting. The
    /// cause is then probably not the machines, but a wrong key, a firewall or this process. It is not an outage if a
    /// machine that was launched after the others fell silent is reporting.
    pub(super) fn is_outage(&self) -> bool {
        let in_service = |one: &&Machine<'_>| !one.record.is_starting() && !one.is_leaving() && !one.is_off();
        let (reporting, silent): (Vec<&Machine<'_>>, Vec<_>) =
            self.machines.iter().filter(in_service).partition(|one| one.reporting);
        let Some(silence) = silent.iter().map(|machine| machine.silence).min() else { return false };

        let is_newer = |one: &&Machine<'_>| one.record.requested.is_some_and(|at| elapsed(at, self.now) < silence);
        // A group at its maximum cannot launch a machine to test whether sidecars can report. So that it does not wait
        // forever, the outage ends after the drain timeout if some machine reports, or if only one is silent and none
        // is starting.
        let is_alone = silent.len() == 1 && self.machines.iter().all(|one| one.phase() != Phase::Starting);
        let has_waited = (is_alone || !reporting.is_empty()) && silence >= self.timeouts.drain;
        reporting.len() < silent.len() && !reporting.iter().any(is_newer) && !has_waited
    }

    /// Returns whether the silence of a sidecar indicates a fault of its machine. That is the case once the silence
    /// timeout has passed since the last outage and since this process started.
    pub(super) fn trusts_silence(&self) -> bool {
        elapsed(self.observed.healthy_since, self.now) >= self.timeouts.silence
    }

    /// Returns whether the provider's list of machines is recent enough to base launches and deletions on. Always true
    /// for a provider without a list.
    pub(super) fn has_current_list(&self, provider: Provider) -> bool {
        let is_recent =
            self.observed.list().is_some_and(|list| elapsed(list.requested, self.now) <= self.timeouts.list);
        !provider.list || (is_recent && !self.observed.list_failed)
    }
}
