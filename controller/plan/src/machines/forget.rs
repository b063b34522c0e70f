//! Removes the records of machines that no longer exist.

use std::time::Duration;

use super::{
    input::Input,
    inventory::Event,
    observed::{Call, Observed},
    state::{GroupState, MAX_FAILED_STARTS, Origin, Reason, Record, Unlisted},
    status::{Machine, Phase, Snapshot},
};
use crate::elapsed;

/// Time for which the record of a silent machine is kept if no list can show whether the machine exists, and either
/// most sidecars are silent (an outage) or deleting the machine fails. After that the machine is assumed to be gone,
/// because otherwise a group whose only machine has failed would never recover.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(3600);
/// Maximum length of [`GroupState::recently_lost`].
const MAX_RECENTLY_LOST: usize = 100;

/// Removes the records of machines that no longer exist, and the pending launches that have expired.
pub(super) fn forget(input: &Input<'_>, state: &mut GroupState, observed: &mut Observed) -> Vec<Event> {
    let snapshot = Snapshot::new(state, observed, input.timeouts, input.now);
    let mut events: Vec<_> =
        snapshot.machines.iter().filter_map(|machine| removal(input, &snapshot, machine)).collect();
    events.extend(free_slot_for_probe(input, &snapshot));
    let has_list = input.provider.list && !snapshot.has_wrong_list();

    let mut expired_launches = Vec::new();
    for (name, launch) in &state.launches {
        let last_call = match observed.launches.get(name) {
            Some(Call::Running { .. }) => continue,
            Some(Call::Finished(_, at)) => observed.since.max(*at),
            // An earlier process made this call. A launch script, for example, may have kept running after that process
            // was killed, so the timeout starts no earlier than this process did.
            None => launch.started.max(observed.since),
        };
        let expired = if input.provider.list {
            observed.lists_lack(last_call, input.timeouts.launch, |list| {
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
        if !input.provider.list || matches!(event, Event::Lost { .. }) {
            state.recently_lost.insert(0, id.clone());
            state.recently_lost.truncate(MAX_RECENTLY_LOST);
        }
        if let Some(record) = state.machines.remove(id).filter(|one| one.is_starting() && one.shutdown.is_none()) {
            state.count_failed_start(record.created, input.image, input.now);
        }
    }

    for (name, started) in expired_launches {
        state.launches.remove(&name);
        // Without a list, the launch may have created a machine that never reported. The first few such launches are
        // forgotten, so that they do not block the group. Further ones are recorded as machines and count towards the
        // maximum, so that a broken script cannot leak machines without end.
        if has_list {
            let is_empty = observed.list().is_some_and(|list| list.machines.is_empty());
            events.push(if is_empty { Event::Lost { id: name } } else { Event::LaunchExpired { name } });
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

/// Returns the event for removing a machine's record, or `None` if the record stays.
fn removal(input: &Input<'_>, snapshot: &Snapshot<'_>, machine: &Machine<'_>) -> Option<Event> {
    let Machine { id, record, .. } = *machine;
    let removed = || Event::Removed { id: id.to_owned() };
    let lost = || Event::Lost { id: id.to_owned() };

    if machine.follows_list(input.provider) {
        if record.deleted.is_some() {
            return machine.listed.is_none().then(removed);
        }

        let is_gone = snapshot.has_deleted_itself(machine) || (!machine.reporting && snapshot.is_absent(machine));
        if !is_gone || snapshot.has_wrong_list() {
            return None;
        }

        // If no list has ever shown this machine, its absence counts only once the list shows another machine that is
        // at least as new. That proves that the list includes newly launched machines.
        let is_proof = |other: &Machine<'_>| other.listed.is_some() && other.record.created >= record.created;
        return match record.unlisted {
            // An empty list may be for the wrong region or tag, so it proves the removal only of a machine that has
            // received the shutdown command.
            None if snapshot.machines.iter().any(|one| one.listed.is_some()) || machine.received_command() => {
                Some(removed())
            }
            None | Some(Unlisted::Dropped) => Some(lost()),
            Some(Unlisted::Never) => {
                let can_delete = input.provider.delete && !snapshot.observed.deletion_is_failing(id);
                (!can_delete && snapshot.machines.iter().any(is_proof)).then(lost)
            }
        };
    }

    if record.deleted.is_some() {
        return Some(removed());
    }
    if machine.reporting {
        return None;
    }

    if machine.is_deletable(input.provider) {
        // A delete script may keep failing because the machine has already deleted itself, so the record is dropped
        // after a long silence.
        let is_blocked = snapshot.observed.deletion_is_failing(id);
        let has_worked = record.reported || record.confirmed.is_some();
        return (is_blocked && has_worked && machine.silence >= OUTAGE_TIMEOUT).then(lost);
    }
    if machine.is_confirmed() {
        return Some(removed());
    }

    if record.is_starting() {
        // The record of a machine that never reported is kept, and counts towards the maximum, until a newer machine
        // reports. Otherwise a broken image would cause launches without end, and nothing would delete the machines.
        let is_superseded = || snapshot.machines.iter().any(|one| one.reporting && one.record.created > record.created);
        return (record.failed_to_start() && is_superseded()).then(lost);
    }

    if machine.silence < input.timeouts.silence {
        return None;
    }
    let was_ending = machine.reports_shutdown() || (machine.received_command() && !machine.last_showed_use());
    if was_ending {
        return Some(removed());
    }
    snapshot.trusts_silence().then(lost)
}

/// Drops the record of one long-silent machine during an outage, to free a slot for a probe: a launch that tests
/// whether sidecars can report. This happens only if the group is at its maximum and the provider has no list that
/// could show that the machine is gone.
fn free_slot_for_probe(input: &Input<'_>, snapshot: &Snapshot<'_>) -> Option<Event> {
    let is_full = usize::try_from(input.model.options.max).is_ok_and(|max| snapshot.state.size() >= max);
    let is_probing =
        !snapshot.state.launches.is_empty() || snapshot.machines.iter().any(|one| one.phase() == Phase::Starting);
    let is_candidate = |one: &&Machine<'_>| one.phase() == Phase::Silent && one.silence >= OUTAGE_TIMEOUT;
    let machine = snapshot.machines.iter().find(is_candidate)?;

    let needs_slot = !input.provider.list && is_full && !is_probing && snapshot.is_outage();
    needs_slot.then(|| Event::Lost { id: machine.id.to_owned() })
}

/// Returns whether the provider's list of machines should be refreshed soon, because it is expected to change or to
/// confirm that a machine is gone.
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
