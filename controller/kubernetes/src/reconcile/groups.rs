//! Reconciler for the bridge, recorder and Jigasi groups of one shard. It polls every pod, plans, updates the status
//! and executes the plan.
//!
//! This reconciler is separate from [`super::shard`], which never modifies these pods: Prosody and Jicofo change a few
//! times a year, whereas this loop runs every [`GROUP_POLL_INTERVAL`]. The loop writes only pods, their dependent
//! objects and `status.groups`, under its own field manager. State that must survive a restart is stored in those
//! objects. [`super::LeaderCache`] holds only the reports that the leader received in the last few minutes.

mod act;
pub(super) mod balancer;
mod bridges;
mod capacity;
mod context;
mod create;
mod daemon_set;
mod group;
mod jigasi;
mod pod_state;
mod recorders;
mod status;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use controller_api::{DRAIN_FINALIZER, GroupKind, GroupStatus, INITIAL_SIZES, JitsiShard, SHARD_LABEL};
use controller_objects::{
    build,
    model::{Owner, ShardModel},
};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::{Api, Resource, ResourceExt, api::ObjectMeta, core::DeserializeGuard, runtime::controller::Action};

use self::{capacity::Capacity, context::GroupContext};
use super::{
    Context, Error,
    in_force::{self, Access, InForce},
    recordings,
    requeue::GROUP_POLL_INTERVAL,
    retained,
};
use crate::{
    apply::{ownership, read},
    kube_client::pass,
    metrics::Observation,
    observe::{
        self, PodView,
        recorder::{bucket_advice, is_at_risk},
    },
};

/// Reconciles the groups of one shard.
///
/// # Errors
/// Fails if a request to the API server or a command to a pod fails. The next reconcile continues from the current
/// state.
pub async fn reconcile(object: Arc<DeserializeGuard<JitsiShard>>, context: Arc<Context>) -> Result<Action, Error> {
    let name = object.name_any();
    let namespace = object.namespace().unwrap_or_default();

    let found = match in_force::read::<JitsiShard>(&context, object.meta(), Access::ReadOnly).await {
        // The shard reconciler reports malformed resources.
        Err(Error::Malformed(_)) => return Ok(Action::await_change()),
        found => found?,
    };
    let Some(InForce { resource: shard, model, .. }) = found else {
        context.fleet.forget(&object.uid().unwrap_or_default());
        return Ok(Action::await_change());
    };

    let is_retained = retained::is_retained(&shard);
    let mut model = match model {
        // A deleted shard that remains only for its recordings gets a default model. Recording is disabled in that
        // model, so the recorders finish and are not replaced.
        _ if is_retained => {
            Box::new(ShardModel { name: name.clone(), namespace: namespace.clone(), ..ShardModel::default() })
        }
        Some(model) if should_reconcile(&shard) => model,
        _ => return Ok(Action::await_change()),
    };

    let pods = observe::pods(&context.client, &namespace, &format!("{SHARD_LABEL}={name}")).await?;
    let (left_over, pods): (Vec<_>, Vec<_>) =
        pods.into_iter().partition(|pod| ownership::is_left_over(pod, &shard.metadata));
    apply_initial_sizes(&shard, &pods, &mut model);

    let owner = Owner::of(&*shard);
    if !is_retained && ownership::adopt_pods(&context.client, &context.leadership, &owner, &pods).await? {
        return Ok(Action::requeue(Duration::from_secs(1)));
    }

    let is_own = |meta: &ObjectMeta| {
        ownership::belongs_to(meta, &owner) && ownership::earlier_shard(meta, &shard.metadata).is_none()
    };
    let env: Api<ConfigMap> = Api::namespaced(context.client.clone(), &namespace);
    let env = read("get the shared environment", pass::get(&env, &build::env_name(&model))).await?;
    let env = env.filter(|env| is_own(&env.metadata));

    let mut passwords = None;
    if !model.secret_is_ours {
        let secrets: Api<Secret> = Api::namespaced(context.client.clone(), &namespace);
        let copy = read("get the passwords", pass::get(&secrets, &build::passwords::name(&model))).await?;
        passwords = copy.filter(|copy| is_own(&copy.metadata));
    }

    let has_own_pods = pods
        .iter()
        .any(|pod| pod.owner_references().iter().any(|owner| Some(&owner.uid) == shard.metadata.uid.as_ref()));
    let awaits_env = env.is_none() && !has_own_pods && !is_retained;
    if awaits_env {
        // The shard reconciler is about to create the ConfigMap with the shared environment. A pod that was created
        // before the ConfigMap would count as outdated and be replaced.
        return Ok(Action::requeue(Duration::from_secs(1)));
    }

    let env = env.and_then(|map| map.data).unwrap_or_default();
    let env_current = env == build::shared_env(&model)
        && passwords.as_ref().is_none_or(|copy| build::passwords::is_current(copy, &model));
    let now = context.now();

    // Record which of the nodes that run the shard's pods are cordoned. A change triggers the shard reconciler.
    let nodes: Vec<&str> = pods.iter().filter_map(|pod| PodView(pod).node_name()).collect();
    let nodes = context.fleet.nodes.states(&context.client, &nodes, now).await;
    context.fleet.nodes.record_shard(&owner.uid, &nodes, now);

    let ctx = GroupContext {
        context: &context,
        shard: &shard,
        model: &model,
        pods: &pods,
        left_over: &left_over,
        nodes: &nodes,
        env: &env,
        env_current,
        passwords: passwords.as_ref(),
        now,
    };
    let capacity = Capacity::observe(&ctx).await?;

    // An error in one group must not block the other groups.
    let mut groups = Vec::new();
    let mut first_error = None;
    let mut due = Vec::new();
    if !is_retained {
        match bridges::group(&ctx).await {
            Ok(group) => due.extend(group),
            Err(error) => {
                groups.extend(ctx.previous_status(GroupKind::Jvb).cloned());
                first_error = Some(error);
            }
        }
        due.extend(jigasi::group(&ctx));
    }

    let mut planned = Vec::new();
    for group in due {
        let plan = group::plan_group(&ctx, &group, capacity.of_bridges_or_jigasi(&ctx, group.kind)).await;
        groups.push(plan.status.clone());
        planned.push((group, plan));
    }

    let of_bridges = planned.iter().find(|(group, _)| group.kind == GroupKind::Jvb).map(|(_, plan)| plan);
    let creates_bridges = of_bridges.is_some_and(group::GroupPlan::creates_pods);
    let mut recorders = Vec::new();
    for kind in [GroupKind::Jibri, GroupKind::SipJibri] {
        recorders.extend(recorders::plan_group(&ctx, kind, capacity.of_recorders(&ctx, kind, creates_bridges)).await);
    }
    groups.extend(recorders.iter().filter_map(|planned| planned.status.clone()));

    let refusals = &context.fleet.refusals;
    let uid = shard.uid().unwrap_or_default();
    for group in &mut groups {
        if let Some(refusal) = refusals.get(&uid, group.kind) {
            group.limited = Some(refusal.clone());
            group.waiting_for = Some(refusal);
        }
    }

    record_metrics(&ctx, &groups, of_bridges.map_or(0.0, |plan| plan.highest_stress(now)));

    // Persist the decisions before executing them.
    status::write(&ctx, groups).await?;
    let transitions = planned.iter().map(|(group, plan)| (group.kind, plan.period_changed));
    let transitions = transitions.chain(recorders.iter().map(|plan| (plan.kind, plan.period_changed)));
    transitions.filter(|(_, changed)| *changed).for_each(|(kind, _)| ctx.count_schedule_transition(kind));

    // Recorders go first, because the most urgent action is to label a busy recorder, which protects it from deletion.
    for planned in recorders {
        let kind = planned.kind;
        let result = recorders::execute(&ctx, planned).await;
        refusals.record(&uid, kind, &result, now);
        first_error = first_error.or(result.err());
    }
    for (group, plan) in &planned {
        let result = act::execute(&ctx, group, plan).await;
        refusals.record(&uid, group.kind, &result, now);
        first_error = first_error.or(result.err());
    }

    if let Err(error) = bridges::repair_services(&ctx).await {
        first_error = first_error.or(Some(error));
    }
    first_error = first_error.or(daemon_set::follow_nodes(&ctx, &nodes).await.err());
    if model.jitsi.is_none() {
        first_error = first_error.or(recordings::correct_buckets(&context, &pods, &model).await.err().map(Error::from));
    }

    match first_error {
        // Pods and their Services disappear at any time, for example when a bridge has finished terminating.
        Some(Error::Apply(error)) if error.is_not_found() => tracing::debug!(%error, "an object no longer exists"),
        Some(error) => return Err(error),
        None => {}
    }
    Ok(Action::requeue(GROUP_POLL_INTERVAL))
}

fn record_metrics(ctx: &GroupContext<'_>, groups: &[GroupStatus], highest_stress: f64) {
    let has_conferences = ctx.shard.status.as_ref().is_some_and(|status| status.conferences > Some(0));
    let lacks_spare = |group: &GroupStatus| group.kind == GroupKind::Jibri && group.desired > 0 && group.idle == 0;

    let observation = Observation {
        at: ctx.now,
        highest_stress,
        waiting_recordings: ctx.pods.iter().map(|pod| u32::from(is_at_risk(pod, ctx.now))).sum(),
        is_bucket_unusable: ctx.pods.iter().any(|pod| bucket_advice(pod).is_some()),
        lacks_spare: has_conferences && groups.iter().any(lacks_spare),
    };
    ctx.context.metrics.observed.record(&ctx.model.namespace, &ctx.model.name, observation);
}

/// Overrides the desired count of each new group with the size that the shard has taken over from another one.
fn apply_initial_sizes(shard: &JitsiShard, pods: &[Pod], model: &mut ShardModel) {
    let sizes = shard.annotations().get(INITIAL_SIZES).and_then(|text| serde_json::from_str(text).ok());
    let sizes: BTreeMap<GroupKind, i32> = sizes.unwrap_or_default();

    let recorders = model.recorders.iter_mut().chain(&mut model.sip_recorders).map(|recorders| &mut recorders.group);
    let jigasi = model.gateways.iter_mut().map(|jigasi| &mut jigasi.group);

    for group in recorders.chain(jigasi).chain([&mut model.bridges.group]) {
        let has_status = shard.status.iter().flat_map(|status| &status.groups).any(|status| status.kind == group.kind);
        let has_pods = pods.iter().any(|pod| PodView(pod).component() == Some(group.kind.as_str()));
        let size = sizes.get(&group.kind).copied().unwrap_or(0).min(group.options.max);

        if !has_status && !has_pods && size > group.options.min {
            group.word.get_or_insert((size, "initial".to_owned()));
        }
    }
}

/// Returns whether the shard's groups are reconciled. A draining shard keeps its groups, because it has participants
/// until the drain ends. A shard that is paused or in the final stage of deletion is skipped.
fn should_reconcile(shard: &JitsiShard) -> bool {
    let paused = shard.spec.conduct.paused || shard.spec.conduct.suspend;
    let finalizers = shard.finalizers();
    let deleting = shard.metadata.deletion_timestamp.is_some();
    let held = finalizers.iter().any(|one| one == DRAIN_FINALIZER) && !ownership::is_collected(&shard.metadata);
    !paused && (!deleting || held)
}
