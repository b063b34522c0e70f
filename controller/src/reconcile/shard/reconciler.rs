//! The state that one reconcile of a shard reads before it plans.

use kube::{ResourceExt, core::GroupVersionKind};

use super::observation::{self, ShardObservation};
use crate::{
    api::{GroupStatus, JitsiShard, SHARD_LABEL, ShardState, ShardStatus},
    apply::{self, LiveObjects},
    build::{self, Component},
    observe::{self, OwnerState},
    plan::{cordon::Eviction, elapsed},
    reconcile::{Context, Error},
    status::{kinds, true_since},
    validate::{self, Invalid, ShardModel},
};

/// State of one reconcile of a shard.
pub(super) struct ShardReconciler<'a> {
    pub(super) context: &'a Context,
    pub(super) shard: JitsiShard,
    pub(super) owner: OwnerState,
    pub(super) kinds: build::Kinds,
    pub(super) live: LiveObjects,
    pub(super) model: Result<ShardModel, Invalid>,
    pub(super) status: ShardStatus,
    pub(super) published_state: Option<ShardState>,
    pub(super) observation: ShardObservation,
}

impl<'a> ShardReconciler<'a> {
    pub(super) async fn new(context: &'a Context, shard: JitsiShard, owner: OwnerState) -> Result<Self, Error> {
        let (name, namespace) = (shard.name_any(), shard.namespace().unwrap_or_default());
        let kinds = observe::kinds(&context.client).await?;
        let selector = format!("{SHARD_LABEL}={name}");
        let mut live =
            LiveObjects::list(&context.client, &namespace, &apply::shard_kinds(kinds), &selector).await?.trimmed();
        let dependencies = validate::dependencies(&shard.spec.template);
        let existing = observe::existing(&context.client, &namespace, &dependencies).await?;
        let model = validate::shard(&shard, &context.defaults, Some(&existing));
        let part = |group: &str, kind: &str, part| (GroupVersionKind::gvk(group, "v1", kind), build::name(&name, part));
        let mut essential_objects = vec![
            part("", "Service", Component::Web),
            part("apps", "Deployment", Component::Web),
            part("apps", "Deployment", Component::Jicofo),
            part("apps", "StatefulSet", Component::Prosody),
        ];
        if let Ok(model) = &model {
            essential_objects.push((GroupVersionKind::gvk("", "v1", "Secret"), model.secret.clone()));
        }
        live.look_for(&context.client, &namespace, &essential_objects).await?;
        let status = shard.status.clone().unwrap_or_default();
        let published_state = observe::published_state(&live, &name);
        let observation = observation::observe_shard(context, &shard, &owner, &live, published_state).await?;
        Ok(Self { context, shard, owner, kinds, live, model, status, published_state, observation })
    }

    pub(super) fn eviction(&self) -> Eviction {
        let announced = self.published_state.is_some();
        let cordoned_since = true_since(&self.status.conditions, kinds::CORDONED);
        let cordoned_for = cordoned_since.map(|since| elapsed(since, self.context.now()));
        Eviction {
            in_use: announced && self.observation.reports.as_ref().is_none_or(|reports| reports.conferences != Ok(0)),
            replaceable: announced && matches!(self.owner, OwnerState::Alive(_)) && self.observation.cordoned.is_some(),
            cordoned_for: cordoned_for.unwrap_or_default(),
        }
    }

    /// Returns the group statuses that the group reconciler wrote.
    pub(super) fn status_groups(&self) -> impl Iterator<Item = &GroupStatus> {
        self.status.groups.iter()
    }
}
