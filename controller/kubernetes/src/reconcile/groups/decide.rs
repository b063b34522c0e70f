//! Decides what a reconcile of a shard's groups writes, and which commands it sends. No I/O.

use std::collections::BTreeSet;

use controller_api::{GroupKind, GroupStatus};
use k8s_openapi::api::core::v1::ObjectReference;

use super::{
    bridges,
    daemon_set::{self, BridgeSteps},
    group::{self, GroupPlan},
    observe::{GroupsObservation, Observed},
    recorders::{self, RecorderPlan},
    state::GroupsState,
    status::{self, GroupsStatusUpdate},
};
use crate::{
    metrics,
    observe::recorder::{bucket_advice, is_at_risk},
    reconcile::{Error, recordings, step::Step},
};

pub(super) enum GroupsDecision {
    Nothing,
    /// Takes the step, and observes again shortly.
    Prepare(Box<ObjectReference>, Step),
    Write(Box<GroupsUpdate>),
}

/// The writes in the order in which they are sent.
pub(super) struct GroupsUpdate {
    pub(super) state: GroupsState,
    pub(super) metrics: metrics::Observation,
    pub(super) status: Option<GroupsStatusUpdate>,
    pub(super) recorders: Vec<RecorderPlan>,
    /// The ports of running bridges that their load balancer lacks.
    pub(super) missing_ports: BTreeSet<i32>,
    /// The plans for the bridges and the Jigasi instances.
    pub(super) plans: Vec<GroupPlan>,
    pub(super) daemon_set: Vec<BridgeSteps>,
    pub(super) repairs: Step,
    /// Why the bridges have no plan.
    pub(super) error: Option<Error>,
}

pub(super) fn decide(observed: Observed) -> GroupsDecision {
    match observed {
        Observed::Inactive => GroupsDecision::Nothing,
        Observed::Unprepared(shard, adoptions) => GroupsDecision::Prepare(shard, Step::sequence(adoptions)),
        Observed::Active(observation) => GroupsDecision::Write(Box::new(plan(*observation))),
    }
}

fn plan(observation: GroupsObservation) -> GroupsUpdate {
    let GroupsObservation { state, capacity, groups, bridge_error, recorders, bridge_services, daemon_set } =
        observation;
    let observed = &state;

    let mut plans = Vec::new();
    for polled in groups {
        let allowance = capacity.of_bridges_or_jigasi(observed, polled.group.kind);
        plans.push(group::plan(observed, polled, allowance));
    }
    let of_bridges = plans.iter().find(|plan| plan.group.kind == GroupKind::Jvb);
    let new_bridges: Vec<_> = of_bridges.iter().flat_map(|plan| plan.new_pods()).collect();

    let mut recorder_plans = Vec::new();
    for polled in recorders {
        let allowance = capacity.of_recorders(observed, polled.kind, !new_bridges.is_empty());
        recorder_plans.push(recorders::plan(observed, polled, allowance));
    }

    let mut statuses: Vec<_> = plans.iter().map(|plan| plan.status.clone()).collect();
    statuses.extend(bridge_error.as_ref().and(observed.previous_status(GroupKind::Jvb)).cloned());
    statuses.extend(recorder_plans.iter().filter_map(|plan| plan.status.clone()));
    for group in &mut statuses {
        if let Some(refusal) = observed.refusal(group.kind) {
            group.limited = Some(refusal.clone());
            group.waiting_for = Some(refusal);
        }
    }

    let mut repairs = Vec::new();
    if observed.model.jitsi.is_none() {
        repairs.push(recordings::correct_buckets(&observed.pods, &observed.model));
    }
    match bridge_services {
        Ok(found) => repairs.extend(found.map(|found| bridges::repair_services(observed, &found, &new_bridges))),
        Err(error) => repairs.push(Step::Fail(error)),
    }

    GroupsUpdate {
        metrics: metrics(observed, &statuses, of_bridges.map_or(0.0, |plan| plan.highest_stress(observed.now))),
        status: status::update(observed, statuses),
        recorders: recorder_plans,
        missing_ports: of_bridges.map(|plan| plan.group.missing_ports.clone()).unwrap_or_default(),
        daemon_set: daemon_set::follow_nodes(observed, daemon_set),
        repairs: Step::Independent(repairs),
        error: bridge_error,
        plans,
        state,
    }
}

fn metrics(observed: &GroupsState, groups: &[GroupStatus], highest_stress: f64) -> metrics::Observation {
    let has_conferences = observed.shard.status.as_ref().is_some_and(|status| status.conferences > Some(0));
    let lacks_spare = |group: &GroupStatus| group.kind == GroupKind::Jibri && group.desired > 0 && group.idle == 0;

    metrics::Observation {
        at: observed.now,
        highest_stress,
        waiting_recordings: observed.pods.iter().map(|pod| u32::from(is_at_risk(pod, observed.now))).sum(),
        is_bucket_unusable: observed.pods.iter().any(|pod| bucket_advice(pod).is_some()),
        lacks_spare: has_conferences && groups.iter().any(lacks_spare),
    }
}
