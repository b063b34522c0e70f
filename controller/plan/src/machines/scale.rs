//! Runs the scaling decision, and the planner for bridges or recorders, on the machines that stay in service.
//!
//! Those planners select the machines to remove. Launches have limits of their own, which `launch` applies.
//!
//! The planners name pods. Here the name of a machine is its index, and pending launches follow the machines.

use std::time::Duration;

use controller_api::MoveEndpoints;
use jiff::Timestamp;

use super::{
    input::Input,
    observed::Observed,
    state::{GroupState, Reason},
    status::{Machine, Phase, Snapshot, users},
};
use crate::{
    bridges,
    bridges::{Bridge, BridgeDrainState, PodPhase},
    recorders,
    recorders::{DeleteReason, Recorder},
    report::{Busy, Report},
    scaling::{Basis, Decision, Sample, ScalingInput, decide_with_guard, retention},
};

/// Result of scaling one group.
pub(super) struct Scaled {
    pub(super) decision: Decision,
    /// Number of machines and launches that count towards the desired number.
    pub(super) count: i32,
    pub(super) idle: i32,
    pub(super) busy: i32,
    pub(super) stress: Option<f64>,
    pub(super) retire: Vec<(String, Reason)>,
}

/// Stores the latest load of the machines that stay, and discards the samples of all others.
pub(super) fn record_samples(input: &Input<'_>, state: &GroupState, observed: &mut Observed) {
    let mut samples = std::mem::take(&mut observed.samples);
    let snapshot = Snapshot::new(state, observed, input.timeouts, input.now);
    for machine in snapshot.machines.iter().filter(|machine| !machine.is_leaving()) {
        let Some(report) = machine.report() else { continue };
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
pub(super) fn scale(input: &Input<'_>, snapshot: &Snapshot<'_>, unusable: &[(String, Reason)]) -> Scaled {
    let stays = |machine: &&Machine<'_>| {
        let is_stopped = machine.is_off() && !machine.record.is_starting();
        !machine.is_leaving() && !is_stopped && unusable.iter().all(|(id, _)| id != machine.id)
    };
    let staying: Vec<_> = snapshot.machines.iter().filter(stays).collect();
    match input.model.basis {
        Basis::Stress => scale_bridges(input, snapshot, &staying),
        Basis::Availability => scale_recorders(input, snapshot, &staying),
    }
}

fn decide(input: &Input<'_>, snapshot: &Snapshot<'_>, count: i32, busy: i32) -> Decision {
    let mut memory = snapshot.state.scaling.clone();
    if snapshot.state.keep_existing && !snapshot.observed.decided {
        memory.desired = memory.desired.max(Some(count));
    }
    let samples = snapshot.observed.samples.list();
    decide_with_guard(&ScalingInput {
        model: input.model,
        memory: &memory,
        count,
        busy,
        samples: &samples,
        now: input.now,
    })
}

/// Returns the ID for a name that a planner selected. A pending launch has none; if it becomes a surplus machine, that
/// machine is selected later.
fn machine_id(staying: &[&Machine<'_>], name: &str) -> Option<String> {
    Some(staying.get(name.parse::<usize>().ok()?)?.id.to_owned())
}

/// Returns the number of machines that a scale-down must leave. Silent machines count as present, so that an outage
/// launches nothing, but working machines must not be shut down in their favour.
fn floor(decision: &Decision, staying: &[&Machine<'_>]) -> i32 {
    let silent = staying.iter().filter(|machine| machine.phase() == Phase::Silent).count();
    decision.desired.saturating_add(i32::try_from(silent).unwrap_or(i32::MAX))
}

/// Returns rules under which the planner for bridges changes the number of machines only.
pub(super) fn bridge_rules(desired: i32, launch: bool) -> bridges::Rules {
    bridges::Rules {
        prefix: String::new(),
        desired,
        max: desired,
        launch,
        drain_deadline: Duration::MAX,
        stop_deadline: Duration::MAX,
        move_endpoints: MoveEndpoints::Never,
        ports: None,
        awaits: None,
        protect_until: None,
    }
}

fn scale_bridges(input: &Input<'_>, snapshot: &Snapshot<'_>, staying: &[&Machine<'_>]) -> Scaled {
    let new = |index: usize, created| Bridge { name: index.to_string(), created, current: true, ..Bridge::default() };
    let machines = staying.iter().enumerate().map(|(index, machine)| Bridge {
        pod: if machine.record.is_starting() { PodPhase::Pending } else { PodPhase::Ready },
        served: !machine.record.is_starting(),
        memory: BridgeDrainState { protected_until: machine.record.protected_until, ..BridgeDrainState::default() },
        report: machine.report().map(|report| Report { endpoints: users(report), ..report.clone() }),
        ..new(index, machine.record.created)
    });
    let launches = (staying.len()..).take(snapshot.state.launches.len()).map(|index| new(index, Timestamp::MAX));
    let mut all: Vec<_> = machines.chain(launches).collect();
    let count = bridges::counts(&all, input.now).counted();
    let decision = decide(input, snapshot, count, 0);
    if decision.desired == 0 {
        // The planner keeps the last bridge while it has participants. Without a drain mode, that bridge would receive
        // new conferences indefinitely.
        for (bridge, machine) in all.iter_mut().zip(staying) {
            bridge.asked = !machine.record.is_protected(input.now);
        }
    }
    let plan = bridges::plan(&bridge_rules(floor(&decision, staying), true), &all, input.now);
    let mut retire = Vec::new();
    for action in &plan.actions {
        // A sidecar has no drain command, so a drain becomes a shutdown.
        if let bridges::Action::Drain { name } | bridges::Action::Delete { name, .. } = action {
            retire.extend(machine_id(staying, name).map(|id| (id, Reason::ScaleDown)));
        }
    }
    let levels = staying.iter().filter_map(|machine| machine.report()?.stress);
    let (sum, number) = levels.fold((0.0, 0.0), |(sum, number), stress| (sum + stress, number + 1.0));
    Scaled { decision, count, idle: 0, busy: 0, stress: (number > 0.0).then(|| sum / number), retire }
}

fn scale_recorders(input: &Input<'_>, snapshot: &Snapshot<'_>, staying: &[&Machine<'_>]) -> Scaled {
    // A recorder that was created just now counts as starting. The startup timeout of machines is applied elsewhere.
    let new = |index: usize| Recorder {
        name: index.to_string(),
        uid: index.to_string(),
        created: input.now,
        pod: PodPhase::Ready,
        current: true,
        ..Recorder::default()
    };
    // No label is set, because the planner would treat a recorder that is idle again after a recording as crashed.
    let machines = staying.iter().enumerate().map(|(index, machine)| {
        let recorder = Recorder { protected_until: machine.record.protected_until, ..new(index) };
        if machine.record.is_starting() {
            return recorder;
        }
        let report = machine.report().filter(|report| report.busy.is_some());
        Recorder {
            created: machine.record.created,
            unready_since: report.and(machine.sidecar).and_then(|sidecar| sidecar.unhealthy_since),
            report: Some(Report::default()),
            answer: report.cloned(),
            ..recorder
        }
    });
    let launches = (staying.len()..).take(snapshot.state.launches.len()).map(new);
    let all: Vec<_> = machines.chain(launches).collect();
    let (states, tally) = recorders::classify_all(&all, input.now);
    let decision = decide(input, snapshot, tally.count(), tally.taken());
    let floor = floor(&decision, staying);
    let rules = recorders::Rules { desired: floor, max: floor, launch: true, protect_until: None };
    let mut retire = Vec::new();
    for action in recorders::plan("", &all, &states, tally, &rules, input.now) {
        if let recorders::Action::Delete { name, why, .. } = action {
            let reason = match why {
                DeleteReason::Expired => Reason::Expired,
                DeleteReason::Stuck => Reason::Unhealthy,
                _ => Reason::ScaleDown,
            };
            retire.extend(machine_id(staying, &name).map(|id| (id, reason)));
        }
    }
    Scaled { decision, count: tally.count(), idle: tally.spare, busy: tally.busy, stress: None, retire }
}
