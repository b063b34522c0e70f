//! Reconciler for a JitsiShard.
//!
//! The controller can crash after any write, so writes happen in this order:
//! 1. The finalizer, before the shard is published to the proxies. Until then there is nothing to drain.
//! 2. The status, which holds the drain state, before the proxies learn that a shard is ready again.
//! 3. The objects, including the state label on the web Service that the proxies read.
//!
//! When a deleted shard has finished draining, step 3 instead removes the finalizer. That write fails if the shard's
//! resourceVersion has changed since the shard was found to be empty. No objects are applied then, so that a rejected
//! write cannot block the deletion.

mod cordon;
mod evacuation;
mod finalizer;
mod login;
mod objects;
mod observation;
mod reconciler;
mod report;
mod rollout;
mod visitors;
mod web_scaling;

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use kube::{Resource, ResourceExt, core::DeserializeGuard, runtime::controller::Action};

pub use self::finalizer::release_shards_if_terminating;
use self::reconciler::ShardReconciler;
use super::{
    Context, Error, in_force, in_force::Access, requeue::RESYNC_INTERVAL, retained, status, status::COUNTS_INTERVAL,
};
use crate::{
    api::{JitsiShard, Phase, ShardStatus},
    apply::ownership,
    build,
    build::{Component, name, signalling_revision, without_module},
    kube_client::pass,
    observe,
    observe::OwnerState,
    plan::{
        Note,
        cordon::{node_deadline, time_to_drain},
        drain,
        drain::{DrainState, Progress},
        shard,
        shard::{Change, Signalling, View},
        shards::Health,
    },
    status::{conditions, kinds, true_since},
};

/// Drain deadline for a shard that has no valid spec to take the deadline from.
const FALLBACK_DRAIN_DEADLINE: Duration = Duration::from_secs(4 * 3600);
/// Requeue interval while a component is not ready. This loop does not watch pods, so it polls for the cause.
const NOT_READY_INTERVAL: Duration = Duration::from_secs(10);

/// Reconciles one shard.
///
/// # Errors
/// Fails if a request to the API server fails. The next reconcile continues from the current state.
pub async fn reconcile(object: Arc<DeserializeGuard<JitsiShard>>, context: Arc<Context>) -> Result<Action, Error> {
    let Some(found) = in_force::read::<JitsiShard>(&context, object.meta(), Access::ReadWrite).await? else {
        return Ok(Action::await_change());
    };

    let shard = &*found.resource;
    let deleting = shard.metadata.deletion_timestamp.is_some();
    if deleting && !finalizer::has_finalizer(shard.finalizers()) {
        return Ok(Action::await_change());
    }

    // Switch to fresh reads at once instead of trying the watch cache first. If the reconcile had to be repeated after
    // polling an unresponsive Jicofo, it would wait for the timeout twice and react later to the failure.
    if deleting || context.fleet.focus_watch.is_unresponsive(&shard.uid().unwrap_or_default()) {
        pass::restart_if_cached().await;
    }

    let owner = observe::owner(&context.client, shard).await?;
    // No drain is needed if the Jitsi is gone: its proxies are deleted with it, so the shard is unreachable. A shard
    // that remains only for its recordings has nothing left to drain either.
    if deleting && (matches!(owner, OwnerState::Gone) || retained::is_retained(shard)) {
        return finish_deletion(&context, shard, shard.resource_version()).await;
    }
    if ownership::is_collected(&shard.metadata) {
        let text = "The shard was deleted with foreground propagation, which ends its conferences without a drain.";
        context.events.publish(&shard.object_ref(&()), &[Note::warning("NotDrained", text)]).await;
        return finish_deletion(&context, shard, shard.resource_version()).await;
    }

    ShardReconciler::new(&context, found, owner).await?.run().await
}

/// Removes the finalizer from a deleted shard that needs no further drain, so that Kubernetes can remove the shard.
/// While the shard holds recordings, the finalizer stays, unless the namespace is being deleted. The write fails if the
/// shard's resourceVersion is no longer `version`.
async fn finish_deletion(context: &Context, shard: &JitsiShard, version: Option<String>) -> Result<Action, Error> {
    if retained::retain(context, shard, version.clone()).await? {
        if !finalizer::is_namespace_terminating(&context.client, &shard.namespace().unwrap_or_default()).await? {
            return Ok(Action::requeue(COUNTS_INTERVAL));
        }
        tracing::warn!(shard = shard.name_any(), "the namespace is being deleted with recordings that are not stored");
    }

    finalizer::remove_finalizer(context, shard, version).await?;
    Ok(Action::await_change())
}

impl ShardReconciler<'_> {
    async fn run(self) -> Result<Action, Error> {
        let context = self.context;
        let shard = &*self.shard;
        let name = shard.name_any();
        let now = context.now();

        let deleting = shard.metadata.deletion_timestamp.is_some();
        let paused = shard.spec.conduct.paused || shard.spec.conduct.suspend;
        let should_drain = !paused && (shard.spec.drain || deleting);
        let announced = !self.is_dismantled() && (self.published_state.is_some() || self.status.state.is_some());

        let drain_state = DrainState {
            started: self.status.drain_started_at.as_ref().map(|time| time.0),
            quiet_since: self.status.empty_since.as_ref().map(|time| time.0),
            over: self.status.phase == Some(Phase::Drained),
        };
        let drain_input = drain::DrainInput {
            wanted: should_drain,
            told: self.published_state,
            announced,
            deadline: self.drain_deadline(now),
            reports: self.observation.reports.as_ref(),
            now,
        };

        let mut drain = if paused {
            drain::hold(drain_state, drain_input.deadline)
        } else {
            drain::evaluate(drain_state, &drain_input)
        };
        let evacuation = self.evacuate(&mut drain, &drain_input).await?;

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

        let is_standing_by = shard.spec.standby && !should_drain && !paused && view.is_up();
        if is_standing_by {
            drain.progress = drain::standing_by(&drain_input, self.observation.shard_pods.recordings);
        }

        if should_drain {
            // A draining shard that is marked down is deleted without Jicofo's confirmation that it is empty, so a
            // brief failure must not mark it down. A shard is marked down only if `elsewhere` is true, so set that only
            // once the shard counts as lost.
            view.elsewhere = Health::of(shard, now) == Health::Lost;
        } else if shard::state(&view) != shard::state(&View { elsewhere: false, ..view }) {
            view.elsewhere = observation::elsewhere(context, shard).await?;
        }

        // A shard that was never published to the proxies does not need a state label while it is being removed.
        let state = if should_drain && !announced { None } else { drain.state().or(shard::state(&view)) };

        let held = finalizer::has_finalizer(shard.finalizers());
        let uses_finalizer = held || state.is_some();
        let may_be_terminating = deleting || !held || !self.observation.health.signalling();
        let must_check_namespace = uses_finalizer && may_be_terminating;
        if must_check_namespace && finalizer::is_namespace_terminating(&context.client, &self.namespace()).await? {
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

        let objects = self.desired_objects(state);
        let rollout = self.rollout(objects.as_deref(), &signalling);
        let mut status = self.status(&view, &drain, state, &signalling, visitor_nodes.as_ref(), &rollout);
        let evacuation = Vec::from_iter(evacuation);
        status.conditions.extend(conditions(&self.status.conditions, evacuation, shard.metadata.generation, now));

        let mut notes = std::mem::take(&mut drain.notes);
        notes.extend(self.notes(&status));

        // The group reconciler owns `status.groups`, so that field is neither compared nor written here.
        let before = shard.status.clone().map(|before| ShardStatus { groups: Vec::new(), ..before });
        let written = status::write(context, shard, before.as_ref(), &status).await?;
        context.events.publish(&shard.object_ref(&()), &notes).await;

        if deleting && drain.progress.is_over() {
            return finish_deletion(context, shard, written).await;
        }

        if !paused {
            let result = self.write_objects(objects, state, &signalling).await;
            context.fleet.refusals.record_objects(&shard.uid().unwrap_or_default(), &result, now);
            match result {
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
            _ if rollout.pending().is_some() && !paused => NOT_READY_INTERVAL,
            (_, Some(Phase::Ready | Phase::Spare)) => COUNTS_INTERVAL,
            _ => RESYNC_INTERVAL,
        }))
    }

    /// Returns whether the shard no longer runs and cannot be rebuilt from its spec, so that there is nothing to drain.
    /// This happens when deleting a namespace removes the Secret that the spec refers to.
    fn is_dismantled(&self) -> bool {
        let service = name(&self.shard.name_any(), Component::Web);
        self.rejection.is_some() && self.observation.health.none() && self.live.get("Service", &service).is_none()
    }

    fn drain_deadline(&self, now: Timestamp) -> Duration {
        let Some(model) = &self.model else { return FALLBACK_DRAIN_DEADLINE };
        let cordoned = self.observation.cordoned.as_ref().filter(|cordoned| !cordoned.signalling_nodes.is_empty());
        let of_node = cordoned.and_then(|cordoned| node_deadline(cordoned.interrupted, model.node_drain_deadline));
        let Some(of_node) = of_node else { return model.drain_deadline };

        let announced = true_since(&self.status.conditions, kinds::CORDONED).unwrap_or(now);
        let started = self.status.drain_started_at.as_ref().map_or(now, |time| time.0);

        time_to_drain(of_node, announced, started).min(model.drain_deadline)
    }

    fn namespace(&self) -> String {
        self.shard.namespace().unwrap_or_default()
    }

    fn signalling(&self, announced: bool) -> Signalling {
        let Some(model) = &self.model else { return Signalling::Apply };
        let wanted = signalling_revision(model);
        let running = self.running_revision();

        // With `disableGracefulUpgrade`, the user's changes are applied at once and may interrupt conferences. That
        // does not extend to a new version of Prosody's shard module, which comes with an update of the controller. The
        // Jitsi does not replace the shard in this mode, so that change waits until the shard is empty, as in a
        // standalone shard.
        let has_same_spec = running.as_deref().map(without_module) == Some(without_module(&wanted));

        // A standalone shard without any ready workload has nothing to interrupt. A Jitsi's shard still keeps what has
        // worked, because it may only be restarting, and is replaced otherwise.
        let owned = model.graceful_upgrade && matches!(self.owner, OwnerState::Alive(_));
        let is_stopped = !owned && self.observation.health.none();

        shard::signalling(&Change {
            running: if is_stopped { None } else { running.as_deref() },
            wanted: &wanted,
            at_once: !model.graceful_upgrade && !has_same_spec,
            owned,
            announced,
            conferences: self.observation.reports.as_ref().map(|reports| &reports.conferences),
        })
    }
}
