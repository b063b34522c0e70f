//! Reconciler for a JitsiShard.
//!
//! The controller can crash after any write, so writes happen in this order:
//! 1. The finalizer, before the shard is published to the proxies. Until then there is nothing to drain.
//! 2. The status, which holds the drain state, before the proxies learn that a shard is ready again.
//! 3. The objects, including the state label on the web Service that the proxies read.
//!
//! When a deleted shard has finished draining, step 3 instead removes the finalizer, with the resourceVersion that was
//! found empty as a precondition. No objects are applied then, so that a rejected write cannot block the deletion.

mod cordon;
mod finalizer;
mod observation;
mod reconciler;
mod report;
mod visitors;
mod web_scaling;

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::apps::v1::DaemonSet;
use kube::{Api, Resource, ResourceExt, api::Patch, core::DeserializeGuard, runtime::controller::Action};
use serde_json::json;

pub use self::finalizer::release_shards_if_terminating;
use self::reconciler::ShardReconciler;
use super::{
    Context, Error,
    groups::balancer::delete_if_unused,
    malformed::parsed_or_report,
    requeue::RESYNC_INTERVAL,
    status::{self, COUNTS_INTERVAL},
};
use crate::{
    api::{GroupKind, JitsiShard, Phase, SHARD_LABEL, SHARD_STATE_LABEL, ShardState, ShardStatus},
    apply::{self, MANAGER, apply, patching, prune, read, write},
    build::{self, Component, Secrets, ShardInput, name, signalling_revision},
    observe::{self, OwnerState},
    plan::{
        drain::{self, DrainState, Progress},
        shard::{self, Change, Signalling, View},
    },
    validate::{self, ShardModel},
};

/// Drain deadline for a shard whose spec is invalid.
const FALLBACK_DRAIN_DEADLINE: Duration = Duration::from_secs(4 * 3600);
/// Requeue interval while a component is not ready. This loop does not watch pods, so it polls for the cause.
const NOT_READY_INTERVAL: Duration = Duration::from_secs(10);

/// Reconciles one shard.
///
/// # Errors
/// Fails if a request to the API server fails. The next reconcile continues from the current state.
pub async fn reconcile(object: Arc<DeserializeGuard<JitsiShard>>, context: Arc<Context>) -> Result<Action, Error> {
    let cached = parsed_or_report(&context, &object).await?;
    let (name, namespace) = (cached.name_any(), cached.namespace().unwrap_or_default());
    let api: Api<JitsiShard> = Api::namespaced(context.client.clone(), &namespace);
    let Some(shard) = read("get the JitsiShard", api.get_opt(&name)).await? else {
        return Ok(Action::await_change());
    };
    let deleting = shard.metadata.deletion_timestamp.is_some();
    if deleting && !finalizer::has_finalizer(shard.finalizers()) {
        return Ok(Action::await_change());
    }
    let owner = observe::owner(&context.client, &shard).await?;
    if deleting && matches!(owner, OwnerState::Gone) {
        // The proxies are deleted with the Jitsi, so the shard is unreachable and needs no drain.
        finalizer::remove_finalizer(&context, &shard, shard.resource_version()).await?;
        return Ok(Action::await_change());
    }
    ShardReconciler::new(&context, shard, owner).await?.run().await
}

impl ShardReconciler<'_> {
    async fn run(self) -> Result<Action, Error> {
        let (context, shard) = (self.context, &self.shard);
        let (name, now) = (shard.name_any(), context.now());
        let deleting = shard.metadata.deletion_timestamp.is_some();
        let paused = shard.spec.conduct.paused || shard.spec.conduct.suspend;
        let should_drain = !paused && (shard.spec.drain || deleting);
        let announced = !self.is_lost() && (self.published_state.is_some() || self.status.state.is_some());
        let drain_state = DrainState {
            started: self.status.drain_started_at.as_ref().map(|time| time.0),
            quiet_since: self.status.empty_since.as_ref().map(|time| time.0),
            over: self.status.phase == Some(Phase::Drained),
        };
        let drain_input = drain::DrainInput {
            wanted: should_drain,
            told: self.published_state,
            announced,
            deadline: self.model.as_ref().map_or(FALLBACK_DRAIN_DEADLINE, |model| model.drain_deadline),
            reports: self.observation.reports.as_ref(),
            now,
        };
        let mut drain = if paused {
            drain::hold(drain_state, drain_input.deadline)
        } else {
            drain::evaluate(drain_state, &drain_input)
        };
        let signalling = self.signalling(announced);
        let visitor_nodes = self.visitor_nodes(signalling == Signalling::Apply && !paused);
        let mut view = View {
            answers: self.observation.health,
            told: self.published_state,
            silent_since: self.observation.silent_since,
            occupied: self.observation.occupied,
            bridges_run: self.observation.bridges_run,
            bridges_stopping: self.observation.stopping_bridges > 0,
            awaits_visitor_nodes: !announced && visitor_nodes.as_ref().is_some_and(|nodes| !nodes.all_ready()),
            elsewhere: true,
            draining: should_drain,
            standby: shard.spec.standby,
            paused,
            complete: self.live.get("StatefulSet", &build::name(&name, Component::Prosody)).is_some(),
            now,
        };
        if shard.spec.standby && !should_drain && !paused && view.is_up() {
            drain.progress = drain::standing_by(&drain_input, self.observation.shard_pods.recordings);
        }
        if shard::state(&view) != shard::state(&View { elsewhere: false, ..view }) {
            view.elsewhere = observation::elsewhere(context, shard).await?;
        }
        // A shard that was never published to the proxies does not need a state label while it is being removed.
        let state = if should_drain && !announced { None } else { drain.state().or(shard::state(&view)) };
        let held = finalizer::has_finalizer(shard.finalizers());
        let may_be_terminating = deleting || !held || !self.observation.health.signalling();
        if (held || state.is_some())
            && may_be_terminating
            && finalizer::is_namespace_terminating(&context.client, &self.namespace()).await?
        {
            if held {
                finalizer::remove_finalizer(context, shard, shard.resource_version()).await?;
            }
            return Ok(Action::await_change());
        }
        if !held && state.is_some() {
            finalizer::add_finalizer(context, shard).await?;
            // Adding the finalizer triggers another reconcile.
            return Ok(Action::requeue(Duration::from_secs(1)));
        }
        let status = self.status(&view, &drain, state, &signalling, visitor_nodes.as_ref());
        let mut notes = std::mem::take(&mut drain.notes);
        notes.extend(self.notes(&status));

        // The group reconciler owns `groups`, so they are neither compared nor written here.
        let before = shard.status.clone().map(|before| ShardStatus { groups: Vec::new(), ..before });
        let written = status::write(context, shard, before.as_ref(), &status).await?;
        context.events.publish(&shard.object_ref(&()), &notes).await;
        if deleting && drain.progress.is_over() {
            finalizer::remove_finalizer(context, shard, written).await?;
            return Ok(Action::await_change());
        }
        if !paused {
            match self.write_objects(state, &signalling).await {
                // The whole namespace is being deleted, including Prosody and Jicofo.
                Err(Error::Apply(error)) if error.is_namespace_ending() => {
                    finalizer::remove_finalizer(context, shard, written).await?;
                    return Ok(Action::await_change());
                }
                result => result?,
            }
        }
        Ok(Action::requeue(match (&drain.progress, status.phase) {
            (Progress::Waiting(_), _) => drain::POLL_INTERVAL,
            (_, Some(Phase::Degraded)) => view.look_again().clamp(Duration::from_secs(1), NOT_READY_INTERVAL),
            (_, Some(Phase::Starting)) => NOT_READY_INTERVAL,
            (_, Some(Phase::Ready | Phase::Spare)) => COUNTS_INTERVAL,
            _ => RESYNC_INTERVAL,
        }))
    }

    /// Returns whether the shard no longer runs and cannot be rebuilt from its spec, so that there is nothing to drain.
    /// This happens when deleting a namespace removes the Secret that the spec refers to.
    fn is_lost(&self) -> bool {
        let service = name(&self.shard.name_any(), Component::Web);
        self.model.is_err() && self.observation.health.none() && self.live.get("Service", &service).is_none()
    }

    fn namespace(&self) -> String {
        self.shard.namespace().unwrap_or_default()
    }

    fn signalling(&self, announced: bool) -> Signalling {
        let Ok(model) = &self.model else { return Signalling::Apply };
        let wanted = signalling_revision(model);
        let decided = self.status.signalling_revision.as_deref();
        let running = match self.owner {
            // Use the revision of the running workloads. The revision in the status may never have been applied, and
            // participants may have joined since it was recorded.
            OwnerState::None => observe::signalling_revision(&self.live, &self.shard.name_any(), decided),
            // The Jitsi uses the revision in the status to decide whether to replace the shard.
            OwnerState::Alive(_) | OwnerState::Gone => decided.map(str::to_owned),
        };
        shard::signalling(&Change {
            // If no workload is ready, no revision is running, whatever was applied earlier.
            running: running.as_deref().filter(|_| !self.observation.health.none()),
            wanted: &wanted,
            at_once: !model.graceful_upgrade,
            owned: matches!(self.owner, OwnerState::Alive(_)),
            announced,
            conferences: self.observation.reports.as_ref().map(|reports| &reports.conferences),
        })
    }

    async fn write_objects(&self, state: Option<ShardState>, held: &Signalling) -> Result<(), Error> {
        let (context, name) = (self.context, self.shard.name_any());
        let Ok(model) = &self.model else { return self.publish_state(state).await };
        let model = &*web_scaling::with_current_replicas(model, &self.live);
        let existing = self.live.typed("Secret", &model.secret);
        let secrets = Secrets::keep_or_generate(existing.as_ref(), &mut crate::random::generator());
        let in_use = self.eviction().is_refused();
        let running = self.live.typed("StatefulSet", &build::name(&name, Component::Prosody));
        let running = running.as_ref();
        let mut objects =
            build::shard(ShardInput { model, secrets: &secrets, state, in_use, running, kinds: self.kinds });
        if model.web.external_scaling {
            web_scaling::release_replicas(context, model, &self.live, &mut objects.web).await?;
        } else {
            let cordoned = self.observation.cordoned.as_ref().map_or(0, |cordoned| cordoned.web_pods);
            build::add_web_replicas(&mut objects.web, cordoned);
        }
        objects.bridges = objects.bridges.map(|desired| self.without_needless_restart(desired, model));
        let together = objects.held_together();
        let keeps = |object: &build::Object| {
            let waits = || {
                together.iter().any(|one| **one == *object) && self.live.get(&object.kind(), object.name()).is_some()
            };
            matches!(held, Signalling::Hold(_)) && (waits() || self.depends_on_prosody_restart(object))
        };
        let all = objects.all();
        let old = self.old_bridges(model);
        let due: Vec<_> = all.iter().copied().filter(|object| !keeps(object)).collect();
        let (client, leadership) = (&context.client, &context.leadership);
        let written = apply(client, leadership, &self.live, &due).await?;
        let deleted = if matches!(held, Signalling::Hold(_)) {
            0
        } else {
            let mut kept = all;
            kept.extend(&old);
            let scope = (model.namespace.as_str(), name.as_str(), &*format!("{SHARD_LABEL}={name}"));
            delete_if_unused(context, &self.live, &kept, scope).await?;
            prune(client, leadership, &self.live, &self.shard.uid().unwrap_or_default(), &kept).await?
        };
        if written + deleted > 0 {
            tracing::info!(shard = name, written, deleted, "applied changes");
        }
        Ok(())
    }

    /// Leaves the preStop hook of an existing bridge DaemonSet unchanged until another change restarts the DaemonSet's
    /// pods.
    ///
    /// The controller cannot drain these pods, and they may have no hook. Restarting them only to add the hook would
    /// drop the calls that the hook is meant to protect.
    fn without_needless_restart(&self, desired: build::Object, model: &ShardModel) -> build::Object {
        let unchanged = self.live.typed::<DaemonSet>("DaemonSet", desired.name()).and_then(|existing| {
            let candidate = build::with_existing_stop_hook(&desired, &existing, &model.bridges)?;
            let applied = existing.annotations().get(apply::CHECKSUM)?;
            (*applied == build::checksum(&candidate.document())).then_some(candidate)
        });
        unchanged.unwrap_or(desired)
    }

    /// Returns the bridge Deployment or DaemonSet of an earlier strategy if that workload must still be kept. The
    /// workload is pruned once a new bridge is ready, or once no new bridge can start because the old pods occupy the
    /// nodes. Old pods that have a preStop hook then wait for their conferences to end.
    fn old_bridges(&self, model: &ShardModel) -> Vec<build::Object> {
        let mut groups = self.status_groups();
        let replaced = groups.any(|group| {
            group.kind == GroupKind::Jvb && (group.ready > 0 || group.limited.is_some() || group.desired == 0)
        });
        if replaced || model.bridges.strategy == validate::Strategy::Daemonset {
            return Vec::new();
        }
        let name = name(&model.name, Component::Jvb);
        let kinds = ["Deployment", "DaemonSet"].into_iter();
        kinds.filter_map(|kind| self.live.get(kind, &name)).cloned().map(build::Object::from).collect()
    }

    /// Updates only the state label that the proxies read. Nothing else can be applied for a shard with an invalid
    /// spec.
    async fn publish_state(&self, state: Option<ShardState>) -> Result<(), Error> {
        let service = name(&self.shard.name_any(), Component::Web);
        let (Some(state), true) = (state, self.live.get("Service", &service).is_some()) else { return Ok(()) };
        if self.published_state == Some(state) {
            return Ok(());
        }
        let api: Api<k8s_openapi::api::core::v1::Service> =
            Api::namespaced(self.context.client.clone(), &self.namespace());
        let patch = Patch::Merge(json!({"metadata": {"labels": {SHARD_STATE_LABEL: state.as_str()}}}));
        let params = patching(MANAGER);
        let patched = api.patch(&service, &params, &patch);
        write(&self.context.leadership, "label the web Service", patched).await?;
        Ok(())
    }
}
