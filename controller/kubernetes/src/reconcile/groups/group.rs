//! Planning shared by bridges and Jigasi: polls every pod, decides the desired count and the actions, and computes the
//! status.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use controller_api::{GroupKind, GroupStatus};
use controller_objects::build::BalancerAddress;
use controller_plan::{
    Note,
    bridge_group::{BridgeGroup, Outcome},
    bridges::{self, Bridge, BridgeDrainState, BridgeStatus, MAX_REPORT_AGE, Plan, Rules, State},
    capacity::Allowance,
    report::Report,
    scaling::{GroupModel, Measure, Options, Sample, Step, read_state, write_state},
};
use controller_rest::audit::Entry;
use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::{context::GroupContext, pod_state};
use crate::{
    kube_client::pass,
    observe::{PodView, placement::exceeds_quota},
};

/// Minimum interval between polls of one pod, however often changes trigger a reconcile.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of pods that are polled concurrently.
const MAX_CONCURRENT_POLLS: usize = 64;

/// Desired state of a bridge or Jigasi group.
pub(super) struct Group<'a> {
    pub(super) kind: GroupKind,
    pub(super) scaling: GroupModel,
    pub(super) step: Step,
    pub(super) measure: Measure,
    /// Pod annotations that the user specified.
    pub(super) user_annotations: &'a BTreeMap<String, String>,
    /// Checksum of the pod template.
    pub(super) revision: String,
    /// Other shards that each pod serves in addition to its own.
    pub(super) serves: Vec<String>,
    /// Address of the load balancer in front of the pods.
    pub(super) balancer: BalancerAddress,
    /// Planning rules. `desired` and `max` are replaced after the scaling decision.
    pub(super) rules: Rules,
}

/// Returns the scaling settings for a group that is no longer desired. The group goes through a normal scale-down to
/// zero, so each pod is removed once it is empty.
pub(super) fn scaled_to_zero(scaling: &GroupModel) -> GroupModel {
    let options = Options { min: 0, max: 0, ..scaling.options };
    GroupModel { options, autoscale: false, launch: true, schedule: None, word: None, ..scaling.clone() }
}

/// A pod of the group with its observed state.
pub(super) struct Member<'a> {
    pub(super) pod: &'a Pod,
    pub(super) bridge: Bridge,
    pub(super) state: State,
    pub(super) participants: Option<u64>,
    /// The pod's response to the latest poll.
    pub(super) polled_report: Option<Report>,
}

/// Result of planning one group.
pub(super) struct GroupPlan<'a> {
    pub(super) members: Vec<Member<'a>>,
    pub(super) plan: Plan,
    pub(super) notes: Vec<Note>,
    pub(super) status: GroupStatus,
    /// Audit entry for a change of the desired count.
    pub(super) scaled: Option<Entry>,
    /// Whether the schedule entered a different period.
    pub(super) period_changed: bool,
}

impl GroupPlan<'_> {
    pub(super) fn highest_stress(&self, now: Timestamp) -> f64 {
        self.members.iter().filter_map(|member| fresh_report(&member.bridge, now)?.stress).fold(0.0, f64::max)
    }

    pub(super) fn creates_pods(&self) -> bool {
        self.plan.actions.iter().any(|action| matches!(action, bridges::Action::Create { .. }))
    }
}

/// Polls a group's pods and plans its actions, without modifying the cluster.
pub(super) async fn plan_group<'a>(ctx: &GroupContext<'a>, group: &Group<'_>, allowance: Allowance) -> GroupPlan<'a> {
    let pods: Vec<&Pod> = ctx.pods_of(group.kind).collect();
    let mut reports = poll_pods(ctx, group.kind, &pods).await;

    let desired_state = pod_state::Desired {
        revision: &group.revision,
        serves: &group.serves,
        ports: group.rules.ports,
        balancer: &group.balancer,
        node_drain_deadline: ctx.model.node_drain_deadline,
        settled: ctx.env_current && group.rules.awaits.is_none(),
    };
    let bridges: Vec<Bridge> = pods
        .iter()
        .map(|pod| {
            let response = reports.get(pod.metadata.uid.as_deref().unwrap_or_default()).cloned();
            pod_state::bridge(pod, response, &desired_state, ctx.nodes)
        })
        .collect();

    let samples = samples(ctx, group, &bridges);
    let before = ctx.previous_status(group.kind);
    let scaling_state = before.map(read_state).unwrap_or_default();
    let is_shard_draining = ctx.shard.spec.drain || ctx.shard.metadata.deletion_timestamp.is_some();
    let input = BridgeGroup {
        model: &group.scaling,
        step: group.step,
        state: &scaling_state,
        rules: &group.rules,
        bridges: &bridges,
        samples: &samples,
        allowance,
        is_draining: group.kind == GroupKind::Jvb && is_shard_draining,
        exceeds_quota: ctx.refusal(group.kind).is_some_and(|text| exceeds_quota(&text)),
    };
    let Outcome { decision, rules, mut plan } = input.plan(ctx.now);
    let why = &decision.why;

    let new_names = plan.actions.iter_mut().filter_map(|action| match action {
        bridges::Action::Create { name, .. } => Some(name),
        _ => None,
    });
    ctx.avoid_taken_names(group.kind, new_names);

    let mut status = GroupStatus {
        kind: group.kind,
        count: plan.counts.counted(),
        ready: plan.counts.active,
        starting: plan.counts.starting,
        draining: plan.counts.draining + plan.counts.stopping,
        stress: stress(&bridges, &plan.stands, ctx.now),
        waiting_for: plan.waiting.first().cloned(),
        why: Some(plan.waiting.first().map_or_else(|| why.clone(), |what| format!("{why}; {what}"))),
        limited: limiting_reason(&rules, &plan, &bridges, decision.options.max),
        ..GroupStatus::default()
    };
    write_state(&decision.memory, &mut status);

    let members = pods
        .into_iter()
        .zip(bridges)
        .map(|(pod, bridge)| {
            let state = plan.stands.get(&bridge.name).copied().unwrap_or(State::Starting);
            let participants = BridgeStatus { bridge: &bridge, state, fresh: fresh_report(&bridge, ctx.now) }.people();
            Member { polled_report: reports.remove(&bridge.uid), pod, state, participants, bridge }
        })
        .collect();

    let change = decision.change.as_ref();
    let scaled = change.map(|change| Entry::scaled(change, plan.counts.counted(), &decision.why));

    let mut notes = decision.notes;
    if !plan.lasting.is_empty() {
        pass::restart_if_cached().await;
    }
    notes.extend(ctx.context.fleet.newly_ongoing(shard_uid(ctx), group.kind, &plan.lasting));

    let period_changed = decision.memory.period != scaling_state.period;
    GroupPlan { members, plan, notes, status, scaled, period_changed }
}

fn shard_uid<'a>(ctx: &GroupContext<'a>) -> &'a str {
    let shard = ctx.shard;
    shard.metadata.uid.as_deref().unwrap_or_default()
}

/// Returns the pod's last report if it is recent enough to describe the current state.
fn fresh_report(bridge: &Bridge, now: Timestamp) -> Option<&Report> {
    let age = |report: &Report| report.at.and_then(|at| Duration::try_from(now.duration_since(at).abs()).ok());
    bridge.report.as_ref().filter(|report| age(report).is_some_and(|age| age <= MAX_REPORT_AGE))
}

/// Polls every running pod, or reuses its cached response. Returns the reports by pod UID, omitting pods that did not
/// respond.
async fn poll_pods(ctx: &GroupContext<'_>, kind: GroupKind, pods: &[&Pod]) -> BTreeMap<String, Report> {
    let shard = shard_uid(ctx);
    let fleet = &ctx.context.fleet;

    let mut known = BTreeMap::new();
    let mut due = Vec::new();
    for pod in pods {
        let uid = pod.uid().unwrap_or_default();
        match fleet.cached_report(shard, kind, &uid, ctx.now, MIN_POLL_INTERVAL) {
            Some(response) => known.extend(response.map(|response| (uid, response))),
            None => due.extend(PodView(pod).running_address().map(|ip| (uid, ip.to_owned()))),
        }
    }

    let pod_client = &*ctx.context.media;
    let polls = stream::iter(due.into_iter().map(|(uid, ip)| async move {
        let response = match kind {
            GroupKind::Jigasi => pod_client.gateway(&ip).await,
            _ => pod_client.bridge(&ip).await,
        };
        (uid, response)
    }));
    let polls: Vec<_> = polls.buffer_unordered(MAX_CONCURRENT_POLLS).collect().await;

    let existing: Vec<String> = pods.iter().filter_map(|pod| pod.uid()).collect();
    let mut new = Vec::new();
    for (uid, response) in polls {
        let report = match response {
            Ok(report) => Some(Report { at: Some(ctx.now), ..report }),
            Err(why) => {
                tracing::debug!(pod = uid, why, "failed to poll pod");
                None
            }
        };
        new.push((uid.clone(), ctx.now, report.clone()));
        known.extend(report.map(|report| (uid, report)));
    }

    fleet.store_reports(shard, kind, &existing, ctx.now, new);
    known
}

/// Stores the current load of the active pods, and returns all stored samples that are recent enough for the scaling
/// decision.
fn samples(ctx: &GroupContext<'_>, group: &Group<'_>, bridges: &[Bridge]) -> Vec<Sample> {
    // As in jitsi-autoscaler, pods that are starting or draining are excluded.
    let stays = |bridge: &&Bridge| !bridge.deleting && !is_leaving(bridge);
    let works = |bridge: &&Bridge| bridge.pod == bridges::PodPhase::Ready && stays(bridge);
    let new = bridges.iter().filter(works).filter_map(|bridge| {
        let report = bridge.report.as_ref()?;
        Some(Sample { instance: bridge.uid.clone(), at: report.at?, value: group.measure.load(report)? })
    });

    let shard = shard_uid(ctx);
    let staying: BTreeSet<&str> = bridges.iter().filter(stays).map(|bridge| bridge.uid.as_str()).collect();
    let counts = |uid: &str| staying.contains(uid);
    ctx.context.fleet.samples(shard, group.kind, new.collect(), counts, ctx.now, group.step.retention(&group.scaling))
}

/// Returns whether the pod is draining or shutting down, whether or not this controller requested it.
fn is_leaving(bridge: &Bridge) -> bool {
    let reports_shutdown =
        |report: &Report| report.graceful_shutdown == Some(true) || report.shutting_down == Some(true);
    let BridgeDrainState { drain_since, shutdown_since, .. } = bridge.memory;
    drain_since.is_some() || shutdown_since.is_some() || bridge.report.as_ref().is_some_and(reports_shutdown)
}

/// Returns the mean stress of the active pods.
fn stress(bridges: &[Bridge], states: &BTreeMap<String, State>, now: Timestamp) -> Option<String> {
    let working = bridges.iter().filter(|bridge| states.get(&bridge.name) == Some(&State::Active));
    let all: Vec<f64> = working.filter_map(|bridge| fresh_report(bridge, now)?.stress).collect();
    #[allow(clippy::cast_precision_loss, reason = "a group has at most 1000 pods")]
    let number = all.len() as f64;
    (!all.is_empty()).then(|| format!("{:.2}", all.iter().sum::<f64>() / number))
}

/// Returns the reason why the group cannot reach its desired size, if there is one.
fn limiting_reason(rules: &Rules, plan: &Plan, bridges: &[Bridge], max: i32) -> Option<String> {
    if plan.counts.counted() >= rules.desired {
        let unschedulable = bridges.iter().filter(|one| matches!(one.pod, bridges::PodPhase::Unschedulable(_))).count();
        return (unschedulable > 0).then(|| format!("{unschedulable} of {} pods are unschedulable", rules.desired));
    }
    if !rules.launch {
        return Some("launching is disabled".to_owned());
    }

    let is_limited_by_draining = plan.counts.living() >= max && plan.counts.living() > plan.counts.counted();
    is_limited_by_draining.then(|| format!("draining instances count towards the maximum of {max}"))
}
