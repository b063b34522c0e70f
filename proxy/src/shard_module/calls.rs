//! Keeps telephone callers out of a room that may have lost its rules.
//!
//! Jigasi rejoins by itself after a lost connection, and that looks like a new call. A shard's module refuses calls to a
//! room that has just arrived without its rules. The proxy tells it when the room arrived, and refuses the calls itself
//! if the shard's module is not connected.

use std::time::{Duration, Instant};

use router_core::{room::RoomKey, shard::ShardName};

use super::{Modules, Status};

/// Time within which Jigasi tries to rejoin. It waits up to 300 s between its attempts.
const RETRY_WINDOW: Duration = Duration::from_secs(310);

impl Modules {
    /// Returns whether the proxy must refuse a new call to a room on `shard`, and logs the reason.
    pub(crate) fn refuses_call(&self, room: RoomKey, shard: &ShardName) -> bool {
        let is_guarded = self.status(shard) == Some(Status::Connected);
        let is_refused = !is_guarded && self.time_since_move(room).is_some_and(|time| time < RETRY_WINDOW);

        if is_refused && let Some(times) = self.refused_calls.due(Instant::now()) {
            tracing::warn!(
                %room, %shard, times,
                "telephone call refused, because its room may have just lost its rules and the shard module is not \
                 connected"
            );
        }
        is_refused
    }

    /// Returns the time since a room came from another shard, or may have done so.
    pub(super) fn time_since_move(&self, room: RoomKey) -> Option<Duration> {
        let now = self.routing.clock.now();
        let pin = self.routing.router.lookup(room, now).map(|view| view.pin);
        if let Some(pin) = pin.filter(|pin| pin.epoch > 1) {
            return Some(now.since(pin.created));
        }

        // Without the earlier pins, any room may have come from a shard that does not report its meetings.
        let uptime = now.since(self.routing.clock.started());
        let may_have_moved = uptime < RETRY_WINDOW && !self.follows_all_shards() && !self.has_earlier_pins();
        may_have_moved.then_some(uptime)
    }

    fn follows_all_shards(&self) -> bool {
        self.routing.router.shards().iter().all(|shard| self.status(&shard.name) == Some(Status::Connected))
    }

    /// Returns whether this process has inherited pins from a snapshot, another replica or its predecessor.
    fn has_earlier_pins(&self) -> bool {
        let clock = self.routing.clock;

        (0..=u8::MAX).any(|group| {
            let mut is_found = false;
            self.routing.router.for_each_pin_of(group, clock.now(), |_, view| {
                is_found |= view.pin.created < clock.started();
            });
            is_found
        })
    }
}
