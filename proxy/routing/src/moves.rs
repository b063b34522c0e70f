//! Records that a room has moved, whichever component has moved it.

use std::sync::Arc;

use proxy_base::events::Events;
use router_core::{
    preference::Missed,
    room::RoomKey,
    router::{Decision, PinEffect, Router},
    shard::{ShardId, ShardName, ShardState},
};

use crate::{metrics::Metrics, tunnel_registry::Tunnels};

/// The reason for a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    ShardDown,
    /// The room has not waited until its shard is down, as after a loss of media.
    ShardFailing,
    /// The request that had just placed the room could not connect to its shard.
    Unreachable,
    Unpinned,
    Operator,
    Haproxy,
}

impl Cause {
    /// Returns the text for the log and the events.
    fn as_str(self) -> &'static str {
        match self {
            Self::ShardDown => "the shard is down or removed",
            Self::ShardFailing => "the shard fails a check",
            Self::Unreachable => "the shard could not be reached",
            Self::Unpinned => "evacuated or unpinned",
            Self::Operator => "pinned by an operator",
            Self::Haproxy => "placed there by HAProxy",
        }
    }
}

/// Records moves and placements. Clones share all state.
#[derive(Clone)]
pub struct Moves {
    router: Arc<Router>,
    metrics: Arc<Metrics>,
    events: Events,
    tunnels: Arc<Tunnels>,
}

impl Moves {
    pub fn new(router: &Arc<Router>, metrics: &Arc<Metrics>, events: &Events, tunnels: &Arc<Tunnels>) -> Self {
        Self {
            router: Arc::clone(router),
            metrics: Arc::clone(metrics),
            events: events.clone(),
            tunnels: Arc::clone(tunnels),
        }
    }

    /// Records a move in the counters, the events and the log, and closes the room's tunnels to other shards. Returns
    /// their number. Call this after the pin has changed, so that reconnecting clients find the new pin.
    ///
    /// `room` is `None` for a decision of the cluster, which names no room and has the tunnels closed itself.
    pub fn record(&self, room: Option<RoomKey>, from: ShardId, to: ShardId, cause: Cause) -> usize {
        let tunnels_closed = room.map(|room| self.tunnels.close_room(room, Some(to)));
        self.metrics.pin_moved(from, to);

        let shards = self.router.shards();
        let [from, to] = [from, to].map(|id| shards.name(id).map_or("?", ShardName::as_str));
        let cause = cause.as_str();
        self.events.moved(from, to, cause);
        tracing::info!(room = room.map(tracing::field::display), from, to, cause, tunnels_closed, "room moved");

        tunnels_closed.unwrap_or_default()
    }

    /// Records a placement that this replica has decided. `missed` is the preference that it did not satisfy, and
    /// `tried` lists the shards that the request could not reach.
    pub(crate) fn record_decision(
        &self,
        room: Option<RoomKey>,
        decision: Decision,
        missed: Option<&Missed>,
        tried: &[ShardId],
    ) {
        let shards = self.router.shards();
        if let Some(missed) = missed {
            self.metrics.missed.record(missed, shards.name(decision.shard));
        }

        let PinEffect::Moved { from } = decision.outcome else { return self.metrics.decided(decision) };
        let cause = if tried.contains(&from) {
            Cause::Unreachable
        } else if shards.get(from).is_none_or(|shard| shard.state == ShardState::Down) {
            Cause::ShardDown
        } else if self.router.fails_check(from) {
            Cause::ShardFailing
        } else {
            Cause::Unpinned
        };
        self.record(room, from, decision.shard, cause);
    }
}
