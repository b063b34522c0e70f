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

mod capacity;
mod cordon;
mod evacuation;
mod finalizer;
mod login;
mod objects;
mod observation;
mod planning;
mod reconciler;
mod recorders;
mod report;
mod rollout;
mod visitors;
mod web_scaling;

use std::{sync::Arc, time::Duration};

use controller_api::{JitsiShard, Phase, ShardStatus};
use controller_objects::build::ShardObjects;
use controller_plan::{
    Note,
    drain::{self, Progress},
};
use kube::{Api, Resource, ResourceExt, api::ObjectMeta, core::DeserializeGuard, runtime::controller::Action};

pub use self::finalizer::release_shards_if_terminating;
use self::{planning::ShardPlan, reconciler::ShardReconciler};
use super::{
    Context, Error,
    in_force::{self, Access},
    requeue::RESYNC_INTERVAL,
    retained,
    status::{self, COUNTS_INTERVAL},
};
use crate::{
    apply::{self, ownership},
    kube_client::pass,
    observe::{self, OwnerState, rollout::Rollout},
};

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
        if self.delete_left_over_objects().await? {
            return Ok(Action::requeue(Duration::from_secs(1)));
        }

        let plan = self.plan().await?;
        if let Some(action) = self.update_finalizer(&plan).await? {
            return Ok(action);
        }

        let objects = self.desired_objects(plan.state);
        let rollout = self.rollout(objects.as_deref(), &plan.signalling);
        let status = self.status(&plan, &rollout);
        let version = self.write_status(&plan, &status).await?;

        if self.is_deleting() && plan.drain.progress.is_over() {
            return finish_deletion(self.context, &self.shard, version).await;
        }
        if let Some(action) = self.apply_objects(objects, &plan, version).await? {
            return Ok(action);
        }

        Ok(Action::requeue(requeue_delay(&plan, status.phase, &rollout)))
    }

    /// Deletes the objects of an earlier shard with this name, without waiting for the garbage collector. Returns
    /// whether there were any. A shard that already has its finalizer was restored from a backup, and keeps them.
    async fn delete_left_over_objects(&self) -> Result<bool, Error> {
        if finalizer::has_finalizer(self.shard.finalizers()) {
            return Ok(false);
        }

        let mut objects = self.live.all().filter(|object| object.metadata.deletion_timestamp.is_none());
        let Some(uid) = objects.find_map(|object| ownership::earlier_shard(&object.metadata, &self.shard.metadata))
        else {
            return Ok(false);
        };

        apply::delete_owned(&self.context.client, &self.context.leadership, &self.live, uid, |_, _| false).await?;
        Ok(true)
    }

    /// Adds the finalizer before the shard is published, and removes it if the namespace is being deleted. Returns an
    /// action if the reconcile must end.
    async fn update_finalizer(&self, plan: &ShardPlan) -> Result<Option<Action>, Error> {
        let Self { context, shard, .. } = self;
        let is_held = finalizer::has_finalizer(shard.finalizers());
        if !is_held && plan.state.is_none() {
            return Ok(None);
        }

        let may_be_terminating = self.is_deleting() || !is_held || !self.observation.health.signalling();
        let namespace = shard.namespace().unwrap_or_default();
        if may_be_terminating && finalizer::is_namespace_terminating(&context.client, &namespace).await? {
            if is_held {
                finalizer::remove_finalizer(context, &**shard, shard.resource_version()).await?;
            }
            return Ok(Some(Action::await_change()));
        }

        if !is_held {
            // Adding the finalizer triggers another reconcile.
            finalizer::add_finalizer(context, shard).await?;
            return Ok(Some(Action::requeue(Duration::from_secs(1))));
        }
        Ok(None)
    }

    /// Writes the status and publishes the events. Returns the shard's resulting resourceVersion.
    async fn write_status(&self, plan: &ShardPlan, status: &ShardStatus) -> Result<Option<String>, Error> {
        let Self { context, shard, .. } = self;

        // The group reconciler owns `status.groups`, so that field is neither compared nor written here.
        let before = shard.status.clone().map(|before| ShardStatus { groups: Vec::new(), ..before });
        let version = match status::write(context, &**shard, before.as_ref(), status).await {
            // The end of a drain also depends on the groups, so it is decided again.
            Err(Error::Apply(error)) if error.is_conflict() && !plan.drain.progress.is_over() => {
                let Some(current) = self.with_current_groups().await? else { return Err(error.into()) };
                status::write(context, &current, before.as_ref(), status).await?
            }
            result => result?,
        };

        let notes = [plan.drain.notes.clone(), self.notes(status)].concat();
        context.events.publish(&shard.object_ref(&()), &notes).await;
        Ok(version)
    }

    /// Reads the shard again, and returns it if only the group reconciler has changed it since the reconcile began.
    async fn with_current_groups(&self) -> Result<Option<JitsiShard>, Error> {
        let api: Api<DeserializeGuard<JitsiShard>> =
            Api::namespaced(self.context.client.clone(), &self.shard.namespace().unwrap_or_default());
        let current = apply::read("get the JitsiShard", api.get_opt(&self.shard.name_any())).await?;

        // The spec is not compared, because each change of it increases the generation.
        let rest = |shard: &JitsiShard| {
            let metadata = ObjectMeta { resource_version: None, managed_fields: None, ..shard.metadata.clone() };
            (metadata, ShardStatus { groups: Vec::new(), ..shard.status.clone().unwrap_or_default() })
        };
        Ok(current.and_then(|current| current.0.ok()).filter(|current| rest(current) == rest(&self.shard)))
    }

    /// Writes the objects, unless the shard is paused. Returns an action if the reconcile must end.
    async fn apply_objects(
        &self,
        objects: Option<Box<ShardObjects>>,
        plan: &ShardPlan,
        version: Option<String>,
    ) -> Result<Option<Action>, Error> {
        let Self { context, shard, .. } = self;
        if plan.view.paused {
            return Ok(None);
        }

        let result = self.write_objects(objects, plan.state, &plan.signalling).await;
        context.fleet.refusals.record_objects(&shard.uid().unwrap_or_default(), &result, plan.view.now);

        match result {
            // The whole namespace is being deleted, including Prosody and Jicofo.
            Err(Error::Apply(error)) if error.is_namespace_ending() => {
                finalizer::remove_finalizer(context, &**shard, version).await?;
                Ok(Some(Action::await_change()))
            }
            result => result.map(|()| None),
        }
    }
}

fn requeue_delay(plan: &ShardPlan, phase: Option<Phase>, rollout: &Rollout) -> Duration {
    if matches!(plan.drain.progress, Progress::Waiting(_)) {
        return drain::POLL_INTERVAL;
    }
    if phase == Some(Phase::Degraded) {
        return plan.view.look_again().clamp(Duration::from_secs(1), NOT_READY_INTERVAL);
    }

    let is_rolling_out = rollout.pending().is_some() && !plan.view.paused;
    if phase == Some(Phase::Starting) || is_rolling_out {
        NOT_READY_INTERVAL
    } else if matches!(phase, Some(Phase::Ready | Phase::Spare)) {
        COUNTS_INTERVAL
    } else {
        RESYNC_INTERVAL
    }
}
