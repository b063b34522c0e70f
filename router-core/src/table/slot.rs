//! The 32-byte in-memory representation of a pin.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::Ended;
use crate::{
    pin::{DeciderId, Pin},
    placement::mix,
    room::{RoomKey, low_u64},
    shard::{ShardId, ShardName},
    time::Timestamp,
};

/// Flag: the pin was ended before it expired.
const ENDED: u64 = 1;
/// Flag: a request other than the one that created the pin may have been routed to its shard.
const SHARED: u64 = 2;
/// Flag: a local request or tunnel has used the pin since its use was last reported to other replicas.
const USED: u64 = 4;
/// Flag: the ended pin is kept as a tombstone until it expires, so that other replicas learn that it ended.
const KEPT: u64 = 8;
/// Width of a stored timestamp. 48 bits of milliseconds cover 8,900 years.
const TIME_BITS: u32 = 48;
const MAX_TIME: u64 = (1 << TIME_BITS) - 1;
const FLAG_MASK: u64 = 0xffff;

/// A [`Pin`] and its tunnel count. Together with its 16-byte key, it takes 48 bytes.
#[derive(Debug)]
pub(crate) struct Slot {
    decider: u64,
    /// Creation time in the high 48 bits, and the shard's identifier in the low 16 bits.
    created_shard: u64,
    /// Time of last use in the high 48 bits, and flags in the low 16 bits. It is atomic so that requests for a pinned
    /// room need only the read lock.
    seen_flags: AtomicU64,
    epoch: u32,
    /// Number of the room's open tunnels on this replica, to any shard.
    tunnels: u32,
}

fn packed(time: Timestamp, low: u64) -> u64 {
    (time.0.min(MAX_TIME) << 16) | low
}

impl Slot {
    /// Creates the slot for a pin that this replica has just decided.
    pub(crate) fn new(shard: ShardId, epoch: u32, decider: DeciderId, now: Timestamp) -> Self {
        Self {
            decider: decider.0,
            created_shard: packed(now, u64::from(shard.0)),
            seen_flags: AtomicU64::new(packed(now, 0)),
            epoch,
            tunnels: 0,
        }
    }

    /// Creates the slot for a pin that other replicas may also have. `shard` is the local identifier of the pin's
    /// shard.
    pub(crate) fn from_pin(pin: &Pin, shard: ShardId) -> Self {
        let flags = SHARED | if pin.ended { ENDED | KEPT } else { 0 };
        Self {
            decider: pin.decider.0,
            created_shard: packed(pin.created, u64::from(shard.0)),
            seen_flags: AtomicU64::new(packed(pin.last_seen, flags)),
            epoch: pin.epoch,
            tunnels: 0,
        }
    }

    /// Replaces the pin and keeps the tunnel count.
    pub(super) fn replace(&mut self, new: Self) {
        *self = Self { tunnels: self.tunnels, ..new };
    }

    pub(crate) fn pin(&self, name: &ShardName) -> Pin {
        Pin {
            shard: name.clone(),
            epoch: self.epoch,
            ended: self.is_ended(),
            created: self.created(),
            decider: DeciderId(self.decider),
            last_seen: self.last_seen(),
        }
    }

    /// Hashes all fields of the pin except the time of last use. The result is the same on every replica that has the
    /// pin. `shard` is the hash of the shard's name.
    pub(crate) fn fingerprint(&self, key: RoomKey, shard: u64) -> u64 {
        let state = (u64::from(self.epoch) << 1) | u64::from(self.is_ended());
        [low_u64(key.0 >> 64), low_u64(key.0), state, self.created().0, self.decider, shard]
            .into_iter()
            .fold(0, |hash, field| mix(hash ^ field))
    }

    pub(crate) fn shard(&self) -> ShardId {
        #[expect(clippy::cast_possible_truncation, reason = "the low 16 bits are the id")]
        ShardId(self.created_shard as u16)
    }

    pub(crate) fn epoch(&self) -> u32 {
        self.epoch
    }

    pub(crate) fn decider(&self) -> DeciderId {
        DeciderId(self.decider)
    }

    pub(crate) fn tunnels(&self) -> u32 {
        self.tunnels
    }

    fn created(&self) -> Timestamp {
        Timestamp(self.created_shard >> 16)
    }

    pub(crate) fn last_seen(&self) -> Timestamp {
        Timestamp(self.seen_flags.load(Relaxed) >> 16)
    }

    pub(crate) fn is_ended(&self) -> bool {
        self.has(ENDED)
    }

    fn has(&self, flag: u64) -> bool {
        self.seen_flags.load(Relaxed) & flag != 0
    }

    /// Returns whether only the request that created the pin has used it.
    pub(crate) fn is_unshared(&self) -> bool {
        self.tunnels == 0 && !self.has(SHARED)
    }

    /// Returns whether the pin has no tunnel and has had no request for `ttl` milliseconds. An expired pin is treated
    /// as absent.
    pub(crate) fn is_expired(&self, now: Timestamp, ttl: u64) -> bool {
        self.tunnels == 0 && now.0.saturating_sub(self.last_seen().0) >= ttl
    }

    /// Returns whether the pin is ended or expired, and so no longer routes its room.
    pub(crate) fn is_inactive(&self, now: Timestamp, ttl: u64) -> bool {
        self.is_ended() || self.is_expired(now, ttl)
    }

    /// Returns whether a sweep may remove the slot.
    pub(super) fn is_removable(&self, now: Timestamp, ttl: u64, ended: Ended) -> bool {
        let kept = ended == Ended::Expendable && self.has(KEPT);
        self.is_expired(now, ttl) || (self.tunnels == 0 && self.is_ended() && !kept)
    }

    /// Records that a local request used the pin.
    ///
    /// Several threads can run this at once under the read lock. The flags share one atomic with the time, and are set
    /// before the time is raised, so they are present whichever thread's value `fetch_max` keeps.
    pub(crate) fn touch(&self, now: Timestamp) {
        let mut old = self.seen_flags.load(Relaxed);
        if old & (SHARED | USED) != SHARED | USED {
            old = self.seen_flags.fetch_or(SHARED | USED, Relaxed);
        }

        let new = packed(now, (old & FLAG_MASK) | SHARED | USED);
        if new > old {
            self.seen_flags.fetch_max(new, Relaxed);
        }
    }

    /// Raises the time of last use without marking the pin as used locally. Needs only the read lock.
    pub(crate) fn raise_last_seen(&self, at: Timestamp) {
        let later = |old: u64| (at.0.min(MAX_TIME) > old >> 16).then(|| packed(at, old & FLAG_MASK));
        // An error means that a later use is already recorded.
        _ = self.seen_flags.try_update(Relaxed, Relaxed, later);
    }

    /// Returns whether the pin was used locally since the previous call. Needs only the read lock.
    pub(crate) fn take_used(&self) -> bool {
        self.has(USED) && self.seen_flags.fetch_and(!USED, Relaxed) & USED != 0
    }

    pub(super) fn tunnel_opened(&mut self, now: Timestamp) {
        self.tunnels = self.tunnels.saturating_add(1);
        self.touch(now);
    }

    pub(super) fn tunnel_closed(&mut self, now: Timestamp) {
        self.tunnels = self.tunnels.saturating_sub(1);
        self.touch(now);
    }

    /// Marks the pin as ended. If `kept` is set, the pin remains as a tombstone until it expires.
    pub(super) fn end(&mut self, now: Timestamp, kept: bool) {
        self.touch(now);
        *self.seen_flags.get_mut() |= ENDED | if kept { KEPT } else { 0 };
    }
}
