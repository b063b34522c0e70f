//! Adds and updates a group's records from the results of calls, the provider's list and the sidecars' reports.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    input::Input,
    observed::{Call, CallOutcome, List, MAX_SIDECARS, Observed},
    sidecar::Sidecar,
    state::{GroupState, Origin, Reason, Record, Unlisted},
    status::{Machine, Snapshot},
};
use crate::elapsed;

/// A change to a group's machines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A launch has resulted in a machine.
    Launched { id: String },
    /// The provider's list shows that a launch with an unknown result has created no machine.
    LaunchExpired { name: String },
    /// An existing machine was found.
    Adopted { id: String },
    /// A machine was marked for shutdown.
    Retired { id: String, reason: Reason },
    /// A machine that was marked for shutdown because it was silent has reported again, so its shutdown is cancelled.
    Recovered { id: String },
    /// A machine no longer exists.
    Removed { id: String },
    /// A machine was dropped from the records without evidence that it is gone.
    Lost { id: String },
    /// The process was suspended or its clock has jumped, so all timeouts start again.
    Paused,
}

/// Adds the machines that have become known, and updates the existing records.
pub(super) fn add(input: &Input<'_>, state: &mut GroupState, observed: &Observed) -> Vec<Event> {
    let mut events = Vec::new();
    apply_calls(state, observed, &mut events);
    if let Some(list) = observed.list() {
        apply_list(state, list, input.now, &mut events);
    }

    // A sidecar can report before its launch call returns, or before the first list shows its machine. Unknown sidecars
    // are therefore adopted only when no launch call is running and the first list has arrived.
    let is_complete = Observed::running(&observed.launches) == 0 && (!input.provider.list || observed.list().is_some());
    if input.provider.adopts && is_complete {
        for (id, sidecar) in observed.sidecars.iter().filter(|(_, one)| one.is_reporting(input.timeouts, input.now)) {
            events.extend(adopt(input, state, id, sidecar));
        }
    }

    // A machine whose instance configuration is unknown is assumed to have the current one, so that only a later change
    // makes it outdated.
    for record in state.machines.values_mut() {
        record.configuration.get_or_insert_with(|| input.image.to_owned());
    }

    state.failed_starts.take_if(|failed| failed.image != input.image);
    apply_reports(input, state, observed, &mut events);
    mark_possibly_running(input, state, observed);

    // If machines without a record are found before the first scaling decision, the stored state is outdated. Its
    // desired count is then outdated too, and must not cause those machines to be shut down.
    state.keep_existing |= !observed.decided && events.iter().any(|event| matches!(event, Event::Adopted { .. }));
    events
}

fn apply_reports(input: &Input<'_>, state: &mut GroupState, observed: &Observed, events: &mut Vec<Event>) {
    for (id, record) in &mut state.machines {
        let Some(sidecar) = observed.sidecars.get(id) else { continue };
        record.reported = true;
        if !sidecar.is_reporting(input.timeouts, input.now) {
            continue;
        }
        record.possibly_reported = None;

        // A sidecar can report before its instance has started, so only statistics show that the image works. Some
        // sidecars never send any.
        let has_started = sidecar.report.is_some() || elapsed(record.created, input.now) >= input.timeouts.startup;
        let works = has_started && sidecar.is_stable(input.timeouts);
        state
            .failed_starts
            .take_if(|failed| works && record.origin != Origin::Listed && failed.is_ended_by(record.created));

        if sidecar.stopping_since.is_some() {
            if let Some(shutdown) = &mut record.shutdown {
                shutdown.acknowledged.get_or_insert(input.now);
            }
        } else if record.deleted.is_none() && record.shutdown.take_if(|one| one.reason.is_silence()).is_some() {
            events.push(Event::Recovered { id: id.clone() });
        }

        // Discard a shutdown confirmation that later reports contradict. A sidecar caches its statistics, so the first
        // report after a true confirmation can still show use. If the sidecar reports a shutdown, use therefore counts
        // only after a delay.
        let is_stopping = sidecar.stopping_since.is_some();
        record.confirmed.take_if(|at| {
            let is_used_after = |delay| sidecar.used.is_some_and(|used| used >= *at && elapsed(*at, used) >= delay);
            let continues = is_used_after(Duration::ZERO) || (record.shutdown.is_none() && sidecar.last_seen >= *at);
            (continues && !is_stopping) || is_used_after(input.timeouts.report())
        });
    }
}

/// Marks the machines that may still be running although the list lacks them or they are silent. `unlisted` is set if
/// the sidecar of an absent machine still reports, and `possibly_reported` if a silent machine may be reporting under
/// another ID.
fn mark_possibly_running(input: &Input<'_>, state: &mut GroupState, observed: &Observed) {
    let snapshot = Snapshot::new(state, observed, input.timeouts, input.now);
    let shared = snapshot.machines.iter().filter(|one| one.reporting).filter_map(|one| one.sidecar?.shared_since());
    let newest = snapshot.unmatched_sidecars().map(|(_, since, _)| since).chain(shared).max();
    let is_any_used = snapshot.unmatched_sidecars().any(|(.., in_use)| in_use);

    let marks = |machine: &Machine<'_>| {
        let has_reported = machine.sidecar.map(|one| one.last_seen) >= observed.list().map(|list| list.requested);
        let is_dropped = machine.follows_list(input.provider) && has_reported && snapshot.is_absent(machine);
        let may_report = if machine.record.reported {
            // A sidecar can choose a new ID when it restarts, so one that appeared after this machine's last report may
            // be the same sidecar.
            let is_successor = |since| machine.sidecar.is_some_and(|sidecar| sidecar.last_seen <= since);
            newest.is_some_and(|since| is_successor(since) || machine.record.possibly_reported.is_some())
        } else {
            // If the machine image has a fixed sidecar ID, a new machine reports under the ID of an existing one.
            let names_it = |other: &Machine<'_>| {
                other.reporting && other.sidecar.is_some_and(|one| one.has_sender_named(&machine.record.name))
            };
            is_any_used
                || snapshot.machines.iter().any(names_it)
                || newest.is_some_and(|since| machine.record.may_have_started_by(since))
        };
        (is_dropped, may_report && !machine.reporting && machine.record.origin != Origin::Reported)
    };

    let marks: Vec<_> = snapshot.machines.iter().map(marks).collect();
    for (record, (is_dropped, may_report)) in state.machines.values_mut().zip(marks) {
        if is_dropped {
            record.unlisted.get_or_insert(Unlisted::Dropped);
        }
        let is_refresh_due = record.possibly_reported.is_none_or(|at| elapsed(at, input.now) >= input.timeouts.silence);
        if may_report && is_refresh_due {
            record.possibly_reported = Some(input.now);
        }
    }
}

fn apply_calls(state: &mut GroupState, observed: &Observed, events: &mut Vec<Event>) {
    for (name, call) in &observed.launches {
        match call {
            Call::Finished(CallOutcome::Refused, _) => drop(state.launches.remove(name)),
            // If another launch has already returned this ID, the script probably prints the same text every time.
            // Merging its machines into one record would cause launches without end, so the launch stays pending.
            Call::Finished(CallOutcome::Done(id), at)
                if state.machines.get(id).is_none_or(|known| known.origin != Origin::Launched) =>
            {
                events.extend(complete_launch(state, name, id, Origin::Launched, *at));
            }
            _ => {}
        }
    }

    for (id, call) in &observed.deletions {
        if let (Call::Finished(CallOutcome::Done(_), at), Some(record)) = (call, state.machines.get_mut(id)) {
            record.deleted = Some(*at);
        }
    }
}

/// Converts a pending launch into the record of machine `id`. The machine's timeouts count from `at`, not from the
/// start of the launch, because a slow or repeated call may have created the machine only just before `at`.
fn complete_launch(state: &mut GroupState, name: &str, id: &str, origin: Origin, at: Timestamp) -> Option<Event> {
    let launch = state.launches.remove(name)?;
    let record = state.machines.entry(id.to_owned()).or_insert_with(|| Record::new(name, origin, at));

    record.name = name.to_owned();
    record.origin = origin;
    record.created = at;
    record.requested = Some(launch.started);
    record.protected_until = launch.protected_until;
    record.configuration = launch.configuration;
    record.replace = launch.replace;
    record.unlisted = (origin == Origin::Launched).then_some(Unlisted::Never);

    Some(Event::Launched { id: id.to_owned() })
}

fn apply_list(state: &mut GroupState, list: &List, now: Timestamp, events: &mut Vec<Event>) {
    for (id, listed) in &list.machines {
        events.extend(complete_launch(state, &listed.name, id, Origin::Launched, now));
        if !state.machines.contains_key(id) {
            // A launch script may have printed something other than the machine's ID, so its record has the wrong key.
            // Find that record by the machine's random name, and move it to the listed ID.
            let is_same = |(other, record): &(&String, &Record)| {
                record.unlisted == Some(Unlisted::Never)
                    && record.name == listed.name
                    && !list.machines.contains_key(*other)
            };
            let printed = state.machines.iter().find(is_same).map(|(other, _)| other.clone());
            if let Some(record) = printed.and_then(|other| state.machines.remove(&other)) {
                state.machines.insert(id.clone(), record);
            }
        }

        match state.machines.get_mut(id) {
            Some(record) if record.origin == Origin::Reported => {
                record.name = listed.name.clone();
                record.origin = Origin::Listed;
            }
            Some(record) => record.unlisted = None,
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
        // Without a list, a new sidecar is attributed to a pending launch. If that guess is wrong, the launched machine
        // is adopted when its own sidecar reports, and the number of machines is correct again.
        let earlier = state.launches.iter().find(|(_, launch)| launch.started <= sidecar.first_seen);
        if let Some(launch) = named_launch.or(earlier.map(|(name, _)| name)).cloned() {
            return complete_launch(state, &launch, id, Origin::Reported, input.now);
        }

        // Otherwise the sidecar may belong to a starting machine, whose record then takes the sidecar's ID. This is not
        // done if the provider can delete machines, because a delete script needs the ID from the launch script.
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
