//! Merging pins from other replicas, from snapshots and from this replica's own claims.

use std::{
    cmp::Ordering::{Greater, Less},
    time::Duration,
};

use super::{Decision, Inserted, Merged, PinEffect, Refusal, Router, Slot, outcome::PreviousPin};
use crate::{
    pin::Pin,
    room::RoomKey,
    shard::ShardId,
    table::entry::{Full, LockedSlot},
    time::Timestamp,
};

impl Router {
    /// Stores an incoming pin if it ranks higher than the local one ([`Pin::rank`]). All replicated pins enter here.
    ///
    /// Merging is commutative, associative and idempotent, so replicas converge regardless of the order in which pins
    /// arrive (invariant 2). If the pins differ only in their last use, the later time is kept, and a time in the
    /// future is clamped to `now`. An expired incoming pin is rejected, because it may already have been removed here
    /// and must not come back. An expired local pin is treated as absent. The tunnel count is kept.
    ///
    /// An unknown shard gets a placeholder, and its rooms wait for it as they do after a restart.
    pub fn merge(&self, key: RoomKey, pin: Pin, now: Timestamp) -> Merged {
        let pin = clamp_last_seen(pin, now);
        if now.since(pin.last_seen) >= Duration::from_millis(self.ttl()) {
            return Merged::Stale;
        }
        let Some(shard) = self.resolve_shard(&pin, now) else {
            return Merged::Full;
        };

        let try_merge = || self.merge_locked(&mut self.table.lock_slot(key), &pin, shard, now);
        match try_merge() {
            Merged::Full if self.reclaim(now) => try_merge(),
            merged => merged,
        }
    }

    /// Stores the pin that was chosen or granted for a local request, unless a higher-ranking pin has arrived since,
    /// and returns the resulting pin. The pin is refreshed, because the caller is about to use it.
    ///
    /// If a tombstone that the granting replica did not know outranks the pin, the room is pinned to the same shard
    /// with the epoch after the tombstone's. The caller must send the returned pin to the other replicas.
    ///
    /// # Errors
    /// Returns [`Refusal::TableFull`] if the room is new and the table is full.
    pub fn insert(&self, key: RoomKey, pin: Pin, now: Timestamp) -> Result<Inserted, Refusal> {
        let pin = clamp_last_seen(Pin { last_seen: now, ..pin }, now);
        let shard = self.resolve_shard(&pin, now).ok_or(Refusal::TableFull)?;
        match self.try_insert(key, &pin, shard, now) {
            Err(Refusal::TableFull) if self.reclaim(now) => self.try_insert(key, &pin, shard, now),
            result => result,
        }
    }

    fn try_insert(&self, key: RoomKey, pin: &Pin, shard: ShardId, now: Timestamp) -> Result<Inserted, Refusal> {
        let mut entry = self.table.lock_slot(key);
        let previous = entry.slot().map_or(PreviousPin::None, |slot| self.previous_pin(slot, now));
        let merged = self.merge_locked(&mut entry, pin, shard, now);

        if entry.slot().is_none_or(Slot::is_ended) {
            // The slot can still be vacant only if the table is full, in which case `put` returns an error.
            self.put(&mut entry, shard, now).map_err(|Full| Refusal::TableFull)?;
        }

        let slot = entry.slot().ok_or(Refusal::TableFull)?;
        slot.touch(now);
        let outcome = PinEffect::of(previous, slot.shard());

        let set = self.set.load();
        let pin = set.name(slot.shard()).map_or_else(|| pin.clone(), |name| slot.pin(name));
        Ok(Inserted { decision: Decision { shard: slot.shard(), outcome }, pin, merged })
    }

    /// Merges a pin into the room's locked slot. The caller has validated the pin's times and resolved `shard`.
    fn merge_locked(&self, entry: &mut LockedSlot<'_>, pin: &Pin, shard: ShardId, now: Timestamp) -> Merged {
        let set = self.set.load();
        let unexpired = entry.slot().filter(|slot| !slot.is_expired(now, self.ttl()));
        let existing =
            unexpired.and_then(|slot| Some((slot.pin(set.name(slot.shard())?), slot.shard(), slot.tunnels())));

        let put = |entry: &mut LockedSlot<'_>| self.store(entry, Slot::from_pin(pin, shard));
        let Some((ours, at, tunnels)) = existing else {
            return if put(entry).is_ok() { Merged::Taken } else { Merged::Full };
        };

        let conflicting = at != shard && !ours.ended && !pin.ended;
        let same_use = Pin { last_seen: pin.last_seen, ..ours.clone() };
        match same_use.rank(pin) {
            Greater if conflicting => Merged::Conflict { ours: at, theirs: shard, tunnels },
            Less => match put(entry) {
                Err(Full) => Merged::Full,
                Ok(()) if conflicting => Merged::Moved { from: at, to: shard, tunnels },
                Ok(()) => Merged::Taken,
            },
            Greater => Merged::Unchanged,
            std::cmp::Ordering::Equal => {
                entry.slot().inspect(|slot| slot.raise_last_seen(pin.last_seen));
                Merged::Unchanged
            }
        }
    }

    /// Returns the identifier of a pin's shard, or `None` if no identifier is free. For a live pin, an undiscovered
    /// shard gets a placeholder, which is published before any slot refers to it.
    fn resolve_shard(&self, pin: &Pin, now: Timestamp) -> Option<ShardId> {
        if let Some(shard) = self.set.load().by_name(pin.shard.as_str()) {
            return Some(shard.id);
        }

        let mut registry = self.registry();
        let id = if pin.ended {
            registry.assign_id(&pin.shard)
        } else {
            registry.add_placeholder(&pin.shard, now + self.restored_hold)
        };
        self.publish(&registry);
        id
    }
}

/// Clamps the time of last use to `now`, so that a peer whose clock is ahead cannot keep a pin from expiring. The
/// creation time is left unchanged, because it is part of the rank, on which all replicas must agree.
fn clamp_last_seen(pin: Pin, now: Timestamp) -> Pin {
    let last_seen = pin.last_seen.min(now);
    Pin { last_seen, ..pin }
}
