//! Records that a room has moved, whichever component has moved it.
//!
//! The replica that decides a move counts and logs it. All replicas keep it in their history, and show it as an event.

mod cause;
mod history;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use proxy_base::{carry::Carry, clock::Clock, events::Events};
use router_core::{
    preference::Missed,
    room::RoomKey,
    router::{Decision, PinEffect, Router},
    shard::{ShardId, ShardName},
    time::Timestamp,
};

use self::history::History;
pub(crate) use self::history::Serial;
pub use self::{cause::Cause, history::Move};
use crate::{metrics::Metrics, tunnel_registry::Tunnels};

/// Age up to which another replica's move becomes an event. A starting replica also receives much older ones.
const EVENT_TTL: Duration = Duration::from_mins(1);

/// Records moves and placements. Clones share all state.
#[derive(Clone)]
pub struct Moves {
    router: Arc<Router>,
    metrics: Arc<Metrics>,
    events: Events,
    tunnels: Arc<Tunnels>,
    clock: Clock,
    history: Arc<Mutex<History>>,
}

impl Moves {
    pub fn new(
        router: &Arc<Router>,
        metrics: &Arc<Metrics>,
        events: &Events,
        tunnels: &Arc<Tunnels>,
        clock: Clock,
    ) -> Self {
        Self {
            router: Arc::clone(router),
            metrics: Arc::clone(metrics),
            events: events.clone(),
            tunnels: Arc::clone(tunnels),
            clock,
            history: Arc::default(),
        }
    }

    /// Records a move, and closes the room's tunnels to other shards. Returns their number. Call this after the pin has
    /// changed, so that reconnecting clients find the new pin.
    pub fn complete(&self, room: RoomKey, from: ShardId, to: ShardId, cause: Cause) -> usize {
        self.record(room, from, to, cause);
        self.tunnels.close_room(room, Some(to))
    }

    /// Records a move that this replica has decided, in the history, the counters, the events and the log.
    pub(crate) fn record(&self, room: RoomKey, from: ShardId, to: ShardId, cause: Cause) {
        let shards = self.router.shards();
        let names = [from, to].map(|id| shards.name(id));

        if let [Some(from), Some(to)] = names.map(Option::<&ShardName>::cloned) {
            let epoch = self.router.get(room, self.clock.now()).map_or(0, |(pin, ..)| pin.epoch);
            let moved = Move { room, epoch, at: self.wall_time(), from, to, cause };
            if self.history.lock().contains(&moved) {
                return;
            }

            self.announce(&moved);
            self.history.lock().insert(moved);
        }

        self.metrics.pin_moved(from, to, cause);
        let [from, to] = names.map(|name| name.map_or("?", ShardName::as_str));
        tracing::info!(%room, from, to, cause = cause.describe(), "room moved");
    }

    /// Records a placement that this replica has decided. `missed` is the preference that it did not satisfy, and
    /// `tried` lists the shards that the request could not reach.
    pub(crate) fn record_decision(
        &self,
        room: RoomKey,
        decision: Decision,
        missed: Option<&Missed>,
        tried: &[ShardId],
    ) {
        let shards = self.router.shards();
        if let Some(missed) = missed {
            self.metrics.missed.record(missed, shards.name(decision.shard));
        }

        match decision.outcome {
            PinEffect::Found => {}
            PinEffect::Made => self.metrics.pin_made(decision.shard),
            PinEffect::Moved { from } if tried.contains(&from) => {
                self.record(room, from, decision.shard, Cause::Unreachable);
            }
            PinEffect::Moved { from } => {
                let cause = Cause::of_leaving(shards.get(from), self.router.fails_check(from));
                self.record(room, from, decision.shard, cause);
            }
        }
    }

    /// Adds the moves that another replica or an earlier process has recorded.
    pub(crate) fn merge(&self, moves: impl IntoIterator<Item = Move>) {
        let now = self.wall_time();

        for moved in moves.into_iter().filter(|moved| !history::has_expired(moved.at, now)) {
            let is_new = self.history.lock().insert(moved.clone());
            if is_new && moved.is_within(EVENT_TTL, now) {
                self.announce(&moved);
            }
        }
    }

    /// Forgets the moves that are too old.
    pub fn expire(&self) {
        let now = self.wall_time();
        self.history.lock().expire(now);
    }

    /// Returns a number that rises whenever the history changes.
    pub(crate) fn version(&self) -> Serial {
        self.history.lock().last
    }

    /// Returns a room's moves, oldest first.
    pub fn of(&self, room: RoomKey) -> Vec<Move> {
        let mut moves: Vec<_> = self.history.lock().of(room, room).cloned().collect();
        moves.sort_by_key(|moved| (moved.at, moved.epoch));
        moves
    }

    /// Returns the rooms from `first` to `last` that have moved, possibly with repetitions.
    pub fn rooms_between(&self, first: RoomKey, last: RoomKey) -> Vec<RoomKey> {
        self.history.lock().of(first, last).map(|moved| moved.room).collect()
    }

    /// Returns up to `limit` of the moves that were added after `serial`, with the serial of the last one.
    pub(crate) fn after(&self, serial: Serial, limit: usize) -> Option<(Serial, Vec<Move>)> {
        self.history.lock().after(serial, limit)
    }

    fn announce(&self, Move { room, at, from, to, cause, .. }: &Move) {
        self.events.moved(*room, *at, from.as_str(), to.as_str(), cause.describe());
    }

    fn wall_time(&self) -> Timestamp {
        self.clock.to_wall()(self.clock.now())
    }
}

impl Carry for Moves {
    const SECTION: &'static str = "moves";

    type Item = Move;

    fn export(&self, _: Clock) -> Vec<Move> {
        let Self { history, router: _, metrics: _, events: _, tunnels: _, clock: _ } = self;
        history.lock().after(0, usize::MAX).unwrap_or_default().1
    }

    fn import(&self, items: Vec<Move>, _: Clock) {
        self.merge(items);
    }
}
