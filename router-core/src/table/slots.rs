//! Storage for the slots of one group: densely packed blocks with a separate hash index.
//!
//! A hash map that grows by doubling uses up to twice the memory of its contents, and three times while it resizes.
//! Keys are uniform, so all 256 groups would resize at the same time. Here, slots are contiguous in fixed-size blocks,
//! and only the index (four bytes a bucket) has spare capacity. A pin therefore costs 54 to 58 bytes at any table size,
//! growth copies only a group's first block, and freed blocks can be reused by any group.

use super::{index::Index, slot::Slot};
use crate::room::RoomKey;

/// Number of slots in a block. A block takes 3 KiB, which is a common allocator size class.
const BLOCK_LEN: usize = 64;
/// Initial capacity of a group's first block.
const INITIAL_CAPACITY: usize = 2;

/// A key with its slot.
pub(super) type Entry = (RoomKey, Slot);

/// An unordered map from room keys to slots.
#[derive(Debug, Default)]
pub(super) struct Slots {
    /// All blocks except the last are full.
    blocks: Vec<Vec<Entry>>,
    index: Index,
    len: usize,
}

impl Slots {
    /// Returns the number of slots.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn get(&self, key: RoomKey) -> Option<&Slot> {
        self.find(key).map(|at| &self.entry(at).1)
    }

    pub(super) fn get_mut(&mut self, key: RoomKey) -> Option<&mut Slot> {
        let at = self.find(key)?;
        Some(&mut self.blocks[at / BLOCK_LEN][at % BLOCK_LEN].1)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.blocks.iter().flatten()
    }

    /// Inserts a room that is not present yet. Returns `false` if the index has reached its limit of 16 million
    /// entries.
    #[must_use]
    pub(super) fn add(&mut self, key: RoomKey, slot: Slot) -> bool {
        debug_assert!(self.find(key).is_none(), "key is already present");

        let blocks = &self.blocks;
        let at = self.len;
        if !self.index.add(key, at, |at| blocks[at / BLOCK_LEN][at % BLOCK_LEN].0) {
            return false;
        }

        match self.blocks.last_mut() {
            Some(last) if last.len() < BLOCK_LEN => last.push((key, slot)),
            last => {
                // The first block starts small and grows on demand, because in a table with a few hundred rooms each
                // group has only one or two rooms.
                let mut block = Vec::with_capacity(if last.is_some() { BLOCK_LEN } else { INITIAL_CAPACITY });
                block.push((key, slot));
                self.blocks.push(block);
            }
        }

        self.len += 1;
        true
    }

    pub(super) fn remove(&mut self, key: RoomKey) -> Option<Slot> {
        let at = self.find(key)?;
        self.remove_at(at).map(|(_, slot)| slot)
    }

    /// Removes the slots for which `should_remove` is true, passes each to `on_removed`, and returns their number.
    pub(super) fn sweep(
        &mut self,
        mut should_remove: impl FnMut(&Slot) -> bool,
        mut on_removed: impl FnMut(RoomKey, Slot),
    ) -> usize {
        let before = self.len;
        // Iterate backwards, so that the entry that fills a gap has already been visited.
        for at in (0..before).rev() {
            if should_remove(&self.entry(at).1)
                && let Some((key, slot)) = self.remove_at(at)
            {
                on_removed(key, slot);
            }
        }
        before - self.len
    }

    /// Removes the entry at a position, and moves the last entry into the gap.
    fn remove_at(&mut self, at: usize) -> Option<Entry> {
        let last = self.len - 1;
        let key = self.entry(at).0;
        let last_key = self.entry(last).0;

        let blocks = &self.blocks;
        self.index.remove(key, at, |at| blocks[at / BLOCK_LEN][at % BLOCK_LEN].0);
        if at != last {
            self.index.update_position(last_key, last, at);
        }

        let mut removed = self.blocks.last_mut()?.pop()?;
        if self.blocks.last().is_some_and(Vec::is_empty) {
            self.blocks.pop();
        }
        if at != last {
            std::mem::swap(&mut self.blocks[at / BLOCK_LEN][at % BLOCK_LEN], &mut removed);
        }
        self.len = last;

        let blocks = &self.blocks;
        self.index.shrink(last, |at| blocks[at / BLOCK_LEN][at % BLOCK_LEN].0);
        Some(removed)
    }

    fn find(&self, key: RoomKey) -> Option<usize> {
        self.index.find(key, |at| self.entry(at).0 == key)
    }

    fn entry(&self, at: usize) -> &Entry {
        &self.blocks[at / BLOCK_LEN][at % BLOCK_LEN]
    }

    /// Returns the number of allocated bytes.
    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        let blocks: usize = self.blocks.iter().map(|block| block.capacity() * size_of::<Entry>()).sum();
        blocks + self.blocks.capacity() * size_of::<Vec<Entry>>() + self.index.bytes()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::{pin::DeciderId, shard::ShardId, time::Timestamp};

    fn slot(epoch: u32) -> Slot {
        Slot::new(ShardId(1), epoch, DeciderId(1), Timestamp(1))
    }

    /// Generates keys that often collide in both home bucket and tag.
    fn key() -> impl Strategy<Value = u128> {
        prop_oneof![
            0_u128..60,
            (0_u128..60).prop_map(|n| (n << 64) | 7),
            (0_u128..60).prop_map(|n| u128::MAX - (n << 96))
        ]
    }

    proptest! {
        #[test]
        fn slots_behave_like_a_map(steps in prop::collection::vec((0..13, key(), any::<u32>()), 0..600)) {
            let (mut slots, mut model) = (Slots::default(), BTreeMap::new());
            for (step, key, epoch) in steps {
                match step {
                    0..8 => {
                        let known = model.insert(key, epoch).is_some();
                        match slots.get_mut(RoomKey(key)) {
                            Some(held) => { prop_assert!(known); *held = slot(epoch); }
                            None => { prop_assert!(!known); prop_assert!(slots.add(RoomKey(key), slot(epoch))); }
                        }
                    }
                    8..12 => {
                        let removed = slots.remove(RoomKey(key)).map(|slot| slot.epoch());
                        prop_assert_eq!(removed, model.remove(&key));
                    }
                    _ => {
                        let (divisor, mut gone) = (2 + epoch % 7, BTreeMap::new());
                        let count = slots.sweep(
                            |slot| slot.epoch().is_multiple_of(divisor),
                            |key, slot| { gone.insert(key.0, slot.epoch()); },
                        );
                        let expected: BTreeMap<_, _> = model.extract_if(.., |_, epoch| epoch.is_multiple_of(divisor)).collect();
                        prop_assert_eq!(count, expected.len());
                        prop_assert_eq!(gone, expected);
                    }
                }
                prop_assert_eq!(slots.len(), model.len());
            }
            let listed: BTreeMap<_, _> = slots.iter().map(|(key, slot)| (key.0, slot.epoch())).collect();
            prop_assert_eq!(&listed, &model);
            for key in model.keys() {
                prop_assert_eq!(slots.get(RoomKey(*key)).map(Slot::epoch), model.get(key).copied());
            }
        }
    }

    fn uniform_key(n: u64) -> RoomKey {
        let half = crate::placement::mix(n);
        RoomKey(u128::from(half) << 64 | u128::from(crate::placement::mix(half)))
    }

    /// Invariant 5: the memory for each pin is bounded at any table size.
    #[test]
    fn pin_costs_at_most_58_bytes_at_any_count() {
        let mut slots = Slots::default();
        for n in 0..20_000 {
            assert!(slots.add(uniform_key(n), slot(1)));
            let len = slots.len();
            // Allow for a partly filled last block and for the list of blocks.
            let bound = len * 58 + BLOCK_LEN * size_of::<Entry>() + 200;
            assert!(slots.bytes() <= bound, "{} bytes for {len}", slots.bytes());
        }
    }

    #[test]
    fn removing_slots_frees_memory() {
        let mut slots = Slots::default();
        (0..20_000).for_each(|n| assert!(slots.add(uniform_key(n), slot(1))));
        (100..20_000).for_each(|n| assert!(slots.remove(uniform_key(n)).is_some()));
        assert!((0..100).all(|n| slots.get(uniform_key(n)).is_some()));
        assert!(slots.bytes() < 30_000, "{} bytes", slots.bytes());
    }
}
