//! Decides which virtual machines of a group to launch, shut down and delete. Performs no I/O.
//!
//! One call of [`plan`] has four steps:
//!
//! 1. `inventory` and `forget` update the machines' records from the results of launch and delete calls, the cloud
//!    provider's list of machines, and the sidecars' reports.
//! 2. `scale` runs the scaling decision, and selects the surplus and the failed machines.
//! 3. `remove` finds the machines that are unusable, and those whose shutdown is complete.
//! 4. `launch` limits the number of new machines.
//!
//! The caller must store the changed [`GroupState`] before it executes the plan. `simulation` checks these invariants:
//!
//! 1. A launch never takes a group above its maximum. Stopped machines and launches with an unknown result count
//!    towards that maximum.
//! 2. A machine that may have participants is not deleted before its deadline, nor without the deletion being reported.
//! 3. Only machines of this installation are deleted, and only while the provider's list is current.
//! 4. Once the simulated faults have ended, every machine has a record and no surplus machine remains.
//! 5. A scale-down leaves a working instance, and a group without one gets one as soon as its limits allow.

mod forget;
mod input;
mod inventory;
mod launch;
mod membership;
mod observed;
mod remove;
mod replace;
mod scale;
mod sidecar;
#[cfg(test)]
mod simulation;
mod state;
mod status;
#[cfg(test)]
mod tests;

pub use self::{
    input::{Input, Provider, Timeouts},
    inventory::Event,
    launch::Limit,
    membership::Membership,
    observed::{CallOutcome, List, Listed, Observed, Power},
    sidecar::Identity,
    state::{GroupState, Origin, Reason},
    status::{Machine, Phase, Snapshot},
};
use super::{
    count, elapsed, format_duration,
    scaling::{Change, Options},
};

/// Result of planning one group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Number of machines to launch. Record each with [`GroupState::begin_launch`].
    pub launch: usize,
    /// Names of the pending launches whose call must be repeated. Each call reuses the token of its launch, so that it
    /// cannot create a second machine.
    pub repeat: Vec<String>,
    /// IDs of the machines to delete.
    pub delete: Vec<String>,
    /// The IDs in `delete` whose machines may still be in use.
    pub cut: Vec<String>,
    pub events: Vec<Event>,
    /// The change of the desired count, if any.
    pub change: Option<Change>,
    pub summary: Summary,
}

/// State of a group, for reports, metrics and the status page.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Summary {
    /// Effective scaling options, or `None` while the group waits for its first reports or its first list.
    pub options: Option<Options>,
    /// Number of machines and launches that count towards the desired number.
    pub count: i32,
    /// Whether fewer machines work than the group needs.
    pub is_short: bool,
    pub idle: i32,
    pub busy: i32,
    /// Mean stress of the working machines that are not shutting down.
    pub stress: Option<f64>,
    /// Reason for the desired count.
    pub why: String,
    /// Reason why the group cannot reach the desired count.
    pub limit: Option<Limit>,
    /// Whether fewer than half of the sidecars report.
    pub outage: bool,
    /// IDs of the machines that should be gone, but that this process must not or cannot delete.
    pub undeletable: Vec<String>,
    /// The IDs in `undeletable` whose machines may be in use, but cannot receive the shutdown command.
    pub unreachable: Vec<String>,
    /// IDs of the bridges that have not joined all of their shards for at least half of the silence timeout.
    pub not_joined: Vec<String>,
    /// IDs of the machines that may exist, although the provider's list does not show them.
    pub unlisted: Vec<String>,
    /// IDs under which sidecars have reported for some time, although the provider's list has no such machine.
    pub unmatched: Vec<String>,
    /// IDs of the machines whose sidecars have reported for the whole silence timeout that the instance does not work.
    pub failed: Vec<String>,
    /// Whether the provider's list should be refreshed soon, because a change is expected.
    pub wants_list: bool,
}

impl Observed {
    /// Records that the state which resulted from a plan has been stored.
    pub fn plan_stored(&mut self, summary: &Summary) {
        self.decided |= summary.options.is_some() && !summary.outage;
    }
}

/// Plans one step for a group, and updates `state` and `observed`.
///
/// Pass a copy of the group's state, and replace the original only once the copy has been stored. If storing fails, the
/// plan must be discarded. The changes to `observed` are valid in either case.
pub fn plan(input: &Input<'_>, state: &mut GroupState, observed: &mut Observed) -> Plan {
    let paused = observed.detect_pause(input.timeouts, input.now);
    state.clamp_times(input.model.grace, input.now);
    observed.prune(state, input.timeouts, input.now);
    observed.assess_sidecars(state, input.timeouts, input.now);

    let wait = input.timeouts.initial_wait.saturating_sub(elapsed(observed.waiting_since, input.now));
    let mut plan = Plan { events: inventory::add(input, state, observed), ..Plan::default() };
    plan.events.extend(paused.then_some(Event::Paused));

    let snapshot = Snapshot::new(state, observed, input.timeouts, input.now);
    plan.summary.outage = snapshot.is_outage();
    if snapshot.unmatched_sidecars().any(|(.., in_use)| in_use) {
        observed.unmatched_seen = Some(input.now);
    }
    if plan.summary.outage {
        observed.healthy_since = input.now;
    }

    let has_inventory = wait.is_zero() && (!input.provider.list || observed.list().is_some());
    if has_inventory {
        plan.events.extend(forget::forget(input, state, observed));
    }
    plan.summary.wants_list = forget::wants_list(input, state, observed);
    scale::record_samples(input, state, observed);

    if !has_inventory {
        plan.summary.outage &= wait.is_zero();
        plan.summary.count = i32::try_from(state.size()).unwrap_or(i32::MAX);
        plan.summary.why = if wait.is_zero() {
            "waiting for the cloud's list of machines".to_owned()
        } else {
            format!("waiting {} for the sidecars of existing machines", format_duration(input.timeouts.initial_wait))
        };
        return plan;
    }

    let snapshot = Snapshot::new(state, observed, input.timeouts, input.now);
    let mut retire = remove::unusable(input, &snapshot);
    let scaled = scale::scale(input, &snapshot, &retire);
    let finished = remove::finished(input, &snapshot);

    let missing = usize::try_from(scaled.target - scaled.count).unwrap_or(0);
    let needs_probe = plan.summary.outage && scaled.decision.desired > 0 && launch::needs_probe(input, &snapshot);
    let missing = missing.max(needs_probe.into());
    let (launch, limit) = launch::allowed(input, &snapshot, missing, scaled.decision.options.max);

    let is_full = scaled.target > scaled.decision.options.max && scaled.count >= scaled.decision.desired;
    let limit = if is_full { Some(Limit::NoRoomToReplace) } else { limit };
    let repeat = launch::repeats(input, &snapshot);
    retire.extend(scaled.retire);

    let id = |machine: &Machine<'_>| machine.id.to_owned();
    let unmatched = snapshot
        .unmatched_sidecars()
        .filter(|(_, since, _)| input.provider.list && elapsed(*since, input.now) >= input.timeouts.launch);
    let is_not_joined =
        |one: &&Machine<'_>| one.has_long_lacked_shards(input.allows_unused_shards) && !one.is_leaving();

    plan.change = scaled.decision.change;
    plan.summary = Summary {
        options: Some(scaled.decision.options),
        count: scaled.count,
        is_short: scaled.working < scaled.target,
        idle: scaled.idle,
        busy: scaled.busy,
        stress: scaled.stress,
        why: scaled.decision.why.replace(" pods ", " machines "),
        limit,
        undeletable: finished.undeletable,
        unreachable: finished.unreachable,
        not_joined: snapshot.machines.iter().filter(is_not_joined).map(id).collect(),
        unlisted: snapshot.unlisted(input.provider).map(id).collect(),
        unmatched: unmatched.map(|(id, ..)| id.to_owned()).collect(),
        failed: snapshot.machines.iter().filter(|one| one.has_failed() && !one.is_leaving()).map(id).collect(),
        ..plan.summary
    };

    if !plan.summary.is_short {
        launch::expire_failed_starts(input, state);
    }

    // `keep_existing` stays set during a dry run, so that the first real run still keeps the machines that it finds.
    state.keep_existing &= input.dry_run && state.scaling.applied_override == scaled.decision.state.applied_override;
    state.scaling = scaled.decision.state;
    state.outdated_max = scaled.outdated_max;

    if !input.model.launch {
        plan.summary.limit = (scaled.count != scaled.target).then_some(Limit::Disabled);
        return plan;
    }
    if input.dry_run {
        let actions = [("launch", launch), ("shut down", retire.len()), ("delete", finished.delete.len())];
        let actions = actions.iter().filter(|(_, number)| *number > 0);
        let texts: Vec<_> =
            actions.map(|(verb, number)| format!("{verb} {}", count(*number as u64, "machine"))).collect();
        plan.summary.limit = (!texts.is_empty()).then(|| Limit::DryRun(texts.join(", "))).or(plan.summary.limit);
        return plan;
    }

    // A failed start must be counted before its replacement is launched, because the count determines the backoff.
    let launch = if retire.iter().any(|(_, reason)| reason.is_failed_start()) { 0 } else { launch };
    for (id, reason) in retire {
        state.retire(&id, reason, input.image, input.now);
        plan.events.push(Event::Retired { id, reason });
    }

    // Launches get the provider's rate limit before repeats and deletions, because participants may be waiting for the
    // new machines.
    let mut requests = input.free_requests.saturating_sub(launch);
    plan.launch = launch;
    plan.repeat = repeat.into_iter().take(requests).collect();
    requests -= plan.repeat.len();
    plan.delete = finished.delete.into_iter().take(requests).collect();
    plan.cut = finished.in_use.into_iter().filter(|id| plan.delete.contains(id)).collect();

    for id in plan.delete.iter().filter(|id| finished.confirmed.contains(id)) {
        state.accept_confirmation(id);
    }
    plan
}
