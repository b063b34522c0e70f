//! Hash index from a room key to the position of its slot, using open addressing with linear probing.
//!
//! Each bucket has four bytes: the slot's position in the low 24 bits, and a tag of eight hash bits above it. The tag
//! avoids nearly all key comparisons with other slots. Removal shifts later entries back, so there are no tombstones.
//! The index grows by half when it is three quarters full, so its size need not be a power of two.

use crate::room::{RoomKey, low_u64};

/// Marks an empty bucket. No valid position is this large.
const FREE: u32 = u32::MAX;
/// Number of bits that store a position.
const POSITION_BITS: u32 = 24;
const POSITION_MASK: u32 = (1 << POSITION_BITS) - 1;
/// Initial number of buckets.
const MIN_BUCKETS: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Index {
    buckets: Box<[u32]>,
    len: usize,
}

/// Hashes a key. Room keys are already keyed hashes, so they are uniform and an attacker cannot choose them. The
/// multiplication is cheap and spreads the non-uniform keys that tests use.
fn hash(key: RoomKey) -> u64 {
    low_u64(key.0).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Returns the bucket at which probing starts, derived from the high half of the hash.
fn home(key: RoomKey, buckets: usize) -> usize {
    // The result is less than `buckets`, so the conversion cannot fail.
    usize::try_from(((hash(key) >> 32) * buckets as u64) >> 32).unwrap_or(0)
}

/// Returns the key's tag: eight bits of the hash that do not determine the home bucket, placed in the bits of a bucket
/// that the position does not use.
fn tag(key: RoomKey) -> u32 {
    #[expect(clippy::cast_possible_truncation, reason = "the low half of the hash")]
    let low = hash(key) as u32;
    low & !POSITION_MASK
}

/// Packs a key's tag and a position into a bucket value.
fn packed(key: RoomKey, position: usize) -> u32 {
    tag(key) | (u32::try_from(position).unwrap_or(POSITION_MASK) & POSITION_MASK)
}

fn position(bucket: u32) -> usize {
    usize::try_from(bucket & POSITION_MASK).unwrap_or(0)
}

impl Index {
    /// Returns the position stored for a key. `matches_key` checks whether the slot at a position has that key.
    pub(super) fn find(&self, key: RoomKey, matches_key: impl Fn(usize) -> bool) -> Option<usize> {
        let tag = tag(key);
        let mut at = self.home(key)?;
        loop {
            let bucket = self.buckets[at];
            if bucket == FREE {
                return None;
            }
            if bucket & !POSITION_MASK == tag && matches_key(position(bucket)) {
                return Some(position(bucket));
            }
            at = self.next(at);
        }
    }

    /// Inserts the position of a new key. Returns `false` if the position is too large. `key_of` returns the key at a
    /// position, for resizing.
    pub(super) fn add(&mut self, key: RoomKey, position: usize, key_of: impl Fn(usize) -> RoomKey) -> bool {
        if u32::try_from(position).is_ok_and(|position| position < POSITION_MASK) {
            let is_crowded = (self.len + 1) * 4 > self.buckets.len() * 3;
            if is_crowded {
                self.resize((self.buckets.len() + self.buckets.len() / 2).max(MIN_BUCKETS), key_of);
            }
            self.insert(key, position);
            return true;
        }
        false
    }

    /// Updates a key's position after its slot has moved.
    pub(super) fn update_position(&mut self, key: RoomKey, from: usize, to: usize) {
        if let Some(at) = self.find_bucket(key, from) {
            self.buckets[at] = packed(key, to);
        }
    }

    /// Removes a key's entry. `key_of` returns the key at a position.
    pub(super) fn remove(&mut self, key: RoomKey, position: usize, key_of: impl Fn(usize) -> RoomKey) {
        let Some(mut gap) = self.find_bucket(key, position) else { return };
        self.len -= 1;

        let mut at = gap;
        loop {
            at = self.next(at);
            let bucket = self.buckets[at];
            let Some(home) = (bucket != FREE).then(|| self.home(key_of(self::position(bucket)))).flatten() else {
                break;
            };

            // Shift the entry back into the gap, unless its home bucket comes after the gap.
            if self.distance(home, at) >= self.distance(gap, at) {
                self.buckets[gap] = bucket;
                gap = at;
            }
        }

        self.buckets[gap] = FREE;
    }

    /// Halves the index if `len` entries fill less than a quarter of it.
    pub(super) fn shrink(&mut self, len: usize, key_of: impl Fn(usize) -> RoomKey) {
        if self.buckets.len() > MIN_BUCKETS && len * 4 < self.buckets.len() {
            self.resize((self.buckets.len() / 2).max(MIN_BUCKETS), key_of);
        }
    }

    /// Rebuilds the index with a new number of buckets. It relies on positions being contiguous from 0.
    fn resize(&mut self, buckets: usize, key_of: impl Fn(usize) -> RoomKey) {
        let count = std::mem::take(&mut self.len);
        self.buckets = vec![FREE; buckets].into();
        (0..count).for_each(|position| self.insert(key_of(position), position));
    }

    fn insert(&mut self, key: RoomKey, position: usize) {
        let Some(mut at) = self.home(key) else { return };
        while self.buckets[at] != FREE {
            at = self.next(at);
        }
        self.buckets[at] = packed(key, position);
        self.len += 1;
    }

    /// Returns the index of the bucket that holds this key and position.
    fn find_bucket(&self, key: RoomKey, position: usize) -> Option<usize> {
        let wanted = packed(key, position);
        let mut at = self.home(key)?;
        while self.buckets[at] != wanted {
            if self.buckets[at] == FREE {
                return None;
            }
            at = self.next(at);
        }
        Some(at)
    }

    fn home(&self, key: RoomKey) -> Option<usize> {
        (!self.buckets.is_empty()).then(|| home(key, self.buckets.len()))
    }

    fn next(&self, at: usize) -> usize {
        if at + 1 == self.buckets.len() { 0 } else { at + 1 }
    }

    /// Returns the number of probing steps from one bucket to another.
    fn distance(&self, from: usize, to: usize) -> usize {
        if to >= from { to - from } else { to + self.buckets.len() - from }
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.buckets.len() * size_of::<u32>()
    }
}
