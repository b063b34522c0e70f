//! Reconciler for the bridge, recorder and Jigasi groups of one shard. [`observe`] polls every pod, [`decide`] plans,
//! and this module stores the status and executes the plans.
//!
//! This reconciler is separate from [`super::shard`], which never modifies these pods: Prosody and Jicofo change a few
//! times a year, whereas this loop runs every [`GROUP_POLL_INTERVAL`]. The loop writes only pods, their dependent
//! objects and `status.groups`, under its own field manager. State that must survive a restart is stored in those
//! objects. [`super::LeaderState`] holds only the reports that the leader received in the last few minutes.

mod act;
pub(super) mod balancer;
mod bridges;
mod capacity;
mod create;
mod daemon_set;
mod decide;
mod group;
mod jigasi;
mod observe;
mod pod_state;
pub(super) mod preview;
mod recorders;
mod state;
mod status;

use std::time::Duration;

use controller_api::GroupKind;
use controller_rest::metrics::ScalingCounts;
use kube::{Resource, api::ObjectMeta, runtime::controller::Action};

use self::decide::{GroupsDecision, GroupsUpdate};
use super::{Context, Error, Runner, requeue::GROUP_POLL_INTERVAL, runner::Decision, step::Executor};
use crate::kube_client::reader::Freshness;

/// Reconciles the groups of one shard.
///
/// # Errors
/// Fails if a request to the API server or a command to a pod fails. The next reconcile continues from the current
/// state.
pub async fn reconcile(runner: &Runner, shard: &ObjectMeta) -> Result<Action, Error> {
    runner.run::<observe::Observed>(shard).await
}

impl Decision for GroupsDecision {
    fn required_freshness(&self) -> Freshness {
        match self {
            Self::Nothing => Freshness::Cached,
            Self::Prepare(_, step) => step.required_freshness(),
            Self::Write(update) if update.is_only_report() => Freshness::Cached,
            Self::Write(_) => Freshness::Fresh,
        }
    }

    async fn apply(self, context: &Context) -> Result<Action, Error> {
        match self {
            Self::Nothing => Ok(Action::await_change()),
            Self::Prepare(shard, step) => {
                Executor::new(context, *shard).take(step).await?;
                Ok(Action::requeue(Duration::from_secs(1)))
            }
            Self::Write(update) => update.send(context).await.map(|()| Action::requeue(GROUP_POLL_INTERVAL)),
        }
    }
}

impl GroupsUpdate {
    /// Returns whether the update at most publishes polled figures. Each such write has a resourceVersion as its
    /// precondition.
    fn is_only_report(&self) -> bool {
        self.status.as_ref().is_none_or(|status| status.is_only_load)
            && self.missing_ports.is_empty()
            && self.plans.iter().all(group::GroupPlan::is_only_report)
            && self.recorders.iter().all(recorders::RecorderPlan::is_empty)
            && self.daemon_set.iter().all(daemon_set::BridgeSteps::is_empty)
            && !self.repairs.has_writes()
    }

    async fn send(self, context: &Context) -> Result<(), Error> {
        let observed = &self.state;
        let mut executor = Executor::new(context, observed.shard.object_ref(&()));
        context.metrics.observed.record(&observed.model.namespace, &observed.model.name, self.metrics);

        // Persist the decisions before executing them.
        if let Some(status) = self.status {
            executor.send(status.write).await?;
            status.kinds.into_iter().for_each(|kind| context.state.set_written(observed.uid(), kind, observed.now));
        }
        let count_transition = |kind: GroupKind| {
            let counts = ScalingCounts { edges: 1, ..ScalingCounts::default() };
            context.metrics.moved(&observed.model.namespace, &observed.model.name, kind, counts);
        };
        self.plans.iter().filter(|plan| plan.period_changed).for_each(|plan| count_transition(plan.group.kind));
        self.recorders.iter().filter(|plan| plan.period_changed).for_each(|plan| count_transition(plan.kind));

        // An error in one group must not block the other groups. Recorders go first, because the most urgent action is
        // to label a busy recorder, which protects it from deletion.
        let mut outcome = self.error.map_or(Ok(()), Err);
        for plan in self.recorders {
            let kind = plan.kind;
            let result = recorders::execute(context, observed, plan).await;
            context.state.refusals.record_group(observed.uid(), kind, &result, observed.now);
            outcome = outcome.and(result);
        }

        outcome = outcome.and(balancer::restore_ports(context, observed, &self.missing_ports).await);
        for plan in &self.plans {
            let result = act::execute(context, observed, plan).await;
            context.state.refusals.record_group(observed.uid(), plan.group.kind, &result, observed.now);
            outcome = outcome.and(result);
        }

        for bridge in self.daemon_set {
            outcome = outcome.and(bridge.take(&mut executor, observed).await);
        }
        match outcome.and(executor.take(self.repairs).await.map_err(Error::from)) {
            // Pods and their Services disappear at any time, for example when a bridge has finished terminating.
            Err(Error::Apply(error)) if error.is_not_found() => {
                tracing::debug!(%error, "an object no longer exists");
                Ok(())
            }
            result => result,
        }
    }
}
