//! Reconciler for a Jitsi resource: manages its shards and the objects that they share. [`observe`] reads what it
//! needs, [`decide`] chooses the writes, and this module applies them.

mod decide;
mod entrance;
mod login;
mod observe;
mod outside;
mod pads;
mod planning;
pub(super) mod preview;
mod proxies;
mod proxy_rollout;
mod report;
mod rollout;
mod route;
mod services;
mod settings;
mod shards;
mod shared_node;
mod shared_objects;
mod specs;

use std::time::Duration;

use kube::{api::ObjectMeta, runtime::controller::Action};

use self::decide::{JitsiDecision, JitsiUpdate};
use super::{
    Context, Error, Runner,
    refusal::Subject,
    requeue::{AT_ONCE, RESYNC_INTERVAL},
    runner::Decision,
    step::{Executor, Step},
};
use crate::{
    apply::{self, Refusals},
    kube_client::reader::Freshness,
};

/// Reconciles one Jitsi resource.
///
/// # Errors
/// Fails if a request to the API server fails. The next reconcile continues from the current state.
pub async fn reconcile(runner: &Runner, jitsi: &ObjectMeta) -> Result<Action, Error> {
    runner.run::<observe::Observed>(jitsi).await
}

impl Decision for JitsiDecision {
    fn required_freshness(&self) -> Freshness {
        match self {
            Self::Nothing => Freshness::Cached,
            Self::Malformed(malformed) => malformed.report.required_freshness(),
            Self::Invalid(_, report) => report.required_freshness(),
            Self::Write(update) => {
                let steps = [&update.adoption, &update.writes, &update.events, &update.release_routers];
                let of_state = if update.state.has_writes() { Freshness::Fresh } else { Freshness::Cached };
                let of_status = update.status.as_ref().map(|status| status.required_freshness);
                steps.into_iter().map(Step::required_freshness).chain(of_status).fold(of_state, Freshness::max)
            }
        }
    }

    async fn apply(self, context: &Context) -> Result<Action, Error> {
        match self {
            Self::Nothing => Ok(Action::await_change()),
            Self::Malformed(malformed) => malformed.apply(context).await,
            Self::Invalid(jitsi, report) => {
                Executor::new(context, *jitsi).take(report).await?;
                Ok(Action::requeue(RESYNC_INTERVAL))
            }
            Self::Write(update) => Ok(update.send(context).await?),
        }
    }
}

impl JitsiUpdate {
    async fn send(self, context: &Context) -> Result<Action, apply::Error> {
        let mut executor = Executor::new(context, self.jitsi);
        if !self.state.send(&mut executor).await? {
            return Ok(Action::requeue(AT_ONCE));
        }

        // The plan does not know the adopted shards.
        let mut refusals = Refusals::default();
        if self.adoption.has_writes() && refusals.keep(executor.take(self.adoption).await)?.is_some() {
            return Ok(Action::requeue(Duration::from_secs(1)));
        }

        if let Some(samples) = self.demand {
            context.state.store_demand(executor.uid(), samples, context.now());
        }
        for (shard, refusal) in &self.refused_shards {
            context.state.refused_shards.set(shard, refusal.as_deref());
        }

        // A conflict is retried immediately. After any other error the status is still written, because it must reflect
        // the current state of the shards.
        let result = match executor.take(self.writes).await {
            Err(error) if error.is_conflict() || error.is_lost() => return Err(error),
            result => refusals.end().and(result),
        };
        if context.state.refusals.record(executor.uid(), Subject::Objects, &result, context.now()) {
            return result.map(|()| Action::requeue(AT_ONCE));
        }

        if let Some(status) = &self.status {
            status.send(&mut executor).await?;
        }
        executor.take(self.events).await?;

        result?;
        executor.take(self.release_routers).await?;
        Ok(Action::requeue(self.requeue))
    }
}
