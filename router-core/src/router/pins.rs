//! Lifecycle of pins: tunnel counts, operator actions, listing and expiry.

use super::{PinEffect, PinError, PinView, Router, Slot, outcome::PreviousPin};
use crate::{
    pin::Pin,
    room::RoomKey,
    shard::{ShardId, ShardName},
    shard_set::{Shard, ShardSet},
    table::{Ended, entry::Full},
    time::Timestamp,
};

impl Router {
    /// Records an open tunnel from a room to a shard, which keeps the pin from expiring. Each call must be paired with
    /// [`Router::tunnel_closed`].
    ///
    /// Returns whether the tunnel may stay open. If the room was moved or unpinned after the request was routed, the
    /// result is `false` and the caller should close the tunnel. The exception is a move in a cluster that no operator
    /// ordered: the tunnel then stays open until the replicas have compared their tunnel counts, because most of the
    /// room's participants may still be on this tunnel's shard.
    ///
    /// If the room has no pin any more, it is pinned to the shard again, because a participant is connected there. Such
    /// pins may exceed the table's limit by the number of tunnels being opened.
    pub fn tunnel_opened(&self, key: RoomKey, shard: ShardId, now: Timestamp) -> bool {
        let mut entry = self.table.lock_slot(key);
        let on_shard = match entry.slot() {
            Some(slot) => !slot.is_ended() && slot.shard() == shard,
            None => {
                let made = Slot::new(shard, 1, self.decider, now);
                entry.put(made, usize::MAX).is_ok()
            }
        };
        entry.tunnel_opened(now);

        let is_automatic = entry.slot().is_some_and(|slot| !slot.is_ended() && slot.decider().is_automatic());
        let mut calls = self.calls.of(key);
        let stays_open = on_shard || is_automatic && calls.report_displaced(key);
        calls.add_tunnel(key, shard, stays_open);
        stays_open
    }

    /// Records that one of a room's tunnels has closed. The pin's time to live starts when the last tunnel closes.
    ///
    /// A tunnel to the room's previous shard also keeps the pin alive.
    pub fn tunnel_closed(&self, key: RoomKey, shard: ShardId, now: Timestamp) {
        let mut entry = self.table.lock_slot(key);
        entry.tunnel_closed(now);
        self.calls.of(key).remove_tunnel(key, shard);
        if self.set.load().get(shard).is_some_and(Shard::only_carries_calls) {
            self.expect_tunnel(key, shard, now);
        }

        if entry.slot().is_some_and(|slot| slot.tunnels() == 0 && slot.is_ended()) {
            self.allow_sweep();
        }
    }

    /// Pins a room to a shard at an operator's request, regardless of the shard's state.
    ///
    /// # Errors
    /// Fails if the shard does not exist, or if the room is new and the table is full.
    pub fn pin(&self, key: RoomKey, shard: &ShardName, now: Timestamp) -> Result<PinEffect, PinError> {
        let found = self.set.load().by_name(shard.as_str()).map(|s| s.id);
        let shard = found.ok_or(PinError::UnknownShard)?;
        match self.try_pin(key, shard, now) {
            Err(PinError::TableFull) if self.reclaim(now) => self.try_pin(key, shard, now),
            result => result,
        }
    }

    fn try_pin(&self, key: RoomKey, shard: ShardId, now: Timestamp) -> Result<PinEffect, PinError> {
        let mut entry = self.table.lock_slot(key);
        let previous = entry.slot().map_or(PreviousPin::None, |slot| self.previous_pin(slot, now));
        if previous != PreviousPin::Live(shard) {
            self.put_as(self.decider.by_operator(), &mut entry, shard, now).map_err(|Full| PinError::TableFull)?;
        }
        // Touching the pin marks it as used by another request, so that `decide_again` cannot undo the operator's
        // choice.
        entry.slot().inspect(|slot| slot.touch(now));

        Ok(PinEffect::of(previous, shard))
    }

    /// Removes a room's pin at an operator's request, and returns whether there was one. The next request places the
    /// room again.
    ///
    /// Open tunnels remain counted until they close. Prefer [`Router::end`], which leaves a tombstone. The tombstone
    /// can be replicated, and the room's next pin continues from its epoch, which shows that the room has moved.
    pub fn unpin(&self, key: RoomKey, now: Timestamp) -> bool {
        let mut entry = self.table.lock_slot(key);
        let Some(slot) = entry.slot() else {
            return false;
        };

        let was_live = !slot.is_inactive(now, self.ttl());
        let has_tunnels = slot.tunnels() > 0;
        if has_tunnels {
            entry.end(now, false);
        } else {
            entry.remove();
        }
        was_live
    }

    /// Ends a room's pin at an operator's request. Returns the tombstone to send to other replicas, or `None` if the
    /// room had no live pin.
    ///
    /// The tombstone stays in the table for its time to live, so that another replica's copy cannot revive the pin.
    /// Only a full table removes it earlier.
    pub fn end(&self, key: RoomKey, now: Timestamp) -> Option<Pin> {
        let mut entry = self.table.lock_slot(key);
        entry.slot().filter(|slot| !slot.is_inactive(now, self.ttl()))?;

        entry.end(now, true);
        self.allow_sweep();

        let slot = entry.slot()?;
        Some(slot.pin(self.set.load().name(slot.shard())?))
    }

    /// Returns a room's live pin without refreshing it.
    #[must_use]
    pub fn lookup(&self, key: RoomKey, now: Timestamp) -> Option<PinView> {
        let read_view =
            |slot: &Slot| if slot.is_inactive(now, self.ttl()) { None } else { view(slot, &self.set.load()) };
        self.table.read(key, read_view).flatten()
    }

    /// Calls `f` for every live pin, in arbitrary order. Each group is locked while its pins are visited, so `f` must
    /// be fast and must not call this router.
    pub fn for_each_pin(&self, now: Timestamp, mut f: impl FnMut(RoomKey, PinView)) {
        (0..=u8::MAX).for_each(|group| self.for_each_pin_of(group, now, &mut f));
    }

    /// Like [`Router::for_each_pin`], but for one group, so that the caller can yield between groups.
    pub fn for_each_pin_of(&self, group: u8, now: Timestamp, mut f: impl FnMut(RoomKey, PinView)) {
        let guard = self.table.group(group);
        let ttl = self.ttl();
        // Load the shards under the lock. A shard is published before any pin refers to it, so none can be missing.
        let set = self.set.load();

        let live = guard.iter().filter(|(_, slot)| !slot.is_inactive(now, ttl));
        live.filter_map(|(key, slot)| Some((key, view(slot, &set)?))).for_each(|(key, view)| f(key, view));
    }

    /// Removes expired pins and returns their number.
    pub fn expire(&self, now: Timestamp) -> usize {
        self.calls.expire(now);
        self.table.sweep(now, self.ttl(), Ended::Expendable).removed
    }

    /// Removes the expired pins of one group and returns their number. Call it periodically for each of the 256 groups,
    /// because scanning a million pins at once would delay requests.
    pub fn expire_group(&self, group: u8, now: Timestamp) -> usize {
        if group == 0 {
            self.calls.expire(now);
        }
        self.table.sweep_group(group, now, self.ttl(), Ended::Expendable).removed
    }
}

fn view(slot: &Slot, set: &ShardSet) -> Option<PinView> {
    let shard = slot.shard();
    let name = set.name(shard)?;
    Some(PinView { pin: slot.pin(name), shard, tunnels: slot.tunnels() })
}
