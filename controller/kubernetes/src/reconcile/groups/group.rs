//! Planning shared by bridges and Jigasi: polls every pod, decides the desired count and the actions, and computes the
//! status.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use controller_api::{GroupKind, GroupStatus, REPORT};
use controller_objects::build::BalancerAddress;
use controller_plan::{
    Note,
    bridge_group::{BridgeGroup, BridgeGroupOutcome},
    bridges::{self, Bridge, BridgeDrainState, BridgeStatus, MAX_REPORT_AGE, NODE_DRAIN_BLOCKED, Plan, Rules, State},
    capacity::Allowance,
    report::Report,
    scaling::{GroupModel, Measure, Options, Sample, Step, read_state, write_state},
};
use controller_rest::audit::Entry;
use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Map, Value};

use super::{pod_state, state::GroupsState};
use crate::{
    observe::{
        PodView,
        placement::{exceeds_quota, has_no_other_node},
    },
    reconcile::Context,
};

/// Minimum interval between polls of one pod, however often changes trigger a reconcile.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of pods that are polled concurrently.
const MAX_CONCURRENT_POLLS: usize = 64;

/// Desired state of a bridge or Jigasi group.
pub(super) struct Group {
    pub(super) kind: GroupKind,
    pub(super) scaling: GroupModel,
    pub(super) step: Step,
    pub(super) measure: Measure,
    /// Pod annotations that the user specified.
    pub(super) user_annotations: BTreeMap<String, String>,
    /// Checksum of the pod template.
    pub(super) revision: String,
    /// Other shards that each pod serves in addition to its own.
    pub(super) serves: Vec<String>,
    /// Address of the load balancer in front of the pods.
    pub(super) balancer: BalancerAddress,
    /// The ports of running pods that the load balancer lacks.
    pub(super) missing_ports: BTreeSet<i32>,
    /// Planning rules. `desired` and `max` are replaced after the scaling decision.
    pub(super) rules: Rules,
}

/// Returns the scaling settings for a group that is no longer desired. The group goes through a normal scale-down to
/// zero, so each pod is removed once it is empty.
pub(super) fn scaled_to_zero(scaling: &GroupModel) -> GroupModel {
    let options = Options { min: 0, max: 0, ..scaling.options };
    GroupModel { options, autoscale: false, launch: true, schedule: None, count_override: None, ..scaling.clone() }
}

/// A group with the observed state of its pods.
pub(super) struct PolledGroup {
    pub(super) group: Group,
    bridges: Vec<Bridge>,
    /// The responses to the latest poll, by pod UID.
    reports: BTreeMap<String, Report>,
    samples: Vec<Sample>,
    /// The event reasons of the ongoing problems that have been reported.
    reported: Vec<&'static str>,
}

/// A pod of the group.
pub(super) struct Member {
    pub(super) bridge: Bridge,
    /// The merge patch for the labels and annotations that publish its state, unless they are up to date.
    pub(super) metadata: Option<Value>,
}

/// Result of planning one group.
pub(super) struct GroupPlan {
    pub(super) group: Group,
    pub(super) members: Vec<Member>,
    pub(super) plan: Plan,
    pub(super) notes: Vec<Note>,
    pub(super) status: GroupStatus,
    /// Audit entry for a change of the desired count.
    pub(super) scaled: Option<Entry>,
    /// Whether the schedule entered a different period.
    pub(super) period_changed: bool,
}

impl GroupPlan {
    pub(super) fn highest_stress(&self, now: Timestamp) -> f64 {
        self.members.iter().filter_map(|member| fresh_report(&member.bridge, now)?.stress).fold(0.0, f64::max)
    }

    pub(super) fn new_pods(&self) -> impl Iterator<Item = &str> {
        self.plan.actions.iter().filter_map(|action| match action {
            bridges::Action::Create { name, .. } => Some(name.as_str()),
            _ => None,
        })
    }

    /// Returns whether the plan at most publishes what the pods have reported. Their state and protection are more than
    /// that: they also depend on other objects, such as the pod's node, which a precondition does not cover.
    pub(super) fn is_only_report(&self) -> bool {
        let keys = |entries: &Value| entries.as_object().into_iter().flat_map(Map::keys).cloned().collect::<Vec<_>>();
        let patches = self.members.iter().filter_map(|member| member.metadata.as_ref());
        let mut changed = patches.flat_map(|patch| [keys(&patch["labels"]), keys(&patch["annotations"])].concat());
        let changes_state = changed.any(|key| key != REPORT);

        self.plan.actions.is_empty() && self.notes.is_empty() && self.scaled.is_none() && !changes_state
    }
}

pub(super) async fn poll(context: &Context, observed: &GroupsState, group: Group) -> PolledGroup {
    let pods: Vec<&Pod> = observed.pods_of(group.kind).collect();
    let reports = poll_pods(context, observed, group.kind, &pods).await;

    let desired_state = pod_state::Desired {
        revision: &group.revision,
        serves: &group.serves,
        ports: group.rules.ports,
        balancer: &group.balancer,
        node_drain_deadline: observed.model.node_drain_deadline,
        settled: observed.env_current && group.rules.awaits.is_none(),
    };
    let bridges: Vec<Bridge> = pods
        .iter()
        .map(|pod| {
            let response = reports.get(pod.metadata.uid.as_deref().unwrap_or_default()).cloned();
            pod_state::bridge(pod, response, &desired_state, &observed.nodes)
        })
        .collect();

    let samples = samples(context, observed, &group, &bridges);
    let reported = context.state.ongoing_reasons(observed.uid(), group.kind);
    PolledGroup { group, bridges, reports, samples, reported }
}

/// Plans a group's actions and its status. No I/O.
pub(super) fn plan(observed: &GroupsState, polled: PolledGroup, allowance: Allowance) -> GroupPlan {
    let PolledGroup { group, bridges, reports, samples, reported } = polled;

    let before = observed.previous_status(group.kind);
    let scaling_state = before.map(read_state).unwrap_or_default();
    let is_shard_draining = observed.shard.spec.drain || observed.shard.metadata.deletion_timestamp.is_some();
    let input = BridgeGroup {
        model: &group.scaling,
        step: group.step,
        state: &scaling_state,
        rules: &group.rules,
        bridges: &bridges,
        samples: &samples,
        allowance,
        is_draining: group.kind == GroupKind::Jvb && is_shard_draining,
        exceeds_quota: observed.refusal(group.kind).is_some_and(|text| exceeds_quota(&text)),
    };
    let BridgeGroupOutcome { decision, rules, mut plan } = input.plan(observed.now);
    let why = &decision.why;

    let new_names = plan.actions.iter_mut().filter_map(|action| match action {
        bridges::Action::Create { name, .. } => Some(name),
        _ => None,
    });
    observed.avoid_taken_names(group.kind, new_names);

    let mut status = GroupStatus {
        kind: group.kind,
        count: plan.counts.counted(),
        ready: plan.counts.active,
        starting: plan.counts.starting,
        draining: plan.counts.draining + plan.counts.stopping,
        stress: stress(&bridges, &plan.states, observed.now),
        waiting_for: plan.waiting.first().cloned(),
        why: Some(plan.waiting.first().map_or_else(|| why.clone(), |what| format!("{why}; {what}"))),
        limited: limiting_reason(&rules, &plan, &bridges, decision.options.max),
        ..GroupStatus::default()
    };
    write_state(&decision.state, &mut status);

    let is_blocked = plan.ongoing_notes.iter().any(|note| note.reason == NODE_DRAIN_BLOCKED)
        || observed.refusal(group.kind).is_some();
    // Without another node, the drain cannot finish, and an eviction would only keep people from meeting.
    let should_wait = !is_blocked || has_no_other_node(&observed.pods);
    let is_replaceable = group.scaling.launch && should_wait && observed.may_read_nodes;

    let mut members = Vec::new();
    for (pod, bridge) in observed.pods_of(group.kind).zip(bridges) {
        let state = plan.states.get(&bridge.name).copied().unwrap_or(State::Starting);
        let participants =
            BridgeStatus { bridge: &bridge, state, fresh: fresh_report(&bridge, observed.now) }.participants();
        let protected = pod_state::is_protected(&bridge, state, participants, is_replaceable);

        let stored = PodView(pod).report();
        let is_due = |report: &&Report| pod_state::needs_update(stored.as_ref(), report, bridge.lost.is_some());
        let report = reports.get(&bridge.uid).filter(is_due);
        let metadata = pod_state::metadata_patch(pod, protected, state, participants, &group.user_annotations, report);
        members.push(Member { bridge, metadata });
    }

    let change = decision.change.as_ref();
    let scaled = change.map(|change| Entry::from_count_change(change, plan.counts.counted(), &decision.why));

    let mut notes = decision.notes;
    notes.extend(plan.ongoing_notes.iter().filter(|note| !reported.contains(&note.reason)).cloned());

    let period_changed = decision.state.period != scaling_state.period;
    GroupPlan { group, members, plan, notes, status, scaled, period_changed }
}

/// Returns the pod's last report if it is recent enough to describe the current state.
fn fresh_report(bridge: &Bridge, now: Timestamp) -> Option<&Report> {
    bridge.report.as_ref().filter(|report| is_recent(report, now))
}

fn is_recent(report: &Report, now: Timestamp) -> bool {
    let age = report.at.and_then(|at| Duration::try_from(now.duration_since(at).abs()).ok());
    age.is_some_and(|age| age <= MAX_REPORT_AGE)
}

/// Polls every running pod, or reuses its cached response. Returns the reports by pod UID, omitting pods that did not
/// respond.
async fn poll_pods(
    context: &Context,
    observed: &GroupsState,
    kind: GroupKind,
    pods: &[&Pod],
) -> BTreeMap<String, Report> {
    let shard = observed.uid();
    let leader = &context.state;

    let mut known = BTreeMap::new();
    let mut due = Vec::new();
    for pod in pods {
        let uid = pod.uid().unwrap_or_default();
        match leader.cached_report(shard, kind, &uid, observed.now, MIN_POLL_INTERVAL) {
            Some(response) => known.extend(response.map(|response| (uid, response))),
            None => due.extend(PodView(pod).running_address().map(|ip| (uid, ip.to_owned()))),
        }
    }

    let pod_client = &*context.pod_client;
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
            Ok(report) => Some(Report { at: Some(observed.now), ..report }),
            Err(why) => {
                tracing::debug!(pod = uid, why, "failed to poll pod");
                // One failed poll does not end the evidence that the pod carries calls.
                let before = leader.cached_report(shard, kind, &uid, observed.now, MAX_REPORT_AGE).flatten();
                before.filter(|report| !report.is_idle() && is_recent(report, observed.now))
            }
        };
        new.push((uid.clone(), observed.now, report.clone()));
        known.extend(report.map(|report| (uid, report)));
    }

    leader.store_reports(shard, kind, &existing, observed.now, new);
    known
}

/// Stores the current load of the active pods, and returns all stored samples that are recent enough for the scaling
/// decision.
fn samples(context: &Context, observed: &GroupsState, group: &Group, bridges: &[Bridge]) -> Vec<Sample> {
    // As in jitsi-autoscaler, pods that are starting or draining are excluded.
    let stays = |bridge: &&Bridge| !bridge.deleting && !is_leaving(bridge);
    let works = |bridge: &&Bridge| bridge.pod == bridges::PodPhase::Ready && stays(bridge);
    let new = bridges.iter().filter(works).filter_map(|bridge| {
        let report = bridge.report.as_ref()?;
        Some(Sample { instance: bridge.uid.clone(), at: report.at?, value: group.measure.load(report)? })
    });

    let shard = observed.uid();
    let staying: BTreeSet<&str> = bridges.iter().filter(stays).map(|bridge| bridge.uid.as_str()).collect();
    let counts = |uid: &str| staying.contains(uid);
    context.state.samples(shard, group.kind, new.collect(), counts, observed.now, group.step.retention(&group.scaling))
}

/// Returns whether the pod is draining or shutting down, whether or not this controller requested it.
fn is_leaving(bridge: &Bridge) -> bool {
    let reports_shutdown =
        |report: &Report| report.graceful_shutdown == Some(true) || report.shutting_down == Some(true);
    let BridgeDrainState { drain_since, shutdown_since, .. } = bridge.drain_state;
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
