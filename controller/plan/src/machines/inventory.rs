//! Keeps a group's records consistent with the results of calls, the provider's list and the sidecars' reports.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    input::Input,
    observed::{Call, List, MAX_SIDECARS, Observed, Outcome, Sidecar},
    state::{GroupState, MAX_FAILED_STARTS, Origin, Reason, Record, Shutdown},
    status::{Machine, Snapshot, is_reporting},
};
use crate::{elapsed, report::Report};

/// Time for which a silent machine that no list shows is kept during an outage, or while deleting it fails. After that
/// it is assumed to be gone, because otherwise a group whose only machine has failed would never recover.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(3600);
/// Maximum length of [`GroupState::recently_lost`].
const MAX_RECENTLY_LOST: usize = 100;

/// A change to a group's machines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A launch has resulted in a machine.
    Launched { id: String },
    /// The list shows that a launch with an unknown result has created no machine.
    LaunchExpired { name: String },
    /// An existing machine was found.
    Adopted { id: String },
    /// A machine was marked for shutdown.
    Retired { id: String, reason: Reason },
    /// A machine no longer exists.
    Removed { id: String },
    /// A machine was dropped from the records without evidence that it is gone.
    Lost { id: String },
}

/// Adds the machines that have become known, and updates the existing records.
pub(super) fn add(input: &Input<'_>, state: &mut GroupState, observed: &Observed) -> Vec<Event> {
    let mut events = Vec::new();
    apply_calls(state, observed, &mut events);
    if let Some(list) = observed.list() {
        apply_list(state, list, input.now, &mut events);
    }
    // A sidecar can report before its launch call returns, or before the first list shows its machine.
    let is_complete = Observed::running(&observed.launches) == 0 && (!input.provider.list || observed.list().is_some());
    if input.provider.adopts && is_complete {
        for (id, sidecar) in observed.sidecars.iter().filter(|(_, one)| is_reporting(one, input.timeouts, input.now)) {
            events.extend(adopt(input, state, id, sidecar));
        }
    }
    state.failed_starts.take_if(|failed| failed.image != input.image);
    for (id, record) in &mut state.machines {
        let Some(sidecar) = observed.sidecars.get(id) else { continue };
        // A sidecar can report before its instance has started, so only statistics show that the image works. Some
        // sidecars never send any.
        let works = match sidecar.report {
            Some(_) => sidecar.unhealthy_since.is_none(),
            None => elapsed(record.created, input.now) >= input.timeouts.startup && record.shutdown.is_none(),
        };
        state.failed_starts.take_if(|failed| works && record.origin != Origin::Listed && record.created >= failed.last);
        record.reported = true;
        if let Some(shutdown) = record.shutdown.as_mut().filter(|_| sidecar.shutting_down) {
            shutdown.acknowledged.get_or_insert(input.now);
        }
    }
    events
}

fn apply_calls(state: &mut GroupState, observed: &Observed, events: &mut Vec<Event>) {
    for (name, call) in &observed.launches {
        match call {
            Call::Finished(Outcome::Refused, _) => drop(state.launches.remove(name)),
            // A script that prints the same text after every launch has returned no ID. Merging its machines into one
            // record would cause launches without end, so the launch stays pending.
            Call::Finished(Outcome::Done(id), at)
                if state.machines.get(id).is_none_or(|known| known.origin != Origin::Launched) =>
            {
                events.extend(complete_launch(state, name, id, Origin::Launched, *at));
            }
            _ => {}
        }
    }
    for (id, call) in &observed.deletions {
        if let (Call::Finished(Outcome::Done(_), at), Some(record)) = (call, state.machines.get_mut(id)) {
            record.deleted = Some(*at);
        }
    }
}

/// Converts a pending launch into the record of machine `id`. A slow or repeated call may have created the machine
/// only just before `at`, so its timeouts count from there.
fn complete_launch(state: &mut GroupState, name: &str, id: &str, origin: Origin, at: Timestamp) -> Option<Event> {
    let launch = state.launches.remove(name)?;
    let record = state.machines.entry(id.to_owned()).or_insert_with(|| Record::new(name, origin, at));
    (record.name, record.origin) = (name.to_owned(), origin);
    (record.created, record.requested, record.protected_until) = (at, Some(launch.started), launch.protected_until);
    Some(Event::Launched { id: id.to_owned() })
}

fn apply_list(state: &mut GroupState, list: &List, now: Timestamp, events: &mut Vec<Event>) {
    for (id, listed) in &list.machines {
        events.extend(complete_launch(state, &listed.name, id, Origin::Launched, now));
        match state.machines.get_mut(id) {
            Some(record) if record.origin == Origin::Reported => {
                (record.name, record.origin) = (listed.name.clone(), Origin::Listed);
            }
            Some(_) => {}
            None => {
                state.machines.insert(id.clone(), Record::new(&listed.name, Origin::Listed, now));
                events.push(Event::Adopted { id: id.clone() });
            }
        }
    }
}

/// Creates a record for a sidecar that belongs to no known machine.
fn adopt(input: &Input<'_>, state: &mut GroupState, id: &str, sidecar: &Sidecar) -> Option<Event> {
    let name = sidecar.name.as_deref();
    if state.machines.contains_key(state.machine_id(id, name)) || state.machines.len() >= MAX_SIDECARS {
        return None;
    }
    let named_launch = state.launches.keys().find(|launch| *launch == id || Some(launch.as_str()) == name);
    if input.provider.list {
        if named_launch.is_some() {
            return None;
        }
    } else if state.recently_lost.iter().all(|lost| lost != id) {
        // Without a list, a new sidecar is attributed to a launch that has none. If that is wrong, the launched machine
        // is adopted when it reports, and the count is correct again.
        let earlier = state.launches.iter().find(|(_, launch)| launch.started <= sidecar.first_seen);
        if let Some(launch) = named_launch.or(earlier.map(|(name, _)| name)).cloned() {
            return complete_launch(state, &launch, id, Origin::Reported, input.now);
        }
        // A delete script needs the ID that the launch script printed, so that ID is never replaced.
        let is_candidate = |record: &Record| {
            !input.provider.delete
                && record.is_starting()
                && record.shutdown.is_none()
                && record.may_have_started_by(sidecar.first_seen)
        };
        let starting = state.machines.iter().find(|(_, record)| is_candidate(record)).map(|(id, _)| id.clone());
        if let Some(record) = starting.and_then(|id| state.machines.remove(&id)) {
            state.machines.insert(id.to_owned(), Record { origin: Origin::Reported, ..record });
            return Some(Event::Adopted { id: id.to_owned() });
        }
    }
    state.machines.insert(id.to_owned(), Record::new(name.unwrap_or(id), Origin::Reported, input.now));
    Some(Event::Adopted { id: id.to_owned() })
}

/// Removes the launches and records of machines that do not exist.
pub(super) fn forget(input: &Input<'_>, state: &mut GroupState, observed: &mut Observed) -> Vec<Event> {
    let snapshot = Snapshot::new(state, observed, input.timeouts, input.now);
    let mut events: Vec<_> =
        snapshot.machines.iter().filter_map(|machine| removal(input, &snapshot, machine)).collect();
    let mut expired_launches = Vec::new();
    for (name, launch) in &state.launches {
        let last_call = match observed.launches.get(name) {
            Some(Call::Running { .. }) => continue,
            Some(Call::Finished(_, at)) => *at,
            // The call of an earlier process, such as a script, may have continued after that process was killed.
            None => launch.started.max(observed.since),
        };
        let expired = if input.provider.list {
            is_absent(observed, last_call, input.timeouts.launch, |list| {
                list.machines.values().any(|listed| listed.name == *name)
            })
        } else {
            elapsed(last_call, input.now) >= input.timeouts.launch
        };
        if expired {
            expired_launches.push((name.clone(), launch.started));
        }
    }
    for event in &events {
        let (Event::Removed { id } | Event::Lost { id }) = event else { continue };
        observed.sidecars.remove(id);
        if matches!(event, Event::Lost { .. }) {
            state.recently_lost.insert(0, id.clone());
            state.recently_lost.truncate(MAX_RECENTLY_LOST);
        }
        if let Some(record) = state.machines.remove(id).filter(|one| one.is_starting() && one.shutdown.is_none()) {
            state.count_failed_start(record.created, input.image, input.now);
        }
    }
    for (name, started) in expired_launches {
        state.launches.remove(&name);
        // Without a list, the launch may have created a machine that never reported. A few failures must not block a
        // group. Further ones count towards the maximum, so that a broken script cannot leak machines without end.
        if input.provider.list {
            events.push(Event::LaunchExpired { name });
        } else if state.failed_starts.as_ref().is_none_or(|failed| failed.count < MAX_FAILED_STARTS) {
            state.count_failed_start(started, input.image, input.now);
            events.push(Event::Lost { id: name });
        } else {
            state.machines.insert(name.clone(), Record::new(&name, Origin::Assumed, started));
            state.retire(&name, Reason::NeverReported, input.image, input.now);
            events.push(Event::Retired { id: name, reason: Reason::NeverReported });
        }
    }
    events
}

/// Returns whether two consecutive lists, both requested at least `lag` after `since`, lack an entry. One list is not
/// enough, because an entry is skipped if another one is deleted between two pages.
fn is_absent(observed: &Observed, since: Timestamp, lag: Duration, contains: impl Fn(&List) -> bool) -> bool {
    let lacks = |list: &List| list.requested >= since && elapsed(since, list.requested) >= lag && !contains(list);
    observed.lists.iter().all(|list| list.as_ref().is_some_and(lacks))
}

/// Returns the event for removing a machine's record, or `None` if the record stays.
fn removal(input: &Input<'_>, snapshot: &Snapshot<'_>, machine: &Machine<'_>) -> Option<Event> {
    let Machine { id, record, .. } = *machine;
    let removed = || Event::Removed { id: id.to_owned() };
    let lost = || Event::Lost { id: id.to_owned() };
    if machine.follows_list(input.provider) {
        let contains = |list: &List| list.machines.contains_key(id);
        let is_gone = match record.deleted {
            Some(_) => machine.listed.is_none(),
            None => !machine.reporting && is_absent(snapshot.observed, record.created, input.timeouts.launch, contains),
        };
        return is_gone.then(removed);
    }
    if record.deleted.is_some() {
        return Some(removed());
    }
    if machine.reporting {
        return None;
    }
    if machine.is_deletable(input.provider) {
        // An outage prevents the shutdown, and a delete script may fail because the machine has deleted itself.
        let is_blocked = record.shutdown.is_none() || snapshot.observed.deletion_is_failing(id);
        let has_worked = record.reported || record.confirmed.is_some();
        return (is_blocked && has_worked && machine.silence >= OUTAGE_TIMEOUT).then(lost);
    }
    if record.confirmed.is_some() {
        return Some(removed());
    }
    if record.is_starting() {
        // The record counts towards the maximum until a later machine shows that launches work. Otherwise a broken
        // image would cause launches without end, and nothing would delete the machines.
        let is_superseded = || snapshot.machines.iter().any(|one| one.reporting && one.record.created > record.created);
        return (record.failed_to_start() && is_superseded()).then(lost);
    }
    if machine.silence < input.timeouts.silence {
        return None;
    }
    // An idle machine often ends before its sidecar's next request, which would have acknowledged the command.
    let got_command = |shutdown: Shutdown| {
        let is_last_request = |sidecar: &Sidecar| {
            sidecar.last_seen > shutdown.requested && sidecar.report.as_ref().is_some_and(Report::is_idle)
        };
        shutdown.acknowledged.is_some() || machine.sidecar.is_some_and(is_last_request)
    };
    if record.shutdown.is_some_and(got_command) {
        return Some(removed());
    }
    (snapshot.trusts_silence() || machine.silence >= OUTAGE_TIMEOUT).then(lost)
}

/// Returns whether the next list is expected to differ from the latest one, or to confirm that a machine is gone.
pub(super) fn wants_list(input: &Input<'_>, state: &GroupState, observed: &Observed) -> bool {
    let is_changing = |machine: &Machine<'_>| {
        let fell_silent = machine.sidecar.is_some() && !machine.reporting && machine.silence < input.timeouts.silence;
        let is_unlisted = machine.listed.is_none() && machine.follows_list(input.provider);
        is_unlisted || fell_silent || machine.record.deleted.is_some()
    };
    input.provider.list
        && (observed.list().is_none()
            || !state.launches.is_empty()
            || Snapshot::new(state, observed, input.timeouts, input.now).machines.iter().any(is_changing))
}
