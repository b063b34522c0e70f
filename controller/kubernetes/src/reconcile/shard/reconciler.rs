//! The state that one reconcile of a shard reads before it plans.

use controller_api::{GroupStatus, JitsiShard, SHARD_LABEL, ShardState, ShardStatus};
use controller_objects::{
    build::{self, Component, login::LoginValues},
    kinds::shard_kinds,
    model::{Owner, ShardModel},
};
use controller_plan::{cordon::Eviction, elapsed};
use k8s_openapi::api::core::v1::Secret;
use kube::{ResourceExt, core::GroupVersionKind};

use super::{
    finalizer::has_finalizer,
    observation::{self, ShardObservation},
};
use crate::{
    apply::{self, LiveObjects},
    observe::{self, OwnerState, rollout::is_rolled_out},
    reconcile::{Context, Error, in_force::InForce},
    status::{Rejection, false_since, kinds, true_since},
};

/// State of one reconcile of a shard.
pub(super) struct ShardReconciler<'a> {
    pub(super) context: &'a Context,
    pub(super) shard: Box<JitsiShard>,
    pub(super) owner: OwnerState,
    pub(super) kinds: build::Kinds,
    pub(super) live: LiveObjects,
    /// The desired state, or `None` if the shard has no valid spec, neither a current nor an earlier one.
    pub(super) model: Option<Box<ShardModel>>,
    pub(super) rejection: Option<Rejection>,
    /// Checksum of the settings that are in force.
    pub(super) revision: String,
    /// The Secret with the XMPP passwords.
    pub(super) passwords: Option<Secret>,
    /// `None` if the shard has no valid login values. Prosody and Jicofo are then neither created nor changed.
    pub(super) login_values: Option<LoginValues>,
    pub(super) status: ShardStatus,
    pub(super) published_state: Option<ShardState>,
    pub(super) observation: ShardObservation,
}

impl<'a> ShardReconciler<'a> {
    pub(super) async fn new(
        context: &'a Context,
        found: InForce<JitsiShard>,
        owner: OwnerState,
    ) -> Result<Self, Error> {
        let InForce { resource: shard, mut model, rejection, revision } = found;
        let name = shard.name_any();
        let namespace = shard.namespace().unwrap_or_default();

        let kinds = context.kinds().await?;
        let selector = format!("{SHARD_LABEL}={name}");
        let mut live = LiveObjects::list(&context.client, &namespace, &shard_kinds(kinds), &selector).await?.trimmed();

        let part = |group: &str, kind: &str, part| (GroupVersionKind::gvk(group, "v1", kind), build::name(&name, part));
        let mut essential_objects = vec![
            part("", "Service", Component::Web),
            part("apps", "Deployment", Component::Web),
            part("apps", "Deployment", Component::Jicofo),
            part("apps", "StatefulSet", Component::Prosody),
        ];
        if let Some(model) = &model {
            essential_objects.push((GroupVersionKind::gvk("", "v1", "Secret"), model.secret.clone()));
        }
        live.look_for(&context.client, &namespace, &essential_objects).await?;
        let passwords = model.as_ref().and_then(|model| live.typed("Secret", &model.secret));
        live.retain_own(&Owner::of(&*shard));
        if let Some(outside) = model.as_mut().and_then(|model| model.outside.as_mut()) {
            outside.keep_node_ports(live.typed("Service", &build::name(&name, Component::Outside)));
        }
        context.fleet.refusals.find_refused_pods(&context.client, &mut live, context.now()).await;

        let status = shard.status.clone().unwrap_or_default();
        let published_state = own_published_state(&shard, &live);
        let mut observation = observation::observe_shard(context, &shard, &owner, &live, published_state).await?;

        // A ready Prosody may still have an earlier login, so a shard is first announced when it runs its own spec.
        if let Some(model) = &model
            && published_state.is_none()
            && status.state.is_none()
        {
            observation.health.prosody &= runs_spec(&live, model);
        }

        // If polling Jicofo fails, assume that an occupied shard still has calls as long as the Jicofo and Prosody pods
        // are ready. A failed poll does not show that the calls have ended, but a failed pod does.
        let ready = observe::component_health(&live, &name);
        let has_conferences =
            observation.reports.as_ref().is_some_and(|reports| matches!(reports.conferences, Ok(1..)));
        live.has_calls = has_conferences || observation.occupied && ready.jicofo && ready.prosody;

        let mut reconciler = Self {
            context,
            shard,
            owner,
            kinds,
            live,
            model,
            rejection,
            revision,
            passwords,
            login_values: None,
            status,
            published_state,
            observation,
        };

        // For the same reason, a shard that restarts in place is unavailable until its new Prosody is ready.
        let was_available = false_since(&reconciler.status.conditions, kinds::SIGNALLING).is_none();
        let is_available =
            !reconciler.is_restart_requested() && (was_available || has_new_prosody(&reconciler.live, &name));
        reconciler.observation.health.prosody &= is_available;

        reconciler.login_values = reconciler.read_login_values().await?;
        Ok(reconciler)
    }

    /// Returns the signalling revision (the checksum of their settings) with which Prosody and Jicofo are running.
    pub(super) fn running_revision(&self) -> Option<String> {
        match (&self.owner, self.status.signalling_revision.as_deref()) {
            // Use the revision in the status for a Jitsi's shard, because the Jitsi uses the same value to decide
            // whether to replace the shard.
            (OwnerState::Alive(_) | OwnerState::Gone, Some(decided)) => Some(decided.to_owned()),
            // Otherwise read the revision from the workloads. A shard that was restored from a backup has no status. In
            // a standalone shard, the revision in the status may never have been applied, and participants may have
            // joined since it was recorded.
            (_, decided) => observe::signalling_revision(&self.live, &self.shard.name_any(), decided),
        }
    }

    pub(super) fn eviction(&self) -> Eviction {
        let announced = self.published_state.is_some();
        let cordoned_since = true_since(&self.status.conditions, kinds::CORDONED);
        let cordoned_for = cordoned_since.map(|since| elapsed(since, self.context.now()));

        Eviction {
            in_use: announced && self.observation.reports.as_ref().is_none_or(|reports| reports.conferences != Ok(0)),
            replaceable: announced && matches!(self.owner, OwnerState::Alive(_)) && self.observation.cordoned.is_some(),
            cordoned_for: cordoned_for.unwrap_or_default(),
            has_no_other_node: observe::placement::has_no_other_node(&self.observation.pods),
        }
    }

    /// Returns the group statuses that the group reconciler wrote.
    pub(super) fn status_groups(&self) -> impl Iterator<Item = &GroupStatus> {
        self.status.groups.iter()
    }
}

/// Returns the state that this shard has published. A new shard can find the web Service of an earlier shard with its
/// name, which the garbage collector has not deleted yet.
fn own_published_state(shard: &JitsiShard, live: &LiveObjects) -> Option<ShardState> {
    let name = shard.name_any();
    let service = live.get("Service", &build::name(&name, Component::Web))?;

    let is_inherited = apply::ownership::earlier_shard(&service.metadata, &shard.metadata).is_some();
    if is_inherited && !has_finalizer(shard.finalizers()) {
        return None;
    }

    observe::published_state(live, &name)
}

/// Returns whether Prosody and Jicofo have the desired settings, and Prosody has restarted with them.
fn runs_spec(live: &LiveObjects, model: &ShardModel) -> bool {
    let is_applied = observe::signalling_revision(live, &model.name, None) == Some(build::signalling_revision(model));
    is_applied && has_new_prosody(live, &model.name)
}

/// Returns whether Prosody's pod is ready, and has the template of its StatefulSet.
fn has_new_prosody(live: &LiveObjects, shard: &str) -> bool {
    let prosody = live.get("StatefulSet", &build::name(shard, Component::Prosody));
    prosody.is_some_and(|prosody| is_rolled_out("StatefulSet", prosody))
}
