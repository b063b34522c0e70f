//! Combines the messages of a machine's sidecars.
//!
//! Several sidecars can run on one machine, and any sidecar can send a message for any machine. So no single message
//! replaces the others. For example, after a report of participants the machine counts as in use until every sidecar
//! has had time to report again.

use std::time::Duration;

use jiff::Timestamp;

use super::{input::Timeouts, membership::Membership};
use crate::{
    elapsed,
    report::{Busy, Report},
};

/// Maximum number of sidecars that are told apart on one machine.
const MAX_SENDERS: usize = 64;

/// The fields of a message that distinguish its sender from other sidecars.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub instance_id: String,
    pub name: Option<String>,
    pub address: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Sender {
    identity: Identity,
    first_seen: Timestamp,
    last_seen: Timestamp,
    stopping: bool,
    /// Whether this sidecar has confirmed its shutdown.
    confirmed: bool,
    /// The latest statistics that this sidecar could read from its instance.
    statistics: Option<Report>,
    /// Whether this sidecar's latest report contained statistics.
    is_readable: bool,
    membership: Option<Membership>,
    /// Number of consecutive reports that have lacked statistics or shown an unhealthy instance.
    failures: u32,
}

impl Sender {
    fn report(&self) -> Option<&Report> {
        if self.is_readable { self.statistics.as_ref() } else { None }
    }

    fn is_recording(&self) -> bool {
        !self.confirmed && self.statistics.as_ref().is_some_and(|last| last.busy == Some(Busy::Busy))
    }
}

/// The information from a machine's sidecars.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sidecar {
    /// The machine name in the first message.
    pub name: Option<String>,
    pub first_seen: Timestamp,
    pub last_seen: Timestamp,
    /// The latest statistics of the busiest instance, or `None` if no sidecar sends or can read any.
    pub report: Option<Report>,
    /// Like `report`, but including statistics that a sidecar can no longer read.
    pub last_statistics: Option<Report>,
    /// Time of the latest report of participants, calls or a recording.
    pub(super) used: Option<Timestamp>,
    /// Start of the period in which all reports have shown a shutdown in progress.
    pub(super) stopping_since: Option<Timestamp>,
    /// Start of the period in which the reports of an instance have lacked statistics or shown it as unhealthy.
    pub(super) failing_since: Option<Timestamp>,
    /// Start of the period in which a bridge has not been in all of its shards.
    pub(super) incomplete_since: Option<Timestamp>,
    /// Start of the period in which the bridge has [lagged behind](Membership::lags_behind) another bridge in joining
    /// its shards.
    pub(super) lagging_since: Option<Timestamp>,
    /// Start of the period in which the instance has [worked](Self::works).
    pub(super) working_since: Option<Timestamp>,
    /// The sidecars that report, oldest first.
    senders: Vec<Sender>,
    /// The sidecars that fell silent during a recording. Their shutdown confirmations are awaited until the drain
    /// timeout has passed.
    silent: Vec<Sender>,
    /// Index of the sender of the latest message.
    latest: usize,
}

impl Sidecar {
    pub(super) fn new(identity: &Identity, now: Timestamp) -> Self {
        Self { name: identity.name.clone(), first_seen: now, last_seen: now, ..Self::default() }
    }

    pub(super) fn record_poll(&mut self, identity: &Identity, timeouts: &Timeouts, now: Timestamp) {
        if !self.is_reporting(timeouts, now) {
            // No sidecar of this machine has reported for a while. Restart the timeouts, so that the other sidecars
            // have time to report again.
            self.used = if self.was_in_use(timeouts) { Some(now) } else { self.used };
            self.senders.iter_mut().for_each(|sender| sender.last_seen = now);
            self.stopping_since = None;
            self.failing_since = None;
        }
        self.last_seen = now;

        let silent = self.senders.extract_if(.., |sender| elapsed(sender.last_seen, now) > timeouts.report());
        self.silent.extend(silent.filter(Sender::is_recording));
        self.silent.retain(|sender| sender.identity != *identity && elapsed(sender.last_seen, now) < timeouts.drain);
        self.silent.truncate(MAX_SENDERS);

        self.latest = self.senders.iter().position(|sender| sender.identity == *identity).unwrap_or(self.senders.len());
        if let Some(sender) = self.senders.get_mut(self.latest) {
            sender.last_seen = now;
        } else if self.senders.len() < MAX_SENDERS {
            self.senders.push(Sender {
                identity: identity.clone(),
                first_seen: now,
                last_seen: now,
                ..Sender::default()
            });
        }
    }

    pub(super) fn record_report(&mut self, report: Option<Report>, shutdown_status: bool, now: Timestamp) {
        let shows = |test: fn(&Report) -> bool| report.as_ref().is_some_and(test);
        let is_stopping =
            shutdown_status || shows(|one| one.graceful_shutdown == Some(true) || one.shutting_down == Some(true));
        let works = shows(|one| one.healthy != Some(false) || one.busy == Some(Busy::Busy));
        if shows(|one| users(one) > Some(0)) {
            self.used = Some(now);
        }

        if let Some(sender) = self.senders.get_mut(self.latest) {
            sender.confirmed &= is_stopping;
            sender.stopping = is_stopping;
            sender.is_readable = report.is_some();
            sender.failures = if works { 0 } else { sender.failures.saturating_add(1) };
            sender.statistics = report.map(|report| Report { at: Some(now), ..report }).or(sender.statistics.take());
        }

        let senders = || self.senders.iter();
        let is_failing = senders().all(|one| one.failures > 0) || senders().any(|one| one.failures > 1);
        self.failing_since = is_failing.then(|| self.failing_since.unwrap_or(now));
        self.stopping_since = senders().all(|one| one.stopping).then(|| self.stopping_since.unwrap_or(now));
        self.report = busiest(senders().filter_map(Sender::report));
        self.last_statistics =
            busiest(senders().filter_map(|one| one.statistics.as_ref())).or(self.last_statistics.take());
    }

    pub(super) fn record_membership(&mut self, membership: Membership, now: Timestamp) {
        if let Some(sender) = self.senders.get_mut(self.latest) {
            sender.membership = Some(membership);
        }

        let is_complete = self.membership().is_none_or(Membership::is_complete);
        self.incomplete_since = (!is_complete).then(|| self.incomplete_since.unwrap_or(now));
    }

    /// Returns the shard membership of the bridge that has joined the fewest shards, among the bridges on this machine.
    /// A bridge's last known membership is still used after one report without statistics, but not after two.
    pub(super) fn membership(&self) -> Option<Membership> {
        let known = self.senders.iter().filter(|sender| sender.is_readable || sender.failures <= 1);
        known.filter_map(|sender| sender.membership).min()
    }

    /// Returns whether the bridge has joined a shard and lags behind no other bridge. Always true for an instance that
    /// is not a bridge.
    pub(super) fn serves_shards(&self) -> bool {
        self.lagging_since.is_none() && self.membership().is_none_or(|shards| shards.joined > 0)
    }

    /// Returns whether the latest reports show no failure and, for a bridge, that it serves its shards.
    pub(super) fn works(&self) -> bool {
        self.failing_since.is_none() && self.serves_shards()
    }

    /// Returns whether the instance has worked for several report intervals, which rules out a failed start.
    pub(super) fn is_stable(&self, timeouts: &Timeouts) -> bool {
        self.has_lasted(self.working_since, timeouts.report())
    }

    /// Records a shutdown confirmation, and returns whether all sidecars of the machine have sent one.
    pub(super) fn record_confirmation(&mut self, identity: &Identity, timeouts: &Timeouts, now: Timestamp) -> bool {
        // An operator can confirm the shutdown of a machine that was deleted by hand. That confirmation matches no
        // sidecar's identity, and counts for all of the machine's sidecars.
        let is_general = !self.is_reporting(timeouts, now) && self.senders.iter().all(|one| one.identity != *identity);

        self.senders.iter_mut().for_each(|sender| sender.confirmed |= is_general || sender.identity == *identity);
        self.silent.retain(|sender| !is_general && sender.identity != *identity);
        !self.awaits_confirmations()
    }

    /// Returns whether the machine has several sidecars, and one of them has not confirmed its shutdown.
    pub(super) fn awaits_confirmations(&self) -> bool {
        !self.silent.is_empty() || (self.senders.len() > 1 && self.senders.iter().any(|sender| !sender.confirmed))
    }

    /// Returns the statistics of the sidecar that sent the latest message.
    pub(super) fn own_report(&self) -> Option<&Report> {
        self.senders.get(self.latest)?.report()
    }

    /// Returns whether a sidecar with this machine's ID reports `name` as the name of its machine.
    pub(super) fn has_sender_named(&self, name: &str) -> bool {
        self.senders.iter().any(|sender| sender.identity.name.as_deref() == Some(name))
    }

    /// Returns whether this sender has reported for longer than all others.
    pub fn is_oldest(&self, identity: &Identity) -> bool {
        self.senders.first().is_some_and(|sender| sender.identity == *identity)
    }

    /// If sidecars with different addresses use this machine's ID, returns the time of the first message from the
    /// newest sidecar whose address differs from the oldest sidecar's.
    pub(super) fn shared_since(&self) -> Option<Timestamp> {
        let mut known = self.senders.iter().filter(|sender| sender.identity.address.is_some());
        let address = &known.next()?.identity.address;
        known.rfind(|sender| sender.identity.address != *address).map(|sender| sender.first_seen)
    }

    pub(super) fn is_reporting(&self, timeouts: &Timeouts, now: Timestamp) -> bool {
        elapsed(self.last_seen, now) <= timeouts.report()
    }

    /// Returns whether the machine counted as in use at the time of its latest message, because a report shortly before
    /// had shown participants, calls or a recording.
    pub(super) fn was_in_use(&self, timeouts: &Timeouts) -> bool {
        self.used.is_some_and(|used| elapsed(used, self.last_seen) <= timeouts.report())
    }

    /// Returns whether a state that began at `since` had lasted for `duration` at the time of the latest message.
    pub(super) fn has_lasted(&self, since: Option<Timestamp>, duration: Duration) -> bool {
        since.is_some_and(|since| elapsed(since, self.last_seen) >= duration)
    }

    /// Returns the timestamps from which timeouts count.
    pub(super) fn times(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        let periods = [
            &mut self.used,
            &mut self.stopping_since,
            &mut self.failing_since,
            &mut self.incomplete_since,
            &mut self.lagging_since,
            &mut self.working_since,
        ]
        .into_iter()
        .flatten();
        self.senders
            .iter_mut()
            .chain(&mut self.silent)
            .map(|sender| &mut sender.last_seen)
            .chain(periods)
            .chain([&mut self.last_seen])
    }
}

/// Returns the report of the busiest instance, which represents a machine that runs several instances.
fn busiest<'a>(reports: impl Iterator<Item = &'a Report>) -> Option<Report> {
    reports
        .max_by_key(|one| (one.busy == Some(Busy::Busy), one.busy == Some(Busy::Expired), users(one), one.at))
        .cloned()
}

/// Returns the number of participants, calls or recordings in a report, if it has one.
pub(super) fn users(report: &Report) -> Option<u64> {
    match report.busy {
        Some(_) => Some(u64::from(!report.is_idle())),
        None => report.endpoints.or(report.conferences),
    }
}
