//! Decides what a reconcile of a shard writes. No I/O, apart from the random numbers for new passwords.

use std::time::Duration;

use controller_api::{JitsiShard, Phase, ShardStatus};
use controller_plan::{
    Note,
    drain::{self, Progress},
};
use jiff::Timestamp;
use kube::{ResourceExt, runtime::controller::Action};

use super::{
    evacuation::Evacuation,
    finalizer,
    observe::{Observed, ShardObservation},
    planning::ShardPlan,
};
use crate::{
    apply::{self, ownership},
    observe::rollout::Rollout,
    reconcile::{
        in_force::Malformed,
        requeue::RESYNC_INTERVAL,
        retained::Remains,
        status::{COUNTS_INTERVAL, StatusUpdate},
        step::Step,
        stored_state::StateUpdate,
    },
};

/// Requeue interval while a component is not ready. This loop does not watch pods, so it polls for the cause.
const NOT_READY_INTERVAL: Duration = Duration::from_secs(10);

pub(super) enum ShardDecision {
    Nothing,
    Malformed(Box<Malformed>),
    Write(Box<ShardUpdate>),
}

pub(super) struct ShardUpdate {
    pub(super) shard: Box<JitsiShard>,
    pub(super) state: StateUpdate,
    pub(super) evacuation: Option<Evacuation>,
    pub(super) writes: ShardWrites,
    /// Whether the shard has become empty. The leader remembers that only from a fresh observation.
    pub(super) confirms_emptiness: bool,
}

/// The writes in the order in which they are sent.
pub(super) struct ShardWrites {
    pub(super) before_status: Step,
    pub(super) status: Option<StatusUpdate>,
    pub(super) ends_drain: bool,
    pub(super) after_status: Step,
    /// `None` if the shard's objects are left alone.
    pub(super) objects: Option<Step>,
    pub(super) requeue: Action,
}

impl ShardWrites {
    fn only(step: Step, requeue: Action) -> Self {
        Self {
            before_status: step,
            status: None,
            ends_drain: false,
            after_status: Step::default(),
            objects: None,
            requeue,
        }
    }
}

pub(super) fn decide(observed: Observed) -> ShardDecision {
    let update = match observed {
        Observed::Gone => return ShardDecision::Nothing,
        Observed::Malformed(malformed) => return ShardDecision::Malformed(malformed),
        Observed::Undrainable { shard, remains, was_collected, now } => {
            let text = "The shard was deleted with foreground propagation, which ends its conferences without a drain.";
            let warning = Step::sequence(was_collected.then(|| Note::warning("NotDrained", text)));
            let (step, requeue) = finish_deletion(&shard, &remains, now);

            let writes = ShardWrites::only(Step::Sequence(vec![warning, step]), requeue);
            ShardUpdate { shard, state: StateUpdate::default(), evacuation: None, writes, confirms_emptiness: false }
        }
        Observed::Running(observation, state) => {
            let (writes, evacuation) = observation.decide();
            let confirms_emptiness = observation.activity.has_become_empty;
            ShardUpdate { shard: observation.shard, state, evacuation, writes, confirms_emptiness }
        }
    };
    ShardDecision::Write(Box::new(update))
}

/// Removes the finalizer from a deleted shard that needs no further drain, so that Kubernetes can remove the shard.
/// While the shard holds recordings, the finalizer stays, unless the namespace is being deleted.
fn finish_deletion(shard: &JitsiShard, remains: &Remains, now: Timestamp) -> (Step, Action) {
    let release = finalizer::remove(shard).unless_changed(&shard.metadata);

    match remains.retain(shard, now) {
        Some(step) if !remains.is_namespace_ending => (step, Action::requeue(COUNTS_INTERVAL)),
        _ => (release.into(), Action::await_change()),
    }
}

impl ShardObservation {
    fn decide(&self) -> (ShardWrites, Option<Evacuation>) {
        if let Some(deletions) = self.left_over_objects() {
            return (ShardWrites::only(deletions, Action::requeue(Duration::from_secs(1))), None);
        }

        let plan = self.plan(true);
        let ShardPlan { state, view, drain, signalling, .. } = &plan;
        tracing::debug!(shard = self.shard.name_any(), ?state, ?view, drain = ?drain.progress, ?signalling, "planned");

        let writes = self.writes(&plan);
        let evacuation = plan.evacuation_rate.map(|rate| self.evacuation(rate, self.writes(&self.plan(false))));
        (writes, evacuation)
    }

    /// Deletes the objects of an earlier shard with this name, without waiting for the garbage collector. A shard that
    /// already has its finalizer was restored from a backup, and keeps them.
    fn left_over_objects(&self) -> Option<Step> {
        if finalizer::has_finalizer(self.shard.finalizers()) {
            return None;
        }

        let mut objects = self.live.all().filter(|object| object.metadata.deletion_timestamp.is_none());
        let uid = objects.find_map(|object| ownership::earlier_shard(&object.metadata, &self.shard.metadata))?;
        Some(Step::sequence(apply::delete_owned(&self.live, uid)))
    }

    fn writes(&self, plan: &ShardPlan) -> ShardWrites {
        let shard = &*self.shard;
        let is_held = finalizer::has_finalizer(shard.finalizers());
        let needs_finalizer = is_held || plan.state.is_some();
        if needs_finalizer && self.is_namespace_ending {
            let release = is_held.then(|| finalizer::remove(shard).unless_changed(&shard.metadata));
            return ShardWrites::only(Step::sequence(release), Action::await_change());
        }

        let objects = self.desired_objects(plan.state);
        let rollout = self.rollout(objects.as_deref(), &plan.signalling);
        let status = self.status(plan, &rollout);

        // The group reconciler owns `status.groups`, so that field is neither compared nor written here.
        let before = shard.status.clone().map(|before| ShardStatus { groups: Vec::new(), ..before });
        let events = Step::sequence([plan.drain.notes.clone(), self.notes(&status)].concat());
        let writes = ShardWrites {
            before_status: Step::sequence((needs_finalizer && !is_held).then(|| finalizer::add(shard))),
            status: StatusUpdate::new(shard, before.as_ref(), &status, self.counts_age),
            ends_drain: plan.drain.progress.is_over(),
            after_status: events,
            objects: None,
            requeue: Action::requeue(requeue_delay(plan, status.phase, &rollout)),
        };

        if let Some(remains) = &self.remains
            && writes.ends_drain
        {
            let (step, requeue) = finish_deletion(shard, remains, self.now);
            return ShardWrites { after_status: Step::Sequence(vec![writes.after_status, step]), requeue, ..writes };
        }
        if plan.view.paused {
            return writes;
        }
        ShardWrites { objects: Some(self.object_writes(objects, plan.state, &plan.signalling)), ..writes }
    }
}

fn requeue_delay(plan: &ShardPlan, phase: Option<Phase>, rollout: &Rollout) -> Duration {
    if matches!(plan.drain.progress, Progress::Waiting(_)) {
        return drain::POLL_INTERVAL;
    }
    if phase == Some(Phase::Degraded) {
        return plan.view.requeue_delay().clamp(Duration::from_secs(1), NOT_READY_INTERVAL);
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
