//! One iteration of the control loop for one group. It runs the planner, and turns the plan into stored launch
//! requests, audit entries, log messages and calls to the provider.

use std::sync::Arc;

use common::random;
use controller_plan::{
    machines::{self, Event, Input, Plan, Provider, Reason, Summary},
    scaling::GroupModel,
};
use controller_rest::{audit::Entry, metrics::ScalingCounts};
use jiff::{SignedDuration, Timestamp};
use rand::{RngExt, rngs::StdRng};

use crate::{
    cloud::{Capabilities, Cloud, Launch, Target},
    group::{Group, IDENTITY_ADVICE, StoredGroup, target},
    groups::Groups,
};

/// Number of random characters in a machine's name. A launch whose response is lost is recognised by that name.
const SUFFIX_LEN: usize = 10;
const TOKEN_LEN: usize = 32;

/// The number of new machines and of provider requests that a group may still use. Other groups draw on the same two
/// limits.
#[derive(Clone, Copy)]
pub(super) struct Allowance {
    pub(super) machines: usize,
    pub(super) requests: usize,
}

/// The launches and deletions to request from a provider, once the step that planned them has been stored.
pub(super) struct Calls {
    pub(super) cloud: String,
    pub(super) provider: Arc<dyn Cloud>,
    pub(super) target: Target,
    pub(super) launches: Vec<Launch>,
    /// IDs of the machines to delete.
    pub(super) deletions: Vec<String>,
}

/// A planned step that has not taken effect yet.
#[derive(Default)]
pub(super) struct Step {
    pub(super) size_before: usize,
    pub(super) size_after: usize,
    plan: Plan,
    calls: Option<Calls>,
    period_changed: bool,
}

/// Plans a group and records the result in `stored`.
pub(super) fn plan(groups: &Groups, stored: &mut StoredGroup, group: &mut Group, allowance: Allowance) -> Step {
    let settings = &groups.settings;
    let now = groups.now();

    let cloud = stored.definition.cloud().to_owned();
    let provider = match groups.clouds.get(&cloud) {
        Ok(provider) => provider.clone(),
        Err(error) => {
            if group.summary.why != error {
                tracing::error!(group = stored.definition.name, error, "group cannot be managed");
            }
            let mut step = Step::default();
            step.plan.summary.why = error;
            return step;
        }
    };

    let mut model = stored.definition.model(&settings.defaults);
    model.scheduler &= settings.scheduled_scaling;
    let target = target(&stored.definition, &settings.defaults);
    let Capabilities { list, delete, repeat_launch } = provider.capabilities();
    let input = Input {
        model: &model,
        provider: Provider { list, delete, repeat_launch, adopts: cloud == "custom" },
        timeouts: &settings.timeouts,
        image: &target.instance_configuration_id,
        allows_unused_shards: settings.allows_unused_shards,
        max_untracked: stored.definition.throttles_untracked().then_some(settings.max_untracked),
        free_machines: allowance.machines,
        free_requests: allowance.requests,
        unattributed_message: groups.unattributed_message(),
        dry_run: settings.dry_run,
        now,
    };

    let plan = machines::plan(&input, &mut stored.state, &mut group.observed);
    group.details.retain(|id, _| group.observed.sidecar(id).is_some());
    stored.launch_requests.retain(|request| stored.state.launches.contains_key(&request.name));

    let mut launches: Vec<_> =
        stored.launch_requests.iter().filter(|one| plan.repeat.contains(&one.name)).cloned().collect();
    for _ in 0..plan.launch {
        let mut generator = random::generator();
        let launch = Launch {
            target: target.clone(),
            name: provider.machine_name(&target.group, &random_text(&mut generator, SUFFIX_LEN)),
            token: random_text(&mut generator, TOKEN_LEN),
            sequence: stored.launch_sequence,
        };
        stored.launch_sequence = stored.launch_sequence.wrapping_add(1);
        stored.state.begin_launch(&launch.name, input.image, protected_until(&model, now), now);
        stored.launch_requests.push(launch.clone());
        launches.push(launch);
    }

    for entry in audit_entries(&plan, stored.state.scaling.desired.unwrap_or_default()) {
        stored.record(entry, now);
    }

    Step {
        size_before: group.stored.state.size(),
        size_after: stored.state.size(),
        period_changed: stored.state.scaling.period != group.stored.state.scaling.period,
        calls: Some(Calls { cloud, provider, target, launches, deletions: plan.delete.clone() }),
        plan,
    }
}

fn random_text(generator: &mut StdRng, length: usize) -> String {
    (0..length).filter_map(|_| char::from_digit(generator.random_range(0..36), 36)).collect()
}

/// Returns the end of the scale-down protection of a machine that is launched now.
fn protected_until(model: &GroupModel, now: Timestamp) -> Option<Timestamp> {
    model.protect_launches_until.filter(|until| *until > now)?;
    now.checked_add(SignedDuration::try_from(model.protected).ok()?).ok()
}

fn audit_entries(plan: &Plan, desired: i32) -> Vec<Entry> {
    let mut launched = Vec::new();
    let mut retired = Vec::new();
    let mut ended = Vec::new();
    for event in &plan.events {
        match event {
            Event::Launched { id } => launched.push(id.clone()),
            Event::Retired { id, .. } => retired.push(id.clone()),
            Event::Removed { id } | Event::Lost { id } => ended.push(id.clone()),
            Event::Adopted { .. } | Event::LaunchExpired { .. } | Event::Recovered { .. } | Event::Paused => {}
        }
    }

    let count = plan.summary.count;
    // `count` already includes the launched machines, but the audit entry needs the count before the launch.
    let before_launch = (count - i32::try_from(launched.len()).unwrap_or(count)).max(0);
    let mut entries = vec![
        Entry::Ended { instances: ended },
        Entry::Launched { instances: launched, count: before_launch, desired },
        Entry::Retired { instances: retired, count, desired },
    ];
    entries.retain(|entry| !entry.instances().is_empty());

    plan.change.iter().map(|change| Entry::from_count_change(change, count, &plan.summary.why)).chain(entries).collect()
}

impl Step {
    /// Logs the step, and applies it to the metrics and to the group's state in memory. Returns the launches and
    /// deletions to start. The step must already be stored on disk.
    pub(super) fn commit(self, groups: &Groups, name: &str) -> Option<Calls> {
        let shared = groups.get(name)?;
        let mut group = shared.lock();
        let Plan { events, change, summary, repeat, cut, .. } = self.plan;

        if let Some(change) = change {
            tracing::info!(
                group = name,
                from = change.from,
                to = change.to,
                why = summary.why,
                "changed desired count"
            );
        }

        let mut counts = ScalingCounts { edges: self.period_changed.into(), ..ScalingCounts::default() };
        for event in &events {
            log(name, event);
            match event {
                Event::Launched { .. } => counts.launched += 1,
                Event::Retired { reason, .. } => {
                    counts.retired += 1;
                    groups.metrics.count_retired(reason.label());
                }
                Event::Lost { .. } => groups.metrics.count_lost(),
                _ => {}
            }
        }
        groups.metrics.count_scaling(name, group.stored.definition.kind(), counts);

        match &summary.limit {
            limit if *limit == group.summary.limit => {}
            None => {}
            Some(limit) if !limit.is_fault() => {
                tracing::info!(group = name, %limit, "scaling is limited");
            }
            Some(limit) => tracing::warn!(group = name, %limit, "scaling is limited"),
        }
        if summary.outage && !group.summary.outage {
            tracing::warn!(group = name, "fewer than half of the sidecars report; silent machines are kept");
        }
        log_new_problems(name, &group.summary, &summary);

        group.observed.plan_stored(&summary);
        group.summary = summary;

        let calls = self.calls?;
        for launch in &calls.launches {
            let repeated = repeat.contains(&launch.name);
            tracing::info!(group = name, machine = launch.name, repeated, "launching machine");
            group.observed.launch_started(&launch.name, repeated);
        }

        for id in &cut {
            let last = group.observed.sidecar(id).and_then(|sidecar| sidecar.last_statistics.as_ref());
            let participants = last.and_then(|last| last.endpoints);

            tracing::warn!(
                group = name,
                id,
                participants,
                "the drain deadline has passed; deleting a machine that may be in use"
            );
            let may_record = group.stored.definition.kind().is_recorder() && last.is_none_or(|last| !last.is_idle());
            groups.metrics.count_cut(may_record);
        }

        for id in &calls.deletions {
            tracing::info!(group = name, id, "deleting machine");
            group.observed.deletion_started(id);
        }

        Some(calls)
    }
}

/// Logs each problem of a machine when it first appears.
fn log_new_problems(group: &str, before: &Summary, after: &Summary) {
    let new = |list: fn(&Summary) -> &Vec<String>| list(after).iter().filter(move |id| !list(before).contains(id));
    for id in new(|summary| &summary.unreachable) {
        tracing::warn!(group, id, "machine does not report, and is deleted at its deadline although it may be in use");
    }
    for id in new(|summary| &summary.not_joined) {
        tracing::warn!(
            group,
            id,
            "bridge has not joined all of its shards; check Prosody, its address and the password"
        );
    }
    for id in new(|summary| &summary.undeletable).filter(|id| !after.unreachable.contains(id)) {
        tracing::info!(group, id, "machine has shut down or failed, but this process must not or cannot delete it");
    }
    for id in new(|summary| &summary.unlisted) {
        tracing::warn!(group, id, "the cloud's list does not show a machine; check its region, its tags and the list");
    }
    for id in new(|summary| &summary.unmatched) {
        tracing::warn!(group, id, advice = IDENTITY_ADVICE, "a sidecar matches no machine in the cloud's list");
    }
    for id in new(|summary| &summary.failed) {
        tracing::warn!(
            group,
            id,
            "instance is unhealthy or missing from its shards, or its sidecar cannot read its statistics"
        );
    }
}

fn log(group: &str, event: &Event) {
    match event {
        Event::Launched { id } => tracing::info!(group, id, "launched machine"),
        Event::Adopted { id } => tracing::info!(group, id, "found existing machine"),
        Event::Recovered { id } => tracing::info!(group, id, "machine reports again and stays in service"),
        Event::Paused => {
            tracing::warn!(group, "the process was suspended or the clock has jumped; timeouts start again");
        }
        Event::Removed { id } => tracing::info!(group, id, "machine is gone"),
        Event::Retired { id, reason: reason @ (Reason::ScaleDown | Reason::External | Reason::Expired) } => {
            tracing::info!(group, id, reason = reason.label(), "shutting down machine");
        }
        Event::Retired { id, reason } => tracing::warn!(group, id, reason = reason.label(), "replacing failed machine"),
        Event::LaunchExpired { name } => {
            tracing::warn!(group, machine = name, "launch did not create a machine");
        }
        Event::Lost { id } => {
            tracing::warn!(group, id, "gave up on a machine that does not report; check that it does not exist");
        }
    }
}
