//! Decides where a request goes after its shard has failed it.

use router_core::{
    placement,
    room::{RoomKey, Target},
    router::Route,
    shard::ShardId,
    shard_set::Shard,
};

use super::{PinOutcome, RequestTarget, Routed, Routing};

/// Whether a request's shard is still the right one after the request has waited.
#[derive(Debug)]
pub enum Reconsidered {
    Stays,
    /// The room has left the only shard that the request was admitted for.
    HasNoShard,
    NeedsRouting(RequestTarget),
}

impl Routing {
    pub fn reconsider(&self, routed: &Routed) -> Reconsidered {
        let Some((key, name)) = routed.room.clone() else { return Reconsidered::Stays };

        if self.is_pinned_to(key, routed.shard) {
            Reconsidered::Stays
        } else if routed.is_bound {
            Reconsidered::HasNoShard
        } else {
            let target = if routed.pin == PinOutcome::Previewed { Target::Page(name) } else { Target::Room(name) };
            Reconsidered::NeedsRouting(RequestTarget { target, releases: routed.releases.clone() })
        }
    }

    /// Returns whether a request should stop waiting for its shard, because its room has left or the shard is down for
    /// good.
    pub fn is_abandoned(&self, routed: &Routed) -> bool {
        let is_lost = |shard: &Shard| !shard.can_carry_calls() && !shard.keeps_rooms(self.clock.now());

        match routed.key().filter(|_| routed.pin != PinOutcome::Previewed) {
            // After a hand-over, this process's pins are out of date.
            Some(room) => self.decider.is_local() && self.has_left(room, routed.shard),
            None => self.router.shards().get(routed.shard).is_some_and(is_lost),
        }
    }

    /// Returns whether the room is currently pinned to this shard.
    pub fn is_pinned_to(&self, room: RoomKey, shard: ShardId) -> bool {
        self.router.route(room, self.clock.now()) == Route::Pinned(shard)
    }

    /// Returns whether the room's next request would go to a different shard.
    pub fn has_left(&self, room: RoomKey, shard: ShardId) -> bool {
        let now = self.clock.now();
        match self.router.peek(room, now) {
            Route::Awaited(_) if self.router.is_contested(room, now) => false,
            Route::Pinned(at) | Route::Awaited(at) => at != shard,
            Route::Lost(_) => self.router.any(0, None).is_some_and(|other| other != shard),
            Route::Unknown => {
                let shards = self.router.shards();
                !shards.get(shard).is_some_and(Shard::takes_rooms) && shards.destinations(Some(shard)).next().is_some()
            }
        }
    }

    /// Chooses another shard after all shards in `tried` failed to accept a connection.
    ///
    /// A pinned request cannot go elsewhere, unless this request created the pin, no other request has used it yet, and
    /// there is no cluster that knows of it.
    pub fn fallback(&self, routed: &Routed, tried: &[ShardId]) -> Option<Routed> {
        let shards = self.router.shards();
        let preference = match &routed.room {
            Some((key, name)) => self.preference(*key, name, &routed.releases),
            None => self.router.preference(routed.releases.with_page(None).as_ref(), None),
        };

        // A page follows its room's pin only while that shard is up.
        let is_up = shards.get(routed.shard).is_some_and(Shard::can_carry_calls);
        let (shard, pin) = match (routed.pin, routed.key()) {
            _ if routed.service.is_some() || routed.is_bound => return None,
            (PinOutcome::Found, _) => return None,
            (PinOutcome::Previewed, Some(key))
                if is_up && self.router.peek(key, self.clock.now()) != Route::Unknown =>
            {
                return None;
            }
            // Other replicas already know the pin and may have sent participants to that shard.
            (PinOutcome::Created | PinOutcome::Moved, _) if self.cluster.is_some() => return None,
            (PinOutcome::Created | PinOutcome::Moved, Some(key)) => {
                let _deciding = self.decider.decide()?;
                let decision = self.router.decide_again(key, self.clock.now(), tried, preference.as_ref()).ok()?;
                (decision.shard, self.record_decision(key, decision, preference.as_ref(), tried))
            }
            (_, key) => {
                let key = key.unwrap_or_else(|| RoomKey(rand::random()));
                let mut order = placement::order(key, &shards, preference.as_ref());

                // A request without a room may be for a script, which browsers cache for a year. It must come from the
                // same release as its page, so such a request only fails over to a shard of that release.
                let release = routed.shard().map(|shard| &shard.labels.release);
                let is_equivalent = |id| {
                    routed.pin != PinOutcome::Roomless || shards.get(id).map(|shard| &shard.labels.release) == release
                };
                (order.find(|shard| !tried.contains(shard) && is_equivalent(*shard))?, routed.pin)
            }
        };

        match (&routed.room, pin) {
            (Some((key, name)), PinOutcome::Moved) => self.notify_listener(*key, name, shard, pin),
            (Some((key, _)), PinOutcome::Previewed) => drop(self.record_page(*key, shard).map(tokio::spawn)),
            _ => {}
        }
        Some(Routed { shard, pin, shards, ..routed.clone() })
    }
}
