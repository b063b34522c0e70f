//! Finds the machines that are unusable, and the machines whose shutdown is complete.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    input::Input,
    observed::{Call, CallOutcome, Observed, Power},
    state::Reason,
    status::{Machine, Snapshot},
};
use crate::{
    elapsed,
    report::{Busy, Report},
};

/// Time for which a bridge must have reported its shutdown before it counts as empty. Participants whom Jicofo has
/// already assigned to it arrive within this time.
const EMPTY_DELAY: Duration = Duration::from_secs(15);
/// Delay before a failed delete call is repeated.
const DELETE_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Time after which a deleted machine that is still listed as running is deleted again.
const DELETE_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum number of concurrent delete calls per group.
const MAX_CONCURRENT_DELETIONS: usize = 10;

/// Returns the machines that must be shut down regardless of the desired count.
pub(super) fn unusable(input: &Input<'_>, snapshot: &Snapshot<'_>) -> Vec<(String, Reason)> {
    let reason = |machine: &Machine<'_>| {
        let record = machine.record;
        let had_time_to_start = record.reported || machine.age >= input.timeouts.startup;
        let is_silent = !record.is_starting() && machine.silence >= input.timeouts.silence;
        let is_start_overdue = record.is_starting() && !record.failed_to_start() && had_time_to_start;
        let has_reported_stopping =
            machine.sidecar.is_some_and(|one| one.has_lasted(one.stopping_since, input.timeouts.report()));

        if is_start_overdue && snapshot.trusts_silence() {
            Some(Reason::NeverReported)
        } else if record.shutdown.is_some() {
            None
        } else if machine.has_ended() || has_reported_stopping {
            Some(Reason::External)
        } else if machine.report().is_some_and(|report| report.busy == Some(Busy::Expired)) {
            Some(Reason::Expired)
        } else if is_silent && machine.is_off() {
            Some(Reason::PoweredOff)
        } else {
            (is_silent && had_time_to_start && snapshot.trusts_silence()).then_some(Reason::Silent)
        }
    };
    snapshot.machines.iter().filter_map(|machine| Some((machine.id.to_owned(), reason(machine)?))).collect()
}

/// Progress of the machines that are shutting down.
#[derive(Default)]
pub(super) struct Finished {
    /// IDs of the machines to delete.
    pub(super) delete: Vec<String>,
    /// IDs of the deletable machines whose sidecar or an operator has confirmed that the shutdown is complete.
    pub(super) confirmed: Vec<String>,
    /// IDs of the machines that should be gone, but cannot be deleted.
    pub(super) undeletable: Vec<String>,
    /// IDs of the undeletable machines that are kept because they may be in service.
    pub(super) unreachable: Vec<String>,
    /// IDs of the machines that may still be in use, and whose deletion has not been attempted before.
    pub(super) in_use: Vec<String>,
}

/// Determines which of the machines that are shutting down are deleted now, and which cannot be deleted.
pub(super) fn finished(input: &Input<'_>, snapshot: &Snapshot<'_>) -> Finished {
    let mut finished = Finished::default();
    let is_recorder = input.model.kind.is_recorder();
    let has_unattributed = input
        .unattributed_message
        .is_some_and(|at| input.now.duration_since(at).unsigned_abs() < input.timeouts.silence);
    // A busy recorder whose sidecar matches no known machine may be running on any machine of the group. While there is
    // such a recorder, a machine is deleted before its deadline only if it is powered off.
    let has_stray_recording =
        is_recorder && input.provider.list && snapshot.unmatched_sidecars().any(|(.., in_use)| in_use);

    // If none of the reporting bridges has joined a shard, the silent bridges may be the only ones that carry calls.
    // Unreachable machines are then not deleted.
    let most_joined = snapshot.machines.iter().filter_map(Machine::membership).map(|shards| shards.joined).max();
    let needs_silent = most_joined == Some(0);

    for machine in snapshot.machines.iter().filter(|machine| !machine.has_power(Power::Terminating)) {
        let Some(deadline) = snapshot.deadline(machine, is_recorder) else { continue };
        let id = machine.id.to_owned();
        let is_overdue = input.now >= deadline;
        if machine.is_unreachable() {
            finished.undeletable.push(id.clone());
            finished.unreachable.push(id.clone());
        }

        // Being empty is enough only for a bridge or gateway. An idle recorder may still be uploading its recording
        // until it confirms its shutdown.
        let is_due = if has_stray_recording && !is_overdue && !machine.is_off() {
            false
        } else if machine.has_ended() || (!is_recorder && is_empty(machine)) {
            true
        } else if machine.reporting {
            is_overdue && !(is_recorder && machine.in_use)
        } else if has_unattributed || (machine.record.possibly_reported.is_some() && !is_overdue) {
            finished.undeletable.push(id);
            continue;
        } else {
            // A machine that never reported is deleted before its deadline only if this process was listening during
            // its startup. An older record, such as one from a backup, does not prove that the machine never reported.
            let launched = machine.record.requested.unwrap_or(machine.record.created);
            let is_current = elapsed(launched, snapshot.observed.since) < input.timeouts.startup;
            snapshot.trusts_silence() && (is_overdue || (machine.record.failed_to_start() && is_current))
        };
        if !is_due || (needs_silent && machine.is_unreachable()) {
            continue;
        }

        let may_exist =
            machine.listed.is_some() || machine.record.unlisted.is_some() || !machine.follows_list(input.provider);
        if machine.is_deletable(input.provider) {
            finished.undeletable.extend(snapshot.observed.deletion_is_failing(&id).then(|| id.clone()));

            let may_be_used = !machine.has_ended() && (machine.last_showed_use() || machine.is_unreachable());
            if may_be_used && !snapshot.observed.deletions.contains_key(&id) {
                finished.in_use.push(id.clone());
            }

            finished.confirmed.extend(machine.has_confirmed_end().then(|| id.clone()));
            finished.delete.extend(is_call_due(machine, snapshot.observed, input.now).then_some(id));
        } else if may_exist {
            finished.undeletable.push(id);
        }
    }
    finished.undeletable.dedup();

    let free = MAX_CONCURRENT_DELETIONS.saturating_sub(Observed::running(&snapshot.observed.deletions));
    finished.delete.truncate(if snapshot.has_current_list(input.provider) { free } else { 0 });
    finished
}

/// Returns whether a bridge or gateway has begun to shut down and has no participants. The last readable statistics
/// decide: if they showed no participants and the sidecar can no longer read any, the instance has exited.
fn is_empty(machine: &Machine<'_>) -> bool {
    let (Some(sidecar), Some(shutdown)) = (machine.sidecar, machine.record.shutdown) else { return false };
    let last = sidecar.last_statistics.as_ref().filter(|last| last.at > Some(shutdown.requested));
    last.is_some_and(Report::is_idle) && !machine.in_use && sidecar.has_lasted(sidecar.stopping_since, EMPTY_DELAY)
}

fn is_call_due(machine: &Machine<'_>, observed: &Observed, now: Timestamp) -> bool {
    match (observed.deletions.get(machine.id), machine.record.deleted) {
        (Some(Call::Running { .. }), _) => false,
        (Some(Call::Finished(CallOutcome::Refused | CallOutcome::Uncertain, at)), _) => {
            elapsed(*at, now) >= DELETE_RETRY_DELAY
        }
        (_, deleted) => deleted.is_none_or(|at| elapsed(at, now) >= DELETE_TIMEOUT),
    }
}
