//! Runs the scaling decision on the machines that stay in service, and selects those to shut down.
//!
//! Unlike in a pod, nothing restarts a failed instance on a machine. A scale-down therefore selects failing machines
//! before working ones.

use std::cmp::Reverse;

use super::{
    input::Input,
    observed::Observed,
    replace,
    sidecar::{Sidecar, users},
    state::{GroupState, Reason},
    status::{Machine, Phase, Snapshot},
};
use crate::{
    report::Busy,
    scaling::{Basis, Decision, GroupModel, Sample, ScaleCause, ScalingInput, ScalingState, Step, decide, retention},
};

/// Result of scaling one group.
pub(super) struct GroupScaling {
    pub(super) decision: Decision,
    /// Number of machines and launches that count towards the desired number.
    pub(super) count: i32,
    /// The desired number, plus one during a replacement.
    pub(super) target: i32,
    pub(super) working: i32,
    pub(super) idle: i32,
    pub(super) busy: i32,
    pub(super) stress: Option<f64>,
    pub(super) outdated_max: Option<i32>,
    pub(super) retire: Vec<(String, Reason)>,
}

/// Stores the latest load of the machines that stay in service, and discards the samples of all other machines.
pub(super) fn record_samples(input: &Input<'_>, state: &GroupState, observed: &mut Observed) {
    let mut samples = std::mem::take(&mut observed.samples);
    let snapshot = Snapshot::new(state, observed, input.timeouts, input.now);

    for machine in snapshot.machines.iter().filter(|machine| !machine.is_leaving()) {
        let Some(report) = machine.report().filter(|_| machine.sidecar.is_some_and(Sidecar::serves_shards)) else {
            continue;
        };
        let value = match input.model.basis {
            Basis::Stress => report.stress,
            Basis::Availability => {
                report.busy.map(|busy| f64::from(busy == Busy::Idle && report.healthy != Some(false)))
            }
        };
        if let (Some(at), Some(value)) = (report.at, value) {
            samples.push(Sample { instance: machine.id.to_owned(), at, value });
        }
    }

    samples.retain(|id| snapshot.machine(id).is_some_and(|machine| !machine.is_leaving()));
    samples.prune(retention(input.model), input.now);
    observed.samples = samples;
}

/// Decides the desired count, and the machines to remove. The machines in `unusable` do not count.
pub(super) fn scale(input: &Input<'_>, snapshot: &Snapshot<'_>, unusable: &[(String, Reason)]) -> GroupScaling {
    let stays = |machine: &&Machine<'_>| {
        let is_stopped = machine.is_off() && !machine.record.is_starting();
        !machine.is_leaving() && !is_stopped && unusable.iter().all(|(id, _)| id != machine.id)
    };
    let (failed, staying): (Vec<&Machine<'_>>, Vec<_>) =
        snapshot.machines.iter().filter(stays).partition(|one| one.has_failed());

    let reports = || staying.iter().filter(|machine| machine.works()).filter_map(|machine| machine.report());
    let [idle, busy] =
        [Busy::Idle, Busy::Busy].map(|state| to_i32(reports().filter(|one| one.busy == Some(state)).count()));
    let count = to_i32(staying.len() + snapshot.state.launches.len());

    let mut state = snapshot.state.scaling.clone();
    let keeps_existing = snapshot.state.keep_existing && !snapshot.observed.decided;
    if keeps_existing {
        let exists = |one: &&&Machine<'_>| one.reporting || (one.listed.is_some() && !one.record.is_starting());
        state = keep_existing(input, state, to_i32(staying.iter().filter(exists).count()));
    }

    // Load-based scaling pauses while the count differs from the desired count. The extra machine that a replacement
    // adds is therefore left out of the count on which the decision is based.
    let to_replace = staying.iter().filter(|machine| replace::is_due(input, machine)).count();
    let regular = count - i32::from(to_replace > 0 && Some(count) > state.desired);
    let model = input.model;
    let samples = &snapshot.observed.samples.list();
    let scaling =
        ScalingInput { model, step: Step::Fixed, state: &state, count: regular, busy, samples, now: input.now };
    let mut decision = decide(&scaling);

    let scales_down = decision.change.as_ref().is_some_and(|change| change.by == ScaleCause::Down);
    if scales_down && (regular < count || replace::hides_load(snapshot)) {
        decision = decide(&ScalingInput { samples: &[], ..scaling });
        "not scaling down during a replacement".clone_into(&mut decision.why);
    }

    let max = decision.options.max;
    let is_replacing = to_replace > 0 && decision.desired > 0;
    let target = decision.desired + i32::from(is_replacing && replace::may_continue(snapshot, &decision.options));
    if is_replacing {
        decision.why = format!("{}; {} to replace", decision.why, crate::count(to_replace as u64, "machine"));
    }

    let is_max_outdated = count > max && (keeps_existing || snapshot.state.outdated_max == Some(max));
    let outdated_max = is_max_outdated.then_some(max);
    if outdated_max.is_some() {
        decision.why = format!("found more machines than maxDesired ({max}); those in use stay until it is changed");
    }

    let surplus = surplus(input, snapshot, &staying, decision.desired, outdated_max.is_some())
        .into_iter()
        .map(|one| (one.id.to_owned(), Reason::ScaleDown));
    let working = to_i32(staying.iter().filter(|machine| machine.works()).count());
    let replaced =
        replaced(snapshot, failed, working, &decision).into_iter().map(|one| (one.id.to_owned(), Reason::Unhealthy));
    let retire = surplus.chain(replaced).collect();

    let (sum, number) =
        reports().filter_map(|one| one.stress).fold((0.0, 0.0), |(sum, number), stress| (sum + stress, number + 1.0));
    GroupScaling {
        decision,
        count,
        target,
        working,
        idle,
        busy,
        stress: (number > 0.0).then(|| sum / number),
        outdated_max,
        retire,
    }
}

/// Returns `state` with the desired count raised to the number of `existing` machines. The start of the current
/// scheduled period is applied first, because it would otherwise overwrite the raised count in the next step.
fn keep_existing(input: &Input<'_>, state: ScalingState, existing: i32) -> ScalingState {
    let model = GroupModel { count_override: None, ..input.model.clone() };
    let scheduled = decide(&ScalingInput {
        model: &model,
        step: Step::Fixed,
        state: &state,
        count: existing,
        busy: 0,
        samples: &[],
        now: input.now,
    });
    if existing < scheduled.desired {
        return state;
    }

    ScalingState { desired: Some(existing), ramp: None, grace_until: state.grace_until, ..scheduled.state }
}

fn to_i32(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

/// Returns the machines that exceed the desired count. A working machine is surplus only if enough others work.
fn surplus<'a>(
    input: &Input<'_>,
    snapshot: &Snapshot<'_>,
    staying: &[&'a Machine<'a>],
    desired: i32,
    keeps_used: bool,
) -> Vec<&'a Machine<'a>> {
    let desired = usize::try_from(desired).unwrap_or(0);
    let is_removable = |machine: &&Machine<'_>| {
        let is_needed = (keeps_used || input.model.kind.is_recorder()) && (machine.in_use || machine.last_showed_use());
        let is_probe = machine.record.is_starting() && desired > 0 && snapshot.is_outage();
        !machine.record.is_protected(input.now) && !is_needed && !is_probe
    };

    // A machine that is silent, or whose latest report is the first to show a failure, is in an uncertain state. It
    // neither counts towards the desired number nor is selected for removal.
    let is_known = |machine: &&Machine<'_>| {
        let has_failed_once = machine.sidecar.is_some_and(|one| one.failing_since == Some(one.last_seen));
        machine.phase() != Phase::Silent && !has_failed_once
    };

    let mut present: Vec<_> = staying.iter().copied().filter(is_known).collect();
    let additional = if desired > 0 { replace::additional(input, &present, is_removable) } else { None };
    present.retain(|machine| Some(machine.id) != additional);

    present.sort_by_key(|machine| {
        // An up-to-date bridge that has failed to join a shard is removed before the outdated bridges, because one of
        // those may be serving that shard.
        let is_outdated = machine.record.is_outdated(input.image);
        let is_suspect = !is_outdated && machine.lacks_shards(input.allows_unused_shards);
        let is_unhealthy = machine.sidecar.is_some_and(|sidecar| sidecar.failing_since.is_some());
        let by_state = Reverse([is_unhealthy, is_suspect, machine.record.replace, is_outdated]);

        let report = machine.report();
        let stress = report.and_then(|report| report.stress).map(f64::to_bits);
        let usage = report.and_then(|report| report.allocated_cpu.or(users(report)));
        (!machine.reporting, by_state, usage, stress, Reverse(machine.record.created))
    });

    let (working, others): (Vec<&Machine<'_>>, Vec<_>) = present.into_iter().partition(|machine| machine.works());
    let spare_others = (working.len().min(desired) + others.len()).saturating_sub(desired);
    let spare_working = working.len().saturating_sub(desired);
    let others = others.into_iter().filter(is_removable).take(spare_others);

    // A sidecar that matches no machine in the provider's list may in fact run on a listed machine, which is then
    // counted twice. So a listed machine is surplus only if the working listed machines alone exceed the desired count.
    let mut spare_listed = desired..working.iter().filter(|one| one.follows_list(input.provider)).count();
    let is_spare = |machine: &&Machine<'_>| !machine.follows_list(input.provider) || spare_listed.next().is_some();
    others.chain(working.into_iter().filter(is_removable).filter(is_spare).take(spare_working)).collect()
}

/// Returns the failed machines to shut down. A failed machine is kept until its replacement works, or until the group's
/// maximum leaves no room to launch one. It may still be serving calls, because a mistake in the sidecars' settings
/// makes all working instances appear to have failed.
fn replaced<'a>(
    snapshot: &Snapshot<'_>,
    mut failed: Vec<&'a Machine<'a>>,
    working: i32,
    decision: &Decision,
) -> Vec<&'a Machine<'a>> {
    let occupies_slot = |one: &&Machine<'_>| one.record.shutdown.is_some_and(|one| one.reason != Reason::Unhealthy);
    let free_slots = decision.options.max - to_i32(snapshot.machines.iter().filter(occupies_slot).count());
    let kept = usize::try_from(decision.desired.min(free_slots - 1) - working).unwrap_or(0);

    failed.sort_by_key(|machine| (!machine.last_showed_use(), machine.record.created));
    failed.split_off(kept.min(failed.len()))
}
