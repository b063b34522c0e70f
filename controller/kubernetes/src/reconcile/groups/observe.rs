//! Reads a shard's pods and polls them. The leader stores each poll's samples of the load.

use std::collections::BTreeMap;

use controller_api::{DRAIN_FINALIZER, GroupKind, INITIAL_SIZES, JitsiShard, SHARD_LABEL};
use controller_objects::{
    build,
    model::{Owner, ShardModel},
};
use k8s_openapi::api::core::v1::{ConfigMap, ObjectReference, Pod, Secret, Service};
use kube::{Resource, ResourceExt, api::ObjectMeta};

use super::{
    bridges,
    capacity::Capacity,
    daemon_set::{self, DrainingBridge},
    decide::{GroupsDecision, decide},
    group::{self, PolledGroup},
    jigasi,
    recorders::{self, PolledRecorders},
    state::GroupsState,
};
use crate::{
    apply::{self, Write, ownership},
    kube_client::reader::Reader,
    observe::{self, PodView},
    reconcile::{
        Context, Error,
        in_force::{self, Access, Found, InForce},
        retained,
        runner::Observation,
    },
};

pub(super) enum Observed {
    /// The shard is gone, paused or without a usable spec. The shard reconciler reports that.
    Inactive,
    /// The groups cannot be planned yet, because these pods must be adopted, or because the shard reconciler is about
    /// to create the shared environment. A pod that was created before that would count as outdated.
    Unprepared(Box<ObjectReference>, Vec<Write>),
    Active(Box<GroupsObservation>),
}

pub(super) struct GroupsObservation {
    pub(super) state: GroupsState,
    pub(super) capacity: Capacity,
    /// The bridges and the Jigasi instances.
    pub(super) groups: Vec<PolledGroup>,
    /// Why the bridges are missing from `groups`.
    pub(super) bridge_error: Option<Error>,
    pub(super) recorders: Vec<PolledRecorders>,
    /// The bridges' own Services, with the `nodePort` exposure.
    pub(super) bridge_services: Result<Option<Vec<Service>>, apply::Error>,
    pub(super) daemon_set: Vec<DrainingBridge>,
}

impl Observation for Observed {
    type Decision = GroupsDecision;

    async fn read(context: &Context, reader: &Reader, meta: &ObjectMeta) -> Result<Self, Error> {
        let InForce { resource: shard, model, .. } =
            match in_force::read::<JitsiShard>(context, reader, meta, Access::ReadOnly).await? {
                Found::InForce(found) => found,
                Found::Malformed(_) => return Ok(Self::Inactive),
                Found::Gone => {
                    context.state.forget(meta.uid.as_deref().unwrap_or_default());
                    return Ok(Self::Inactive);
                }
            };
        let (name, namespace) = (shard.name_any(), shard.namespace().unwrap_or_default());

        let is_retained = retained::is_retained(&shard);
        let mut model = match model {
            // A deleted shard that remains only for its recordings gets a default model. Recording is disabled in that
            // model, so the recorders finish and are not replaced.
            _ if is_retained => {
                Box::new(ShardModel { name: name.clone(), namespace: namespace.clone(), ..ShardModel::default() })
            }
            Some(model) if should_reconcile(&shard) => model,
            _ => return Ok(Self::Inactive),
        };

        let pods = observe::pods(reader, &namespace, &format!("{SHARD_LABEL}={name}")).await?;
        let (left_over, pods): (Vec<_>, Vec<_>) =
            pods.into_iter().partition(|pod| ownership::is_left_over(pod, &shard.metadata));
        apply_initial_sizes(&shard, &pods, &mut model);

        let owner = Owner::of(&*shard);
        let is_own = |meta: &ObjectMeta| {
            ownership::belongs_to(meta, &owner) && ownership::earlier_shard(meta, &shard.metadata).is_none()
        };
        let env = reader.get(&reader.api::<ConfigMap>(&namespace), &build::env_name(&model)).await?;
        let env = env.filter(|env| is_own(&env.metadata));

        let orphans = ownership::adopt_pods(&owner, &pods);
        let has_own_pods = pods.iter().any(|pod| pod.owner_references().iter().any(|one| one.uid == owner.uid));
        if !is_retained && (!orphans.is_empty() || (env.is_none() && !has_own_pods)) {
            return Ok(Self::Unprepared(Box::new(shard.object_ref(&())), orphans));
        }

        let mut passwords = None;
        if !model.owns_secret {
            let copy = reader.get(&reader.api::<Secret>(&namespace), &build::passwords::name(&model)).await?;
            passwords = copy.filter(|copy| is_own(&copy.metadata));
        }

        let env = env.and_then(|map| map.data).unwrap_or_default();
        let env_current = env == build::shared_env(&model)
            && passwords.as_ref().is_none_or(|copy| build::passwords::is_current(copy, &model));
        let now = context.now();

        // Record which of the nodes that run the shard's pods are cordoned. A change triggers the shard reconciler.
        let nodes = context.state.nodes.states(reader, &pods, now).await;
        context.state.nodes.record_shard(&owner.uid, &nodes, now);

        let written = |kind| Some((kind, context.state.written(&owner.uid, kind)?));
        let state = GroupsState {
            shard,
            model,
            pods,
            left_over,
            nodes,
            may_read_nodes: !context.state.nodes.is_forbidden(now),
            env,
            env_current,
            passwords,
            refusals: context.state.refusals.of_groups(&owner.uid),
            written: GroupKind::ALL.into_iter().filter_map(written).collect(),
            now,
        };
        Ok(Self::Active(Box::new(GroupsObservation::poll(context, reader, state, is_retained).await?)))
    }

    fn decide(self) -> GroupsDecision {
        decide(self)
    }
}

impl GroupsObservation {
    async fn poll(context: &Context, reader: &Reader, state: GroupsState, is_retained: bool) -> Result<Self, Error> {
        let capacity = Capacity::observe(context, reader, &state).await?;

        // An error in one group must not block the other groups.
        let mut groups = Vec::new();
        let mut bridge_services = Ok(None);
        let mut bridge_error = None;
        if !is_retained {
            match bridges::group(reader, &state).await {
                Ok(group) => groups.extend(group),
                Err(error) => bridge_error = Some(error),
            }
            bridge_services = bridges::own_services(reader, &state).await;
            groups.extend(jigasi::group(&state));
        }

        let mut polled = Vec::new();
        for group in groups {
            polled.push(group::poll(context, &state, group).await);
        }
        let mut recorders = Vec::new();
        for kind in [GroupKind::Jibri, GroupKind::SipJibri] {
            recorders.extend(recorders::poll(context, &state, kind).await);
        }

        let daemon_set = daemon_set::poll(context, &state).await;
        Ok(Self { state, capacity, groups: polled, bridge_error, recorders, bridge_services, daemon_set })
    }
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
            group.count_override.get_or_insert((size, "initial".to_owned()));
        }
    }
}

/// Returns whether the shard's groups are reconciled. A draining shard keeps its groups, because it has participants
/// until the drain ends. A shard that is paused or in the final stage of deletion is skipped.
fn should_reconcile(shard: &JitsiShard) -> bool {
    let paused = shard.spec.reconcile.paused || shard.spec.reconcile.suspend;
    let finalizers = shard.finalizers();
    let deleting = shard.metadata.deletion_timestamp.is_some();
    let held = finalizers.iter().any(|one| one == DRAIN_FINALIZER) && !ownership::is_collected(&shard.metadata);
    !paused && (!deleting || held)
}
