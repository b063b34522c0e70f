//! Collects the input of the planners for one shard, and calls them.

use std::time::Duration;

use controller_api::{Phase, SIGNALLING_REVISION, ShardState};
use controller_objects::build::{Component, name, signalling_revision, spec_revision};
use controller_plan::{
    cordon::{node_deadline, time_to_drain},
    drain::{self, DrainInput, DrainState},
    shard::{self, Change, Signalling, View},
    shards::Health,
};
use jiff::Timestamp;
use kube::ResourceExt;

use super::{observe::ShardObservation, visitors::VisitorNodes};
use crate::{
    observe::OwnerState,
    status::{Fact, kinds, true_since},
};

/// Drain deadline for a shard that has no valid spec to take the deadline from.
const FALLBACK_DRAIN_DEADLINE: Duration = Duration::from_secs(4 * 3600);

/// The decisions of one reconcile of a shard.
pub(super) struct ShardPlan {
    pub(super) view: View,
    pub(super) drain: drain::DrainDecision,
    /// The condition that reports an evacuation, if one has been requested.
    pub(super) evacuation: Option<Fact>,
    /// The rate at which the proxies are asked to move the rooms now.
    pub(super) evacuation_rate: Option<u64>,
    pub(super) signalling: Signalling,
    pub(super) visitor_nodes: Option<VisitorNodes>,
    /// The state to publish to the proxies, or `None` if they are not to know the shard.
    pub(super) state: Option<ShardState>,
}

impl ShardObservation {
    /// Plans the shard. `can_evacuate` is whether the proxies would accept a request to move its rooms.
    pub(super) fn plan(&self, can_evacuate: bool) -> ShardPlan {
        let is_paused = self.is_paused();
        let input = self.drain_input();

        let mut drain = if is_paused {
            drain::hold(self.drain_state(), input.deadline)
        } else {
            drain::evaluate(self.drain_state(), &input)
        };
        let (evacuation, evacuation_rate) = self.plan_evacuation(&mut drain, &input, can_evacuate);

        let signalling = self.signalling(input.announced);
        let visitor_nodes = self.visitor_nodes(signalling == Signalling::Apply && !is_paused);
        let view = self.view(&input, visitor_nodes.as_ref());

        let is_standing_by = view.standby && !view.draining && !is_paused && view.is_up();
        if is_standing_by {
            drain.progress = drain::standing_by(&input, self.activity.shard_pods.recordings);
        }

        // A shard that was never published to the proxies does not need a state label while it is being removed.
        let state = if view.draining && !input.announced { None } else { drain.state().or(shard::state(&view)) };

        ShardPlan { view, drain, evacuation, evacuation_rate, signalling, visitor_nodes, state }
    }

    /// Returns whether the plan can depend on whether other shards could take this shard's rooms.
    pub(super) fn depends_on_alternatives(&self) -> bool {
        let drain = self.drain_input();
        if self.activity.health.all() {
            !drain.announced && self.lacks_recorder()
        } else {
            self.published_state.is_some() && !drain.wanted
        }
    }

    pub(super) fn is_deleting(&self) -> bool {
        self.shard.metadata.deletion_timestamp.is_some()
    }

    fn is_paused(&self) -> bool {
        self.shard.spec.reconcile.paused || self.shard.spec.reconcile.suspend
    }

    fn drain_state(&self) -> DrainState {
        DrainState {
            started: self.status.drain_started_at.as_ref().map(|time| time.0),
            quiet_since: self.status.empty_since.as_ref().map(|time| time.0),
            over: self.status.phase == Some(Phase::Drained),
        }
    }

    fn drain_input(&self) -> DrainInput<'_> {
        let now = self.now;

        DrainInput {
            wanted: !self.is_paused() && (self.shard.spec.drain || self.is_deleting()),
            published_state: self.published_state,
            announced: !self.is_dismantled() && (self.published_state.is_some() || self.status.state.is_some()),
            deadline: self.drain_deadline(now),
            reports: self.activity.reports.as_ref(),
            now,
        }
    }

    fn view(&self, drain: &DrainInput<'_>, visitor_nodes: Option<&VisitorNodes>) -> View {
        let mut view = View {
            health: self.activity.health,
            published_state: self.published_state,
            silent_since: self.activity.silent_since,
            occupied: self.activity.occupied,
            bridges_run: self.activity.bridges_run,
            bridges_stopping: self.activity.stopping_bridges > 0,
            awaits_visitor_nodes: !drain.announced
                && (visitor_nodes.is_some_and(|nodes| !nodes.all_ready()) || self.awaits_recorder()),
            elsewhere: true,
            draining: drain.wanted,
            standby: self.shard.spec.standby,
            paused: self.is_paused(),
            complete: self.live.get("StatefulSet", &name(&self.shard.name_any(), Component::Prosody)).is_some(),
            now: drain.now,
        };

        if view.draining {
            // A draining shard that is marked down is deleted without Jicofo's confirmation that it is empty, so a
            // brief failure must not mark it down. A shard is marked down only if `elsewhere` is true, so set that only
            // once the shard counts as lost.
            view.elsewhere = Health::of(&self.shard, view.now) == Health::Lost;
        } else if shard::state(&view) != shard::state(&View { elsewhere: false, ..view }) {
            view.elsewhere = !self.alternatives.is_empty();
        }
        view
    }

    /// Returns whether the shard no longer runs and cannot be rebuilt from its spec, so that there is nothing to drain.
    /// This happens when deleting a namespace removes the Secret that the spec refers to.
    fn is_dismantled(&self) -> bool {
        let service = name(&self.shard.name_any(), Component::Web);
        self.rejection.is_some() && self.activity.health.none() && self.live.get("Service", &service).is_none()
    }

    fn drain_deadline(&self, now: Timestamp) -> Duration {
        let Some(model) = &self.model else { return FALLBACK_DRAIN_DEADLINE };
        let cordoned = self.activity.cordoned.as_ref().filter(|cordoned| !cordoned.signalling_nodes.is_empty());
        let of_node = cordoned.and_then(|cordoned| node_deadline(cordoned.interrupted, model.node_drain_deadline));
        let Some(of_node) = of_node else { return model.drain_deadline };

        let announced = true_since(&self.status.conditions, kinds::CORDONED).unwrap_or(now);
        let started = self.status.drain_started_at.as_ref().map_or(now, |time| time.0);

        time_to_drain(of_node, announced, started).min(model.drain_deadline)
    }

    /// Returns whether the shard's Jitsi has given it a spec that restarts Prosody or Jicofo. Only the Jitsi writes the
    /// revision into the label, so neither a manual edit nor an update of the controller counts.
    pub(super) fn is_restart_requested(&self) -> bool {
        let (Some(model), Some(running)) = (&self.model, &self.status.signalling_revision) else { return false };
        let Some(requested) = self.shard.labels().get(SIGNALLING_REVISION) else { return false };

        !self.is_paused()
            && spec_revision(running) != spec_revision(requested)
            && *requested == signalling_revision(model)
    }

    fn signalling(&self, announced: bool) -> Signalling {
        let Some(model) = &self.model else { return Signalling::Apply };
        let wanted = signalling_revision(model);
        let running = self.running_revision();

        // With `disableGracefulUpgrade`, the user's changes are applied at once and may interrupt conferences. That
        // does not extend to a new version of Prosody's shard module, which comes with an update of the controller. The
        // Jitsi does not replace the shard in this mode, so that change waits until the shard is empty, as in a
        // standalone shard.
        let has_same_spec = running.as_deref().map(spec_revision) == Some(spec_revision(&wanted));

        // A standalone shard without any ready workload has nothing to interrupt. A Jitsi's shard still keeps what has
        // worked, because it may only be restarting, and is replaced otherwise.
        let owned = model.graceful_upgrade && matches!(self.owner, OwnerState::Alive(_));
        let is_stopped = !owned && self.activity.health.none();

        shard::signalling(&Change {
            running: if is_stopped { None } else { running.as_deref() },
            wanted: &wanted,
            at_once: (!model.graceful_upgrade && !has_same_spec) || self.is_restart_requested(),
            owned,
            announced,
            conferences: self.activity.reports.as_ref().map(|reports| &reports.conferences),
        })
    }
}
