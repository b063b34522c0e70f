//! The sticky table, which maps rooms to shards, counts the rooms of each shard and enforces the limit on pins.
//!
//! The table has 256 groups, selected by the first byte of the key. Each has its own lock, so one group can be listed,
//! swept or compared with another replica's without scanning the whole table. No function locks two groups at once, so
//! there is no lock order to violate.

pub(crate) mod entry;
pub(crate) mod group;
mod index;
pub(crate) mod slot;
mod slots;
#[cfg(test)]
mod tests;

use std::sync::{
    PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
    atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering::Relaxed},
};

use self::{entry::LockedSlot, group::Group, slot::Slot};
use crate::{
    registry::{MAX_SHARD_NAMES, References},
    room::RoomKey,
    shard::ShardId,
    time::Timestamp,
};

/// Number of groups. It is large enough that writers rarely contend, and that scanning one group (4,000 of a million
/// pins) is fast.
pub(crate) const GROUPS: usize = 256;

/// A group, aligned so that it shares no cache line with another.
#[derive(Default)]
#[repr(align(128))]
struct AlignedGroup(RwLock<Group>);

/// Result of a sweep.
pub(crate) struct SweepResult {
    /// Number of pins removed.
    pub(crate) removed: usize,
    /// Earliest time at which a remaining pin can expire.
    pub(crate) next: Timestamp,
}

/// Selects the ended pins that a sweep removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// Remove ended pins immediately, except those that are kept as tombstones for other replicas until they expire.
    Expendable,
    /// Remove all ended pins, because the table is full.
    All,
}

pub(crate) struct Table {
    groups: Box<[AlignedGroup]>,
    /// Number of slots, including reserved ones.
    slot_count: AtomicUsize,
    /// Number of pinned rooms, indexed by shard. Includes expired pins that have not been swept, but not ended pins.
    rooms: Box<[AtomicU32]>,
    /// Hash of each shard's name, used in fingerprints. It is set before any slot refers to the shard.
    seeds: Box<[AtomicU64]>,
    references: References,
}

impl Table {
    pub(crate) fn new(references: References) -> Self {
        Self {
            references,
            groups: (0..GROUPS).map(|_| AlignedGroup::default()).collect(),
            slot_count: AtomicUsize::new(0),
            rooms: (0..MAX_SHARD_NAMES).map(|_| AtomicU32::new(0)).collect(),
            seeds: (0..MAX_SHARD_NAMES).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    /// Calls `f` on a room's slot under the group's read lock. `f` must not access this table.
    pub(crate) fn read<T>(&self, key: RoomKey, f: impl FnOnce(&Slot) -> T) -> Option<T> {
        self.group(key.group()).get(key).map(f)
    }

    /// Takes the write lock of the key's group, and returns a handle for changing the key's slot.
    pub(crate) fn lock_slot(&self, key: RoomKey) -> LockedSlot<'_> {
        LockedSlot::new(self, key, self.group_mut(key.group()))
    }

    /// Takes a group's read lock. While the lock is held, only timestamps and flags can change.
    pub(crate) fn group(&self, group: u8) -> RwLockReadGuard<'_, Group> {
        // No code should panic while holding the lock. If it does, the group's rooms must remain usable.
        self.groups[usize::from(group)].0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn group_mut(&self, group: u8) -> RwLockWriteGuard<'_, Group> {
        self.groups[usize::from(group)].0.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of slots.
    pub(crate) fn len(&self) -> usize {
        self.slot_count.load(Relaxed)
    }

    /// Reserves capacity for one slot, unless there are already `max`. On success, the caller must insert a slot.
    fn reserve(&self, max: usize) -> bool {
        let one_more = |held: usize| (held < max).then_some(held + 1);
        self.slot_count.try_update(Relaxed, Relaxed, one_more).is_ok()
    }

    /// Releases the capacity of one slot.
    fn release(&self) {
        self.slot_count.fetch_sub(1, Relaxed);
    }

    /// Returns the number of rooms pinned to a shard.
    pub(crate) fn rooms_on(&self, shard: ShardId) -> u32 {
        self.rooms.get(usize::from(shard.0)).map_or(0, |n| n.load(Relaxed))
    }

    /// Increments a shard's room count. The room's slot must be locked, as for [`Table::decrement_rooms`].
    fn increment_rooms(&self, shard: ShardId) {
        if let Some(rooms) = self.rooms.get(usize::from(shard.0)) {
            rooms.fetch_add(1, Relaxed);
        }
    }

    /// Decrements a shard's room count.
    fn decrement_rooms(&self, shard: ShardId) {
        if let Some(rooms) = self.rooms.get(usize::from(shard.0)) {
            rooms.fetch_sub(1, Relaxed);
        }
    }

    /// Sets the hash of a shard's name. Must be called while no slot refers to the identifier.
    pub(crate) fn set_name_hash(&self, shard: ShardId, hash: u64) {
        if let Some(seed) = self.seeds.get(usize::from(shard.0)) {
            seed.store(hash, Relaxed);
        }
    }

    /// Returns the slot's contribution to its leaf of the digest.
    fn fingerprint(&self, key: RoomKey, slot: &Slot) -> u64 {
        let seed = self.seeds.get(usize::from(slot.shard().0)).map_or(0, |seed| seed.load(Relaxed));
        slot.fingerprint(key, seed)
    }

    /// Removes expired and ended pins, locking one group at a time.
    pub(crate) fn sweep(&self, now: Timestamp, ttl: u64, ended: Ended) -> SweepResult {
        let mut all = SweepResult { removed: 0, next: Timestamp(now.0.saturating_add(ttl)) };
        for group in 0..=u8::MAX {
            let swept = self.sweep_group(group, now, ttl, ended);
            all = SweepResult { removed: all.removed + swept.removed, next: all.next.min(swept.next) };
        }
        all
    }

    /// Removes expired and ended pins from one group.
    pub(crate) fn sweep_group(&self, group: u8, now: Timestamp, ttl: u64, ended: Ended) -> SweepResult {
        let mut next = Timestamp(now.0.saturating_add(ttl));
        let removed = self.group_mut(group).sweep(
            |slot| {
                let removable = slot.is_removable(now, ttl, ended);
                if !removable && slot.tunnels() == 0 {
                    next = next.min(Timestamp(slot.last_seen().0.saturating_add(ttl)));
                }
                removable
            },
            |key, slot| {
                if !slot.is_ended() {
                    self.decrement_rooms(slot.shard());
                }

                self.release();
                let fingerprint = self.fingerprint(key, slot);
                self.references.remove(slot.shard());
                fingerprint
            },
        );
        SweepResult { removed, next }
    }
}
