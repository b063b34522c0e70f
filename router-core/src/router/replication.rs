//! Table access for replication: listings, digests and reports of which rooms are in use.

use super::{Router, Slot};
use crate::{pin::Pin, room::RoomKey, shard_set::ShardSet, table::group::LEAVES, time::Timestamp};

impl Router {
    /// Returns the pins of one group (first key byte), or of one leaf in it (second key byte), in arbitrary order.
    /// Ended pins are included, but expired pins are not. A pin with local tunnels is reported as last used at `now`.
    ///
    /// Each call scans the whole group, so use [`Router::pins_of_leaves`] for several leaves.
    #[must_use]
    pub fn pins_of_group(&self, group: u8, leaf: Option<u8>, now: Timestamp) -> Vec<(RoomKey, Pin)> {
        self.pins_where(group, |at| leaf.is_none_or(|leaf| leaf == at), now)
    }

    /// Like [`Router::pins_of_group`], but for several leaves, and sorted by key.
    #[must_use]
    pub fn pins_of_leaves(&self, group: u8, leaves: &[u8], now: Timestamp) -> Vec<(RoomKey, Pin)> {
        let mut wanted = [false; LEAVES];
        leaves.iter().for_each(|&leaf| wanted[usize::from(leaf)] = true);

        let mut pins = self.pins_where(group, |leaf| wanted[usize::from(leaf)], now);
        pins.sort_unstable_by_key(|(key, _)| *key);
        pins
    }

    fn pins_where(&self, group: u8, leaf: impl Fn(u8) -> bool, now: Timestamp) -> Vec<(RoomKey, Pin)> {
        let guard = self.table.group(group);
        // Load the shards under the lock. A shard is published before any slot refers to it, so none can be missing.
        let set = self.set.load();
        let ttl = self.ttl();

        let wanted = guard.iter().filter(|(key, _)| leaf(key.leaf()));
        wanted.filter_map(|(key, slot)| Some((key, record(slot, &set, now, ttl)?))).collect()
    }

    /// Returns the XOR of the pins' fingerprints for each of the 256 groups. A fingerprint covers the key, epoch, ended
    /// flag, creation time, decider and shard, but not the last use. Replicas with equal digests have equal pins,
    /// except with a probability of 2⁻⁶⁴.
    #[must_use]
    pub fn digest(&self) -> Vec<u64> {
        (0..=u8::MAX).map(|group| self.table.group(group).digest()).collect()
    }

    /// Returns the XOR of the pins' fingerprints for each of a group's 256 leaves.
    #[must_use]
    pub fn leaves(&self, group: u8) -> Vec<u64> {
        self.table.group(group).leaves()
    }

    /// Returns the key, epoch and time of last use of each room in a group that was used locally since the previous
    /// call. Rooms with open tunnels are always included, as used at `now`.
    #[must_use]
    pub fn used_since(&self, group: u8, now: Timestamp) -> Vec<(RoomKey, u32, Timestamp)> {
        let guard = self.table.group(group);
        let used = guard.iter().filter(|(_, slot)| {
            let has_tunnels = slot.tunnels() > 0 && !slot.is_ended();
            if has_tunnels {
                slot.raise_last_seen(now);
            }
            has_tunnels || (slot.take_used() && !slot.is_ended())
        });
        used.map(|(key, slot)| (key, slot.epoch(), slot.last_seen())).collect()
    }

    /// Records that another replica used a room at time `at`. Returns whether the local pin has that epoch and is live.
    pub fn seen(&self, key: RoomKey, epoch: u32, at: Timestamp, now: Timestamp) -> bool {
        // Clamp the time, so that a peer whose clock is ahead cannot keep a pin from expiring.
        let at = at.min(now);
        let raise = |slot: &Slot| {
            let same_pin = slot.epoch() == epoch && !slot.is_ended();
            if same_pin {
                slot.raise_last_seen(at);
            }
            same_pin && !slot.is_expired(now, self.ttl())
        };
        self.table.read(key, raise).unwrap_or(false)
    }
}

/// Converts a slot to a pin for replication, unless it has expired. A pin with open tunnels counts as used at `now`.
pub(super) fn record(slot: &Slot, set: &ShardSet, now: Timestamp, ttl: u64) -> Option<Pin> {
    if slot.is_expired(now, ttl) {
        return None;
    }

    let mut pin = slot.pin(set.name(slot.shard())?);
    if slot.tunnels() > 0 && !pin.ended {
        pin.last_seen = pin.last_seen.max(now);
    }
    Some(pin)
}
