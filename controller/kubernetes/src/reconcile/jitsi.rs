//! Reconciler for a Jitsi resource: manages its shards and the objects that they share.

mod act;
mod login;
mod outside;
mod pads;
mod planning;
mod proxies;
mod proxy_rollout;
mod reconciler;
mod report;
mod rollout;
mod route;
mod services;
mod settings;
mod shared_node;
mod shared_objects;

use std::{sync::Arc, time::Duration};

use controller_api::Jitsi;
use controller_objects::build::JitsiObjects;
use controller_plan::{
    Note,
    demand::Outcome,
    shards::{Plan, Shard, Wanted},
};
use kube::{Resource, core::DeserializeGuard, runtime::controller::Action};
use serde_json::json;

use self::{act::Regions, reconciler::JitsiReconciler};
use super::{
    Context, Error,
    in_force::{self, Access, InForce},
    recordings,
    requeue::{GROUP_POLL_INTERVAL, RESYNC_INTERVAL},
    status::{self, COUNTS_INTERVAL},
};
use crate::{
    apply::{self, Refusals},
    status::{new_stall, new_warnings},
};

/// Requeue interval while the plan can change merely because time passes, for example while a shard is failing.
const TIMER_INTERVAL: Duration = Duration::from_secs(3);

/// Reconciles one Jitsi resource.
///
/// # Errors
/// Fails if a request to the API server fails. The next reconcile continues from the current state.
pub async fn reconcile(object: Arc<DeserializeGuard<Jitsi>>, context: Arc<Context>) -> Result<Action, Error> {
    let found = in_force::read::<Jitsi>(&context, object.meta(), Access::ReadWrite).await?;
    let Some(InForce { resource: jitsi, model, rejection, revision }) = found else {
        return Ok(Action::await_change());
    };
    if jitsi.metadata.deletion_timestamp.is_some() {
        // The garbage collector deletes the objects that the Jitsi owns.
        return Ok(Action::await_change());
    }

    if let Some(model) = model {
        return JitsiReconciler::new(&context, &jitsi, *model, rejection, revision).await?.run().await;
    }

    if let Some(rejection) = rejection
        && status::write_rejection::<Jitsi>(&context, &jitsi.metadata, &json!(jitsi), &rejection).await?
    {
        context.events.publish(&jitsi.object_ref(&()), &[Note::warning("Invalid", rejection.text)]).await;
    }
    Ok(Action::requeue(RESYNC_INTERVAL))
}

impl JitsiReconciler<'_> {
    /// Returns the autoscaler's decision, or `None` if autoscaling is disabled. A paused Jitsi keeps its previous
    /// decision.
    fn autoscale(&self, view: &[Shard]) -> Option<Outcome> {
        let autoscaling = self.model.autoscaling.as_ref()?;
        let now = self.context.now();

        let before = self.jitsi.status.as_ref().and_then(|old| old.desired_shards.zip(old.autoscaling.as_ref()));
        if let (true, Some((desired, status))) = (self.model.paused, before) {
            return Some(Outcome { desired, spares: 0, status: status.clone(), note: None });
        }

        let uid = self.model.owner.uid.clone();
        Some(self.context.fleet.demand(uid, now, |samples| autoscaling.decide(before, view, samples, now)))
    }

    async fn write_objects(
        &mut self,
        objects: &JitsiObjects,
        plan: &Plan,
        regions: Regions,
        execute: bool,
        refusals: &mut Refusals,
    ) -> Result<(), apply::Error> {
        refusals.keep(self.propagate_settings(plan).await)?;

        if !self.model.paused {
            if refusals.keep(self.apply_shared_objects(objects).await)?.is_none() {
                self.defer_missing_services();
            }
            if execute {
                refusals.keep(self.execute(plan, regions).await)?;
            }
            refusals.keep(recordings::correct_buckets(self.context, &self.recorders, &self.model.sample).await)?;
        }
        Ok(())
    }

    async fn run(mut self) -> Result<Action, Error> {
        let context = self.context;
        let jitsi = self.jitsi;
        let mut refusals = Refusals::default();

        if !self.model.paused && refusals.keep(self.adopt_shards().await)? == Some(true) {
            return Ok(Action::requeue(Duration::from_secs(1)));
        }
        self.fit_outside_ports();

        let mut observed = self.observe_shards();
        let deferred = self.defer_new_services(&observed);
        if !deferred.is_empty() {
            observed = self.observe_shards();
        }

        if !self.model.paused {
            refusals.keep(self.mark_last_resorts(&observed).await)?;
        }

        let scaled = self.autoscale(&observed);
        if let Some(scaled) = &scaled {
            self.model.shards = usize::try_from(scaled.desired).unwrap_or_default();
        }
        let spares = scaled.as_ref().map(|scaled| scaled.spares);
        let change = scaled.as_ref().and_then(|scaled| scaled.note.clone());

        let wanted = Wanted { shards: self.model.shards, spares, at_once: !self.model.graceful_upgrade };
        let staying = observed.iter().filter(|one| !one.drains() && !one.standby && !one.needs_replacement(wanted));
        let regions = staying.map(|shard| shard.region.clone()).collect();
        let mut plan = self.plan(wanted, &observed).await?;

        self.defer_shards_with_turn(&mut plan, &observed);
        let mut objects = self.shared_objects();
        let pads = refusals.keep(self.keep_pads(&mut objects).await)?.flatten();

        // If the autoscaler has just changed the desired number of shards, the plan is not executed yet. The number
        // must first be stored in the status, or the next leader would revert the change. The status write triggers
        // another reconcile, which executes the plan.
        let written = self.write_objects(&objects, &plan, regions, change.is_none(), &mut refusals).await;
        // A conflict is retried immediately. After any other error the status is still written, because it must reflect
        // the current state of the shards.
        let failure = match written {
            Err(error) if error.is_conflict() || error.is_lost() => return Err(error.into()),
            written => written.err(),
        };

        let proxy = self.missing_entrance().await?;
        let turn = if proxy.is_none() { self.missing_turn_server().await? } else { None };
        let further_proxy = if proxy.is_none() { self.proxy_without_room().await? } else { None };
        // Conferences work without these and the shared services, so the Jitsi is ready without them.
        let optional: Vec<_> =
            further_proxy.into_iter().chain(turn).chain(pads).chain(self.missing_services(&deferred).await?).collect();
        let optional = (!optional.is_empty()).then(|| optional.join(", "));

        let rollout = self.follow_rollout(&objects, &observed, refusals.first(), optional.as_deref()).await?;
        let waits_for_pods = optional.is_some() || rollout.pending().is_some() || !self.obsolete_services().is_empty();

        let mut status = self.status(&observed, &plan, refusals.first(), proxy.as_ref(), optional, &rollout);
        status.autoscaling = scaled.map(|scaled| scaled.status);
        status::write(context, jitsi, jitsi.status.as_ref(), &status).await?;

        let old_conditions = jitsi.status.as_ref().map_or(&[][..], |old| &old.conditions);
        let notes: Vec<_> = change
            .into_iter()
            .chain(new_warnings(old_conditions, &status.conditions))
            .chain(new_stall(old_conditions, &status.conditions))
            .collect();
        context.events.publish(&jitsi.object_ref(&()), &notes).await;

        failure.map_or_else(|| refusals.end(), Err)?;
        let has_routers = self.release_routers().await?;

        if login::is_about_to_switch(&observed) {
            return Ok(Action::requeue(Duration::from_secs(1)));
        }
        if observed.iter().any(Shard::has_timer) {
            return Ok(Action::requeue(TIMER_INTERVAL));
        }
        if status.autoscaling.is_some() || has_routers || self.proxies.is_some() {
            return Ok(Action::requeue(GROUP_POLL_INTERVAL));
        }
        if jitsi.status.as_ref() != Some(&status) {
            // Writing the new participant counts may have been deferred, so reconcile again when that write is due.
            let age = context.fleet.counts_written(&self.model.owner.uid, context.now()).unwrap_or_default();
            return Ok(Action::requeue(COUNTS_INTERVAL.saturating_sub(age).max(Duration::from_secs(1))));
        }

        // Poll while waiting for pods to start or terminate, because this loop does not watch pods.
        Ok(Action::requeue(if waits_for_pods { COUNTS_INTERVAL } else { RESYNC_INTERVAL }))
    }
}
