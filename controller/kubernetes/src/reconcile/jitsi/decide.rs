//! Decides what a reconcile of a Jitsi resource writes. No I/O, apart from the random numbers for new keys.

use std::time::Duration;

use controller_api::JitsiStatus;
use controller_objects::build::{Component, JitsiObjects};
use controller_plan::{
    Note, demand,
    scaling::Samples,
    shards::{DesiredShards, Plan, Shard},
};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{Resource, ResourceExt};
use serde_json::json;

use super::{
    login,
    observe::{JitsiObservation, Observed},
};
use crate::{
    apply::Target,
    reconcile::{
        in_force::Malformed,
        recordings,
        requeue::{GROUP_POLL_INTERVAL, RESYNC_INTERVAL},
        status::{self, COUNTS_INTERVAL, StatusUpdate},
        step::Step,
        stored_state::StateUpdate,
    },
    status::{new_stall, new_warnings},
};

/// Requeue interval while the plan can change merely because time passes, for example while a shard is failing.
const TIMER_INTERVAL: Duration = Duration::from_secs(3);

pub(super) enum JitsiDecision {
    Nothing,
    Malformed(Box<Malformed>),
    /// The Jitsi has never had a valid spec. The step reports that.
    Invalid(Box<ObjectReference>, Step),
    Write(Box<JitsiUpdate>),
}

/// The writes in the order in which they are sent.
pub(super) struct JitsiUpdate {
    pub(super) jitsi: ObjectReference,
    pub(super) state: StateUpdate,
    pub(super) adoption: Step,
    /// The autoscaler's samples, for the leader to remember.
    pub(super) demand: Option<Samples>,
    /// What each shard waits for while the proxies refuse it, by UID. The shard reconciler reports that.
    pub(super) refused_shards: Vec<(String, Option<String>)>,
    pub(super) writes: Step,
    pub(super) status: Option<StatusUpdate>,
    pub(super) events: Step,
    pub(super) release_routers: Step,
    pub(super) requeue: Duration,
}

pub(super) fn decide(observed: Observed) -> JitsiDecision {
    match observed {
        Observed::Gone => JitsiDecision::Nothing,
        Observed::Malformed(malformed) => JitsiDecision::Malformed(malformed),
        Observed::Invalid { jitsi, rejection, now } => {
            let write = status::rejection(Target::of(&*jitsi), &jitsi.metadata, &json!(jitsi), &rejection, now);
            let event = Note::warning("Invalid", rejection.text);

            let report = write.map(|write| Step::Sequence(vec![write.into(), event.into()]));
            JitsiDecision::Invalid(Box::new(jitsi.object_ref(&())), report.unwrap_or_default())
        }
        Observed::Valid(observation, state) => JitsiDecision::Write(Box::new(observation.decide(state))),
    }
}

impl JitsiObservation {
    fn decide(mut self, state: StateUpdate) -> JitsiUpdate {
        let adoption = self.adopt_shards();
        let (shards, deferred, scaled) = self.desired_shards();
        let spares = scaled.as_ref().map(|scaled| scaled.spares);
        let change = scaled.as_ref().and_then(|scaled| scaled.note.clone());

        let wanted = self.wanted(spares);
        let mut plan = self.plan(wanted, &shards);
        self.defer_shards_with_turn(&mut plan, &shards);

        let mut objects = self.shared_objects();
        let (claim, pads) = self.keep_pads(&mut objects);
        let creates_claim = claim.has_writes();

        let entrance = self.missing_entrance();
        // Conferences work without these and the shared services, so the Jitsi is ready without them.
        let servers =
            if entrance.is_none() { [self.proxy_without_room(), self.missing_turn_server()] } else { [None, None] };
        let optional: Vec<_> =
            servers.into_iter().flatten().chain(pads).chain(self.missing_services(&deferred)).collect();
        let optional = (!optional.is_empty()).then(|| optional.join(", "));

        let rollout = self.rollout(&objects, &shards, optional.as_deref());
        let waits_for_pods = optional.is_some() || rollout.pending().is_some() || !self.obsolete_services().is_empty();

        let mut status = self.status(&shards, &plan, entrance.as_ref(), optional, &rollout);
        let demand = scaled.is_some().then(|| std::mem::take(&mut self.demand));
        status.autoscaling = scaled.map(|scaled| scaled.status);

        // A new desired number of shards must be stored in the status before the plan is executed, or the next leader
        // would revert the change. The status write triggers another reconcile, which executes the plan.
        let writes = self.writes(claim, &objects, &plan, change.is_none().then_some(wanted), &shards);

        let before = self.jitsi.status.as_ref();
        let old_conditions = before.map_or(&[][..], |old| &old.conditions);
        let notes =
            [change, new_warnings(old_conditions, &status.conditions), new_stall(old_conditions, &status.conditions)];

        JitsiUpdate {
            jitsi: self.jitsi.object_ref(&()),
            state,
            adoption,
            demand,
            refused_shards: self.refused_shards(&shards),
            writes,
            status: StatusUpdate::new(&*self.jitsi, before, &status, self.counts_age),
            events: Step::sequence(notes.into_iter().flatten()),
            release_routers: self.release_routers(),
            // No watch reports the new claim.
            requeue: if creates_claim {
                Duration::from_secs(1)
            } else {
                self.requeue_delay(&shards, &status, waits_for_pods)
            },
        }
    }

    /// Completes the desired state. Returns the planner's view of the shards, the titles of the services that they do
    /// not get yet, and the autoscaler's decision.
    pub(super) fn desired_shards(&mut self) -> (Vec<Shard>, Vec<&'static str>, Option<demand::ShardCountDecision>) {
        self.fit_outside_ports();

        let mut shards = self.shard_views();
        let deferred = self.defer_new_services(&shards);
        if !deferred.is_empty() {
            shards = self.shard_views();
        }

        let scaled = self.autoscale(&shards);
        if let Some(scaled) = &scaled {
            self.model.shards = usize::try_from(scaled.desired).unwrap_or_default();
        }
        (shards, deferred, scaled)
    }

    /// Returns the autoscaler's decision, or `None` if autoscaling is disabled. A paused Jitsi keeps its previous
    /// decision.
    fn autoscale(&mut self, view: &[Shard]) -> Option<demand::ShardCountDecision> {
        let autoscaling = self.model.autoscaling.as_ref()?;

        let before = self.jitsi.status.as_ref().and_then(|old| old.desired_shards.zip(old.autoscaling.as_ref()));
        if let (true, Some((desired, status))) = (self.model.paused, before) {
            return Some(demand::ShardCountDecision { desired, spares: 0, status: status.clone(), note: None });
        }
        Some(autoscaling.decide(before, view, &mut self.demand, self.now))
    }

    /// Returns the writes to other objects. The plan is executed only if `wanted` is given.
    fn writes(
        &mut self,
        claim: Step,
        objects: &JitsiObjects,
        plan: &Plan,
        wanted: Option<DesiredShards>,
        shards: &[Shard],
    ) -> Step {
        let settings = self.propagate_settings(plan);
        if self.model.paused {
            return settings;
        }

        let shared = self.shared_object_writes(objects);
        // No shard may get the address of a Service that does not exist.
        if self.refused_write.is_some() {
            self.defer_missing_services();
        }
        let actions = wanted.map(|wanted| self.shard_writes(plan, wanted, shards)).unwrap_or_default();
        let both = vec![shared, actions];

        Step::Independent(vec![
            self.annotate_web_services(shards),
            claim,
            settings,
            if self.has_missing_services() { Step::Sequence(both) } else { Step::Independent(both) },
            recordings::correct_buckets(&self.pods_of(Component::Jibri), &self.model.sample),
            self.delete_blocking_pods(),
        ])
    }

    fn refused_shards(&self, views: &[Shard]) -> Vec<(String, Option<String>)> {
        let refusal = |view: &Shard| if view.is_refused { view.waiting_for.clone() } else { None };
        self.own_shards().zip(views).map(|(shard, view)| (shard.uid().unwrap_or_default(), refusal(view))).collect()
    }

    fn requeue_delay(&self, shards: &[Shard], status: &JitsiStatus, waits_for_pods: bool) -> Duration {
        if login::is_about_to_switch(shards) {
            return Duration::from_secs(1);
        }
        if shards.iter().any(Shard::has_timer) {
            return TIMER_INTERVAL;
        }
        if status.autoscaling.is_some() || self.has_routers() || self.proxies.is_some() {
            return GROUP_POLL_INTERVAL;
        }
        if self.jitsi.status.as_ref() != Some(status) {
            // Writing the new participant counts may have been deferred, so reconcile again when that write is due.
            return COUNTS_INTERVAL.saturating_sub(self.counts_age.unwrap_or_default()).max(Duration::from_secs(1));
        }

        // Poll while waiting for pods to start or terminate, because this loop does not watch pods.
        if waits_for_pods { COUNTS_INTERVAL } else { RESYNC_INTERVAL }
    }
}
