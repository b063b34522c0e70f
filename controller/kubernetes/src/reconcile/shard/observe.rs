//! Reads everything on which the decision about a shard depends.

use std::{collections::BTreeMap, time::Duration};

use controller_api::{GroupKind, GroupStatus, JitsiShard, SHARD_LABEL, ShardState, ShardStatus};
use controller_objects::{
    build::{self, Component, login::LoginValues},
    kinds::shard_kinds,
    model::{Owner, ShardModel},
};
use controller_plan::{cordon::Eviction, elapsed};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{ResourceExt, api::ObjectMeta, core::GroupVersionKind};

use super::{
    activity::{self, Activity},
    decide::{ShardDecision, decide},
    finalizer::{has_finalizer, is_namespace_terminating},
};
use crate::{
    apply::{self, LiveObjects, ownership},
    kube_client::reader::Reader,
    observe::{self, OwnerState, rollout::is_rolled_out},
    reconcile::{
        Context, Error,
        in_force::{self, Access, Found, InForce, Malformed},
        refusal::Subject,
        retained::{self, Remains},
        runner::Observation,
        stored_state::StateUpdate,
    },
    status::{Rejection, false_since, kinds, true_since},
};

pub(super) enum Observed {
    /// The shard no longer exists, or is about to disappear.
    Gone,
    Malformed(Box<Malformed>),
    /// The shard is deleted, and a drain is either needless or impossible.
    Undrainable {
        shard: Box<JitsiShard>,
        remains: Remains,
        /// Whether the garbage collector ends the shard's conferences.
        was_collected: bool,
        now: Timestamp,
    },
    Running(Box<ShardObservation>, StateUpdate),
}

impl Observation for Observed {
    type Decision = ShardDecision;

    /// If the reconcile had to be repeated after polling an unresponsive Jicofo, it would wait for the timeout twice
    /// and react later to the failure.
    fn is_urgent(context: &Context, shard: &ObjectMeta) -> bool {
        shard.deletion_timestamp.is_some()
            || context.state.jicofo.is_unresponsive(shard.uid.as_deref().unwrap_or_default())
    }

    async fn read(context: &Context, reader: &Reader, meta: &ObjectMeta) -> Result<Self, Error> {
        let mut found = match in_force::read::<JitsiShard>(context, reader, meta, Access::ReadWrite).await? {
            Found::Gone => return Ok(Self::Gone),
            Found::Malformed(malformed) => return Ok(Self::Malformed(malformed)),
            Found::InForce(found) => found,
        };

        let shard = &*found.resource;
        let deleting = shard.metadata.deletion_timestamp.is_some();
        if deleting && !has_finalizer(shard.finalizers()) {
            return Ok(Self::Gone);
        }

        let owner = observe::owner(reader, shard).await?;
        // No drain is needed if the Jitsi is gone: its proxies are deleted with it, so the shard is unreachable. A
        // shard that remains only for its recordings has nothing left to drain either.
        let is_unreachable = deleting && (matches!(owner, OwnerState::Gone) || retained::is_retained(shard));
        if is_unreachable || ownership::is_collected(&shard.metadata) {
            let mut remains = Remains::read(reader, shard, None).await?;
            if remains.holds_recordings() {
                let namespace = shard.namespace().unwrap_or_default();
                remains.is_namespace_ending = is_namespace_terminating(&context.client, &namespace).await?;
            }
            if remains.is_namespace_ending {
                tracing::warn!(shard = meta.name, "the namespace is being deleted with recordings that are not stored");
            }

            let (shard, now) = (found.resource, context.now());
            return Ok(Self::Undrainable { shard, remains, was_collected: !is_unreachable, now });
        }

        let state_update = std::mem::take(&mut found.state_update);
        Ok(Self::Running(Box::new(ShardObservation::read(context, reader, found, owner).await?), state_update))
    }

    fn decide(self) -> ShardDecision {
        decide(self)
    }
}

/// A shard with its objects and pods.
pub(super) struct ShardObservation {
    pub(super) now: Timestamp,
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
    pub(super) activity: Activity,
    /// The other shards that could take this shard's rooms. They are read only if the plan depends on them.
    pub(super) alternatives: Vec<JitsiShard>,
    /// The recordings of a deleted shard. `None` if the shard is not deleted.
    pub(super) remains: Option<Remains>,
    pub(super) is_namespace_ending: bool,
    /// Why the API server refused the latest write of the shard's objects.
    pub(super) refused_write: Option<String>,
    pub(super) refused_groups: BTreeMap<GroupKind, String>,
    /// What the shard waits for while the proxies refuse it.
    pub(super) refused_by_proxies: Option<String>,
    /// The time since this leader last wrote the status.
    pub(super) counts_age: Option<Duration>,
}

impl ShardObservation {
    async fn read(
        context: &Context,
        reader: &Reader,
        found: InForce<JitsiShard>,
        owner: OwnerState,
    ) -> Result<Self, Error> {
        let InForce { resource: shard, mut model, rejection, revision, .. } = found;
        let name = shard.name_any();
        let namespace = shard.namespace().unwrap_or_default();
        let uid = shard.uid().unwrap_or_default();

        let kinds = context.kinds(reader).await?;
        let selector = format!("{SHARD_LABEL}={name}");
        let mut live = LiveObjects::list(reader, &namespace, &shard_kinds(kinds), &selector).await?.trimmed();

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
        live.look_for(reader, &namespace, &essential_objects).await?;
        let passwords = model.as_ref().and_then(|model| live.typed("Secret", &model.secret));
        live.retain_own(&Owner::of(&*shard));
        if let Some(outside) = model.as_mut().and_then(|model| model.outside.as_mut()) {
            outside.keep_node_ports(live.typed("Service", &build::name(&name, Component::Outside)));
        }
        context.state.refusals.find_refused_pods(&context.client, &mut live, context.now()).await;

        let status = shard.status.clone().unwrap_or_default();
        let published_state = own_published_state(&shard, &live);
        let mut activity = activity::read(context, reader, &shard, &owner, &live, published_state).await?;

        // A ready Prosody may still have an earlier login, so a shard is first announced when it runs its own spec.
        if let Some(model) = &model
            && published_state.is_none()
            && status.state.is_none()
        {
            activity.health.prosody &= runs_spec(&live, model);
            // The proxies find the shard through its web Service, which the API server may have refused.
            activity.health.web &= live.get("Service", &build::name(&name, Component::Web)).is_some();
        }

        // If polling Jicofo fails, assume that an occupied shard still has calls as long as the Jicofo and Prosody pods
        // are ready. A failed poll does not show that the calls have ended, but a failed pod does.
        let ready = observe::component_health(&live, &name);
        let has_conferences = activity.reports.as_ref().is_some_and(|reports| matches!(reports.conferences, Ok(1..)));
        live.has_calls = has_conferences || activity.occupied && ready.jicofo && ready.prosody;

        let now = context.now();
        let mut observation = Self {
            now,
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
            activity,
            alternatives: Vec::new(),
            remains: None,
            is_namespace_ending: false,
            refused_write: context.state.refusals.get(&uid, Subject::Objects),
            refused_groups: context.state.refusals.of_groups(&uid),
            refused_by_proxies: context.state.refused_shards.get(&uid),
            counts_age: context.state.counts_written(&uid, now),
        };

        // For the same reason, a shard that restarts in place is unavailable until its new Prosody is ready.
        let was_available = false_since(&observation.status.conditions, kinds::SIGNALLING).is_none();
        let is_available =
            !observation.is_restart_requested() && (was_available || has_new_prosody(&observation.live, &name));
        observation.activity.health.prosody &= is_available;

        observation.read_dependencies(context, reader).await?;
        Ok(observation)
    }

    /// Reads what matters only in some states of the shard.
    async fn read_dependencies(&mut self, context: &Context, reader: &Reader) -> Result<(), apply::Error> {
        self.login_values = self.read_login_values(reader, &context.defaults).await?;
        if self.depends_on_alternatives() {
            self.alternatives = activity::alternatives(reader, &self.shard).await?;
        }

        // A shard without a finalizer gets one when it is published, which needs a fresh observation.
        let may_lose_namespace = if has_finalizer(self.shard.finalizers()) {
            self.is_deleting() || !self.activity.health.signalling()
        } else {
            reader.is_fresh() && self.plan(true).state.is_some()
        };
        if may_lose_namespace {
            let namespace = self.shard.namespace().unwrap_or_default();
            self.is_namespace_ending = is_namespace_terminating(&context.client, &namespace).await?;
        }

        // This comes last, so that it includes each recording that started before Jicofo was found to be empty.
        if self.is_deleting() {
            self.remains = Some(Remains::read(reader, &self.shard, Some(&self.live)).await?);
        }
        Ok(())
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
        let cordoned_for = cordoned_since.map(|since| elapsed(since, self.now));

        Eviction {
            in_use: announced && self.activity.reports.as_ref().is_none_or(|reports| reports.conferences != Ok(0)),
            replaceable: announced && matches!(self.owner, OwnerState::Alive(_)) && self.activity.cordoned.is_some(),
            cordoned_for: cordoned_for.unwrap_or_default(),
            has_no_other_node: observe::placement::has_no_other_node(&self.activity.pods),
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

    let is_inherited = ownership::earlier_shard(&service.metadata, &shard.metadata).is_some();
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
