//! Determines which steps remain until a Jitsi's spec has been rolled out to all of its shards and shared objects.

use controller_api::{Phase, SHARD_LABEL};
use controller_objects::build::{self, Component, JitsiObjects};
use controller_plan::shards::{Action, Plan, Shard};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::observe::JitsiObservation;
use crate::{
    apply,
    observe::rollout::{Rollout, blocking_pods, is_rolled_out},
    reconcile::step::Step,
    status::{find, kinds},
};

impl JitsiObservation {
    /// Returns the steps that remain until the current spec is rolled out. `missing` describes optional components that
    /// are not ready.
    ///
    /// Once the status records the current revision as rolled out, only a write that the API server refuses counts as
    /// a step. Later scaling and pod failures therefore do not appear as a new rollout.
    pub(super) fn rollout(&self, objects: &JitsiObjects, view: &[Shard], missing: Option<&str>) -> Rollout {
        let model = &self.model;

        let mut rollout = Rollout::default();
        if let Some(obstacle) = self.refused_write.clone() {
            rollout.add(obstacle, true);
        }
        if self.is_rolled_out() {
            return rollout;
        }

        for (what, is_blocked) in view.iter().filter_map(|shard| self.remaining_step(shard)) {
            rollout.add(what, is_blocked);
        }
        if view.len() < model.shards {
            rollout.add("its shards to be created".to_owned(), false);
        }

        // The proxies never become ready without a shard, so do not wait for the shared objects if no shard is desired.
        if model.shards > 0 {
            rollout.add_objects(&self.live, &objects.all(), &self.shared_pods(), self.now);
        }
        if let Some(missing) = missing {
            rollout.add(missing.to_owned(), false);
        }
        rollout
    }

    /// Deletes the outdated pods that block the rollout.
    pub(super) fn delete_blocking_pods(&self) -> Step {
        if self.is_rolled_out() {
            return Step::default();
        }
        Step::sequence(blocking_pods(&self.live, &self.shared_pods()).into_iter().map(apply::delete_pod))
    }

    fn is_rolled_out(&self) -> bool {
        self.jitsi.status.as_ref().is_some_and(|status| status.rolled_out.as_ref() == Some(&self.revision))
    }

    /// Returns the pods that belong to no shard.
    fn shared_pods(&self) -> Vec<Pod> {
        self.pods.iter().filter(|pod| !pod.labels().contains_key(SHARD_LABEL)).cloned().collect()
    }

    /// Returns what remains to be done in a shard, and whether that is blocked.
    fn remaining_step(&self, shard: &Shard) -> Option<(String, bool)> {
        let name = &shard.name;
        if !shard.current {
            return Some((format!("{name} to be replaced"), false));
        }
        if shard.drain || shard.deleting {
            return None;
        }

        if shard.is_refused {
            return Some((format!("{name} to be ready: {}", shard.waiting_for.as_deref().unwrap_or_default()), true));
        }

        let resource = self.shard_named(name)?;
        let status = if !shard.differs && shard.phase.is_some() { resource.status.as_ref() } else { None };
        for kind in [kinds::STALLED, kinds::RECONCILING] {
            if let Some(condition) = status.and_then(|status| find(&status.conditions, kind)) {
                let what = condition.message.trim_start_matches("Waiting for ").trim_end_matches('.');
                return Some((format!("{what} in {name}"), kind == kinds::STALLED));
            }
        }

        let is_pending = status.is_none_or(|status| status.rolled_out.is_none());
        is_pending.then(|| (format!("{name} to apply the latest changes"), false))
    }

    /// Replaces the plan with an empty one while a newly enabled TURN server is not running yet, so that the shards
    /// without TURN stay in service. Their replacements would advertise a server that refuses connections.
    pub(super) fn defer_shards_with_turn(&self, plan: &mut Plan, view: &[Shard]) {
        let routers = self.live.get("Deployment", &build::name(&self.model.name, Component::Media));
        let has_service = self.live.get("Service", &build::name(&self.model.name, Component::Turn)).is_some();
        let is_running = has_service && routers.is_some_and(|routers| is_rolled_out("Deployment", routers));

        let mut shards = self.own_shards();
        let is_new =
            self.model.sample.turn_server.is_some() && shards.all(|shard| shard.spec.template.turn_server().is_none());
        let has_enough = view.iter().filter(|shard| shard.phase == Some(Phase::Ready) && !shard.cordoned).count()
            >= self.model.shards;
        let creates_shards = plan.actions.iter().any(|action| matches!(action, Action::Create(_)));

        let must_wait = is_new && !is_running && has_enough && creates_shards;
        if must_wait {
            *plan = Plan {
                waiting_for: Some("the TURN server before the shards are replaced".to_owned()),
                ..Plan::default()
            };
        }
    }
}
