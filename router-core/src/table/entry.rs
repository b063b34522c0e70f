//! Write access to one slot of the table.

use std::sync::RwLockWriteGuard;

use super::{Table, group::Group, slot::Slot};
use crate::{room::RoomKey, time::Timestamp};

/// Error returned when the table has reached its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Full;

/// A handle to one room's slot, which may be vacant. It holds the write lock of the room's group.
///
/// All changes to a pin go through this type, which keeps the digest, the room counts and the slot count consistent.
pub(crate) struct LockedSlot<'a> {
    table: &'a Table,
    pub(crate) key: RoomKey,
    group: RwLockWriteGuard<'a, Group>,
}

impl<'a> LockedSlot<'a> {
    pub(super) fn new(table: &'a Table, key: RoomKey, group: RwLockWriteGuard<'a, Group>) -> Self {
        Self { table, key, group }
    }

    /// Returns the room's slot, if it has one.
    pub(crate) fn slot(&self) -> Option<&Slot> {
        self.group.get(self.key)
    }

    /// Inserts or replaces the room's pin and keeps its tunnel count. Inserting fails with `Full` at `max` pins.
    pub(crate) fn put(&mut self, slot: Slot, max: usize) -> Result<(), Full> {
        let table = self.table;
        let new = table.fingerprint(self.key, &slot);
        let shard = slot.shard();
        let is_live = !slot.is_ended();

        let Some(existing) = self.group.get_mut(self.key) else {
            if !table.reserve(max) {
                return Err(Full);
            }
            if !self.group.add(self.key, slot) {
                table.release();
                return Err(Full);
            }

            self.group.toggle(self.key, new);
            table.references.add(shard);
            if is_live {
                table.increment_rooms(shard);
            }
            return Ok(());
        };

        let old = table.fingerprint(self.key, existing);
        if !existing.is_ended() {
            table.decrement_rooms(existing.shard());
        }
        table.references.add(shard);
        table.references.remove(existing.shard());

        existing.replace(slot);
        self.group.toggle(self.key, old ^ new);
        if is_live {
            table.increment_rooms(shard);
        }
        Ok(())
    }

    /// Marks the pin as ended. If `kept` is set, the pin remains as a tombstone for other replicas until it expires.
    pub(crate) fn end(&mut self, now: Timestamp, kept: bool) {
        let Some(existing) = self.group.get_mut(self.key) else {
            return;
        };

        let old = self.table.fingerprint(self.key, existing);
        if !existing.is_ended() {
            self.table.decrement_rooms(existing.shard());
        }

        existing.end(now, kept);
        let new = self.table.fingerprint(self.key, existing);
        self.group.toggle(self.key, old ^ new);
    }

    /// Removes the room's slot.
    pub(crate) fn remove(&mut self) {
        let Some(existing) = self.group.get(self.key) else {
            return;
        };

        let old = self.table.fingerprint(self.key, existing);
        if !existing.is_ended() {
            self.table.decrement_rooms(existing.shard());
        }
        self.table.references.remove(existing.shard());

        self.group.remove(self.key);
        self.group.toggle(self.key, old);
        self.table.release();
    }

    /// Increments the room's tunnel count.
    pub(crate) fn tunnel_opened(&mut self, now: Timestamp) {
        if let Some(existing) = self.group.get_mut(self.key) {
            existing.tunnel_opened(now);
        }
    }

    /// Decrements the room's tunnel count.
    pub(crate) fn tunnel_closed(&mut self, now: Timestamp) {
        if let Some(existing) = self.group.get_mut(self.key) {
            existing.tunnel_closed(now);
        }
    }
}
