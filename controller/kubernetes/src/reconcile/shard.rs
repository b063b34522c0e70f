//! Reconciler for a JitsiShard. [`observe`] reads what it needs, [`decide`] chooses the writes, and this module applies
//! them.
//!
//! The controller can crash after any write, so writes happen in this order:
//! 1. The finalizer, before the shard is published to the proxies. Until then there is nothing to drain.
//! 2. The status, which holds the drain state, before the proxies learn that a shard is ready again.
//! 3. The objects, including the state label on the web Service that the proxies read.
//!
//! When a deleted shard has finished draining, step 3 instead removes the finalizer. That write fails if the shard's
//! resourceVersion has changed since the shard was found to be empty. No objects are applied then, so that a rejected
//! write cannot block the deletion.

mod activity;
mod capacity;
mod cordon;
mod decide;
mod evacuation;
mod finalizer;
mod login;
mod objects;
mod observe;
mod planning;
pub(super) mod preview;
mod recorders;
mod report;
mod rollout;
mod visitors;
mod web_scaling;

use controller_api::{JitsiShard, ShardStatus};
use kube::{Api, Resource, ResourceExt, api::ObjectMeta, core::DeserializeGuard, runtime::controller::Action};

use self::decide::{ShardDecision, ShardWrites};
pub use self::finalizer::release_shards_if_terminating;
use super::{
    Context, Error, Runner,
    refusal::Subject,
    requeue::AT_ONCE,
    runner::Decision,
    status::StatusUpdate,
    step::{Executor, Step},
};
use crate::{apply, kube_client::reader::Freshness};

/// Reconciles one shard.
///
/// # Errors
/// Fails if a request to the API server fails. The next reconcile continues from the current state.
pub async fn reconcile(runner: &Runner, shard: &ObjectMeta) -> Result<Action, Error> {
    runner.run::<observe::Observed>(shard).await
}

impl Decision for ShardDecision {
    fn required_freshness(&self) -> Freshness {
        match self {
            Self::Nothing => Freshness::Cached,
            Self::Malformed(malformed) => malformed.report.required_freshness(),
            Self::Write(update) => {
                let is_more_than_writes =
                    update.evacuation.is_some() || update.state.has_writes() || update.confirms_emptiness;
                let at_least = if is_more_than_writes { Freshness::Fresh } else { Freshness::Cached };
                update.writes.required_freshness().max(at_least)
            }
        }
    }

    async fn apply(self, context: &Context) -> Result<Action, Error> {
        let update = match self {
            Self::Nothing => return Ok(Action::await_change()),
            Self::Malformed(malformed) => return malformed.apply(context).await,
            Self::Write(update) => *update,
        };

        let mut executor = Executor::new(context, update.shard.object_ref(&()));
        if !update.state.send(&mut executor).await? {
            return Ok(Action::requeue(AT_ONCE));
        }

        let mut writes = update.writes;
        if let Some(evacuation) = update.evacuation
            && !evacuation.request(context, &update.shard).await?
        {
            writes = evacuation.if_refused;
        }
        Ok(writes.send(&mut executor, &update.shard).await?)
    }
}

impl ShardWrites {
    fn required_freshness(&self) -> Freshness {
        let steps = [&self.before_status, &self.after_status].into_iter().chain(&self.objects);
        let of_status = self.status.as_ref().map_or(Freshness::Cached, |status| status.required_freshness);
        steps.map(Step::required_freshness).fold(of_status, Freshness::max)
    }

    async fn send(self, executor: &mut Executor<'_>, shard: &JitsiShard) -> Result<Action, apply::Error> {
        match executor.take(self.before_status).await {
            // The shard was deleted before it got its finalizer, so it must not be published.
            Err(error) if error.is_not_found() => return Ok(Action::await_change()),
            result => result?,
        }
        if let Some(status) = &self.status {
            write_status(executor, shard, status, self.ends_drain).await?;
        }
        executor.take(self.after_status).await?;

        let Some(objects) = self.objects else { return Ok(self.requeue) };
        let result = executor.take(objects).await;
        let context = executor.context;
        let is_status_outdated =
            context.state.refusals.record(executor.uid(), Subject::Objects, &result, context.now());

        match result {
            // The whole namespace is being deleted, including Prosody and Jicofo.
            Err(error) if error.is_namespace_ending() => {
                executor.send(finalizer::remove(shard).unless_changed(&shard.metadata)).await?;
                Ok(Action::await_change())
            }
            result => result.map(|()| if is_status_outdated { Action::requeue(AT_ONCE) } else { self.requeue }),
        }
    }
}

/// Writes the status. The write is repeated if only the group reconciler has changed the shard since it was observed,
/// unless it `ends_drain`, which also depends on the groups.
async fn write_status(
    executor: &mut Executor<'_>,
    shard: &JitsiShard,
    status: &StatusUpdate,
    ends_drain: bool,
) -> Result<(), apply::Error> {
    let conflict = match status.send(executor).await {
        Err(error) if error.is_conflict() && !ends_drain => error,
        result => return result,
    };

    let api: Api<DeserializeGuard<JitsiShard>> =
        Api::namespaced(executor.context.client.clone(), &shard.namespace().unwrap_or_default());
    let current = apply::read("get the JitsiShard", api.get_opt(&shard.name_any())).await?;

    // The spec is not compared, because each change of it increases the generation.
    let without_groups = |shard: &JitsiShard| {
        let metadata = ObjectMeta { resource_version: None, managed_fields: None, ..shard.metadata.clone() };
        (metadata, ShardStatus { groups: Vec::new(), ..shard.status.clone().unwrap_or_default() })
    };
    match current.and_then(|current| current.0.ok()) {
        Some(current) if without_groups(&current) == without_groups(shard) => {
            executor.own_version = current.resource_version();
            status.send(executor).await
        }
        _ => Err(conflict),
    }
}
