//! Finding or creating a room's pin atomically.

use std::sync::atomic::Ordering::Relaxed;

use super::{Availability, Decision, PinEffect, Refusal, Router, Slot, outcome::PreviousPin};
use crate::{
    pin::DeciderId,
    placement,
    preference::Preference,
    room::RoomKey,
    shard::ShardId,
    shard_set::{Shard, ShardSet},
    table::{
        Ended,
        entry::{Full, LockedSlot},
    },
    time::Timestamp,
};

/// Minimum time between sweeps of a full table, in milliseconds. Sweeping a million pins takes on the order of 10 ms.
const MIN_SWEEP_INTERVAL: u64 = 200;

/// The shards that placement must avoid, and the preference that ranks the remaining shards.
type Choice<'a> = (&'a [ShardId], Option<&'a Preference>);

impl Router {
    /// Returns the room's shard, first placing and pinning the room if necessary. This is atomic for each room: among
    /// concurrent callers, one creates the pin and the others find it (invariant 1).
    ///
    /// A room leaves its shard only if the shard is down or removed (invariant 4). `preference` and `avoid`, the shards
    /// that this request failed to reach, apply only when a room is placed or moved.
    ///
    /// # Errors
    /// Fails if the room has no usable shard and cannot get one at the moment. The room's pin is then unchanged.
    pub fn decide(
        &self,
        key: RoomKey,
        now: Timestamp,
        avoid: &[ShardId],
        preference: Option<&Preference>,
    ) -> Result<Decision, Refusal> {
        self.decide_or_reclaim(key, now, (avoid, preference), false)
    }

    /// Repeats a decision for a caller that got `Made` or `Moved` from [`Router::decide`] but could not connect to the
    /// shard. `failed` lists all shards that the caller could not reach. The room moves only if no other request or
    /// tunnel has used its pin, so the conference cannot be split.
    ///
    /// # Errors
    /// The same as for [`Router::decide`].
    pub fn decide_again(
        &self,
        key: RoomKey,
        now: Timestamp,
        failed: &[ShardId],
        preference: Option<&Preference>,
    ) -> Result<Decision, Refusal> {
        self.decide_or_reclaim(key, now, (failed, preference), true)
    }

    fn decide_or_reclaim(
        &self,
        key: RoomKey,
        now: Timestamp,
        choice: Choice<'_>,
        by_creator: bool,
    ) -> Result<Decision, Refusal> {
        match self.try_decide(key, now, choice, by_creator) {
            Err(Refusal::TableFull) if self.reclaim(now) => self.try_decide(key, now, choice, by_creator),
            result => result,
        }
    }

    fn try_decide(
        &self,
        key: RoomKey,
        now: Timestamp,
        (avoid, preference): Choice<'_>,
        by_creator: bool,
    ) -> Result<Decision, Refusal> {
        let mut entry = self.table.lock_slot(key);
        // Load the shards under the lock, so that a later decision about a room never uses an older snapshot.
        let set = self.set.load();
        let choose = |previous| self.place_after(previous, key, &set, avoid, preference).ok_or(Refusal::NoShard);

        let Some(slot) = entry.slot() else {
            let shard = choose(PreviousPin::None)?;
            self.put(&mut entry, shard, now).map_err(|Full| Refusal::TableFull)?;
            return Ok(Decision { shard, outcome: PinEffect::Made });
        };

        let current = slot.shard();
        if slot.is_inactive(now, self.ttl()) {
            let previous = self.previous_pin(slot, now);
            let shard = choose(previous)?;
            self.put(&mut entry, shard, now).map_err(|Full| Refusal::TableFull)?;
            return Ok(Decision { shard, outcome: PinEffect::of(previous, shard) });
        }

        let movable = by_creator && avoid.contains(&current) && slot.is_unshared();
        match self.availability(key, set.get(current), now) {
            Availability::Awaited => {
                slot.touch(now);
                Err(Refusal::Awaited)
            }
            Availability::Usable if !movable => {
                slot.touch(now);
                Ok(Decision { shard: current, outcome: PinEffect::Found })
            }
            availability @ (Availability::Usable | Availability::Lost) => {
                let candidates = if matches!(availability, Availability::Lost) { set.for_failover() } else { &set };
                let shard = self.place(key, candidates, avoid, preference).ok_or(Refusal::NoShard)?;
                self.put(&mut entry, shard, now).map_err(|Full| Refusal::TableFull)?;
                Ok(Decision { shard, outcome: PinEffect::Moved { from: current } })
            }
        }
    }

    /// Places a room. It has been evacuated if its `previous` pin was ended on a shard that is out of service.
    pub(super) fn place_after(
        &self,
        previous: PreviousPin,
        key: RoomKey,
        set: &ShardSet,
        avoid: &[ShardId],
        preference: Option<&Preference>,
    ) -> Option<ShardId> {
        match previous {
            PreviousPin::Ended(from) if set.get(from).is_none_or(Shard::is_withdrawn) => {
                placement::place_evacuated(key, set, self.loads_without(key), avoid, preference)
            }
            _ => self.place(key, set, avoid, preference),
        }
    }

    pub(super) fn previous_pin_of(&self, key: RoomKey, now: Timestamp) -> PreviousPin {
        self.table.read(key, |slot| self.previous_pin(slot, now)).unwrap_or(PreviousPin::None)
    }

    pub(super) fn previous_pin(&self, slot: &Slot, now: Timestamp) -> PreviousPin {
        if slot.is_expired(now, self.ttl()) {
            PreviousPin::None
        } else if slot.is_ended() {
            PreviousPin::Ended(slot.shard())
        } else {
            PreviousPin::Live(slot.shard())
        }
    }

    /// Stores a new pin for the room, with the epoch after that of its previous pin.
    pub(super) fn put(&self, entry: &mut LockedSlot<'_>, shard: ShardId, now: Timestamp) -> Result<(), Full> {
        let decider = entry.slot().map_or(self.decider, |previous| self.decider_after(previous));
        self.put_as(decider, entry, shard, now)
    }

    /// Returns the `DeciderId` for the pin that replaces `previous`. If `previous` was ended or its shard was set down,
    /// the ID is marked as an operator's action. Replicas that have not learned of that action yet then accept the new
    /// pin instead of disputing it.
    pub(super) fn decider_after(&self, previous: &Slot) -> DeciderId {
        let is_set_down = self.set.load().get(previous.shard()).is_some_and(|shard| shard.is_set_down);
        if previous.is_ended() || is_set_down { self.decider.by_operator() } else { self.decider }
    }

    pub(super) fn put_as(
        &self,
        decider: DeciderId,
        entry: &mut LockedSlot<'_>,
        shard: ShardId,
        now: Timestamp,
    ) -> Result<(), Full> {
        let epoch = entry.slot().map_or(1, |known| known.epoch().saturating_add(1));
        self.store(entry, Slot::new(shard, epoch, decider, now))
    }

    pub(super) fn store(&self, entry: &mut LockedSlot<'_>, slot: Slot) -> Result<(), Full> {
        self.extra_loads.room_opened(entry.key);
        entry.put(slot, self.max_pins.load(Relaxed))
    }

    /// Sweeps a full table if that may free capacity, and returns whether it did free any. Tombstones that were kept
    /// for other replicas are removed too, because live rooms take priority.
    ///
    /// The caller must not hold a table lock. At most one caller sweeps at a time, and never before the next pin can
    /// expire.
    pub(super) fn reclaim(&self, now: Timestamp) -> bool {
        let due = self.next_sweep.load(Relaxed);
        let not_before = now.0.saturating_add(MIN_SWEEP_INTERVAL);
        if now.0 < due || self.next_sweep.compare_exchange(due, not_before, Relaxed, Relaxed).is_err() {
            return false;
        }

        let swept = self.table.sweep(now, self.ttl(), Ended::All);
        // Schedule the next sweep. A compare-exchange is used so that, if `allow_sweep` has reset `next_sweep` during
        // this sweep, that reset is not overwritten.
        let next = swept.next.0.max(not_before);
        _ = self.next_sweep.compare_exchange(not_before, next, Relaxed, Relaxed);
        swept.removed > 0
    }
}
