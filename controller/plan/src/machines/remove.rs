//! Finds the machines that are unusable, and the machines whose shutdown is complete.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    input::Input,
    observed::{Call, Observed, Outcome, Power},
    scale::bridge_rules,
    state::{Reason, Shutdown},
    status::{Machine, Snapshot, users},
};
use crate::{
    bridges,
    bridges::{Action, Bridge, BridgeDrainState, PodPhase},
    elapsed,
    report::{Busy, Report},
};

/// Time after the shutdown request at which a machine that was empty is deleted without a further report.
const STOP_TIMEOUT: Duration = Duration::from_secs(300);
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
        let had_time_to_start = record.reported || elapsed(record.created, input.now) >= input.timeouts.startup;
        let is_silent = !record.is_starting() && machine.silence >= input.timeouts.silence;
        if record.is_starting() && !record.failed_to_start() && had_time_to_start && snapshot.trusts_silence() {
            Some(Reason::NeverReported)
        } else if record.shutdown.is_some() {
            None
        } else if machine.is_leaving() {
            Some(Reason::External)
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
    /// New values of [`Shutdown::empty_since`] by machine ID.
    pub(super) quiet: Vec<(String, Option<Timestamp>)>,
    /// IDs of the machines that should be gone, but cannot be deleted.
    pub(super) undeletable: Vec<String>,
}

/// Advances the machines that are shutting down.
pub(super) fn finished(input: &Input<'_>, snapshot: &Snapshot<'_>) -> Finished {
    let leaving: Vec<_> = snapshot
        .machines
        .iter()
        .filter_map(|machine| Some(bridge(machine, machine.record.shutdown?, snapshot.observed)))
        .collect();
    let mut finished = Finished::default();
    if leaving.is_empty() {
        return finished;
    }
    let rules = bridges::Rules {
        drain_deadline: input.timeouts.drain,
        stop_deadline: STOP_TIMEOUT.min(input.timeouts.drain),
        ..bridge_rules(0, false)
    };
    for action in bridges::plan(&rules, &leaving, input.now).actions {
        match action {
            Action::Remember { name, memory, .. } => finished.quiet.push((name, memory.quiet_since)),
            Action::Delete { name, .. } => {
                let Some(machine) = snapshot.machine(&name) else { continue };
                if machine.has_power(Power::Terminating) || may_be_in_use(input, snapshot, machine) {
                    continue;
                }
                let is_ambiguous = may_have_another_id(snapshot, machine) || has_several_sidecars(input, machine);
                if !machine.is_deletable(input.provider) || is_ambiguous {
                    // A machine that the list no longer shows has deleted itself.
                    let exists = machine.listed.is_some() || !machine.follows_list(input.provider);
                    finished.undeletable.extend(exists.then_some(name));
                    continue;
                }
                finished.undeletable.extend(snapshot.observed.deletion_is_failing(&name).then(|| name.clone()));
                finished.delete.extend(is_call_due(machine, snapshot.observed, input.now).then_some(name));
            }
            _ => {}
        }
    }
    let free = MAX_CONCURRENT_DELETIONS.saturating_sub(Observed::running(&snapshot.observed.deletions));
    finished.delete.truncate(if snapshot.has_current_list(input.provider) { free } else { 0 });
    finished
}

/// Describes a machine as a bridge that is shutting down. The rules for ending a shutdown are the same for all kinds.
fn bridge(machine: &Machine<'_>, shutdown: Shutdown, observed: &Observed) -> Bridge {
    let is_acknowledged = machine.sidecar.is_some_and(|sidecar| sidecar.shutting_down);
    // If an instance was empty when it received the command, and its statistics fail since then, it has exited.
    let exited = machine.sidecar.filter(|_| is_acknowledged && machine.reporting).and_then(|sidecar| {
        let last = sidecar.last_statistics.as_ref().filter(|last| last.at > Some(shutdown.requested))?;
        (users(last) == Some(0)).then_some((Some(sidecar.last_seen), Some(0)))
    });
    let usage = machine.report().map(|report| (report.at, users(report))).or(exited);
    let report = usage.map(|(at, endpoints)| Report {
        at,
        endpoints,
        graceful_shutdown: Some(is_acknowledged),
        ..Report::default()
    });
    // A sidecar cannot have received the command during an outage, or while this process was not running.
    let drain_since = shutdown.acknowledged.unwrap_or(shutdown.requested.max(observed.healthy_since));
    let has_ended = machine.has_ended() || machine.record.failed_to_start();
    Bridge {
        name: machine.id.to_owned(),
        created: machine.record.created,
        pod: if has_ended { PodPhase::Succeeded } else { PodPhase::Ready },
        served: true,
        current: true,
        memory: BridgeDrainState {
            drain_since: Some(drain_since),
            reason: Some(String::new()),
            quiet_since: shutdown.empty_since,
            shutdown_since: Some(shutdown.requested),
            protected_until: None,
        },
        report,
        ..Bridge::default()
    }
}

/// Returns whether a machine must be kept beyond its deadline: it is recording, or its silence may be due to an outage.
fn may_be_in_use(input: &Input<'_>, snapshot: &Snapshot<'_>, machine: &Machine<'_>) -> bool {
    // A recorder whose status has become unknown gets the whole deadline to finish its recording.
    let last = machine.sidecar.and_then(|sidecar| sidecar.last_statistics.as_ref());
    let recording_at = last.filter(|report| report.busy == Some(Busy::Busy)).and_then(|report| report.at);
    let is_recording =
        recording_at.is_some_and(|at| elapsed(at, input.now) < input.timeouts.drain.max(input.timeouts.silence));
    !machine.has_ended() && (is_recording || (!machine.reporting && !snapshot.trusts_silence()))
}

/// Returns whether a machine that never reported may be in use, because its sidecar reports an ID of its own.
fn may_have_another_id(snapshot: &Snapshot<'_>, machine: &Machine<'_>) -> bool {
    let record = machine.record;
    !record.reported
        && !machine.has_ended()
        && snapshot.unmatched_sidecars().any(|since| record.may_have_started_by(since))
}

/// Returns whether sidecars with different IDs report for the machine. A report then describes only one instance.
fn has_several_sidecars(input: &Input<'_>, machine: &Machine<'_>) -> bool {
    let changed = machine.sidecar.and_then(|sidecar| sidecar.instance_id.1);
    changed.is_some_and(|at| elapsed(at, input.now) < input.timeouts.silence)
}

fn is_call_due(machine: &Machine<'_>, observed: &Observed, now: Timestamp) -> bool {
    match (observed.deletions.get(machine.id), machine.record.deleted) {
        (Some(Call::Running { .. }), _) => false,
        (Some(Call::Finished(Outcome::Refused | Outcome::Uncertain, at)), _) => elapsed(*at, now) >= DELETE_RETRY_DELAY,
        (_, deleted) => deleted.is_none_or(|at| elapsed(at, now) >= DELETE_TIMEOUT),
    }
}
