//! Periodic sweep that removes expired entries, and refreshes a room's local pin or HAProxy entry if it would otherwise
//! expire while the other is still in use.

use std::{
    ops::Bound::{Excluded, Unbounded},
    time::Duration,
};

use router_core::{room::RoomKey, time::Timestamp};

use super::PeerTable;
use crate::table::record::RoomRecord;

/// Number of sweeps that together cover all entries.
const SWEEPS_PER_CYCLE: usize = 100;
/// Minimum number of entries checked per sweep.
const MIN_SWEEP_BATCH: usize = 64;

impl PeerTable {
    /// Checks the next batch of entries. One hundred calls cover the whole table.
    pub(crate) fn sweep(&mut self, now: Timestamp) {
        let count = (self.entries.len() / SWEEPS_PER_CYCLE).max(MIN_SWEEP_BATCH);
        let from = self.sweep_cursor.map_or(Unbounded, Excluded);
        let keys: Vec<_> = self.entries.range((from, Unbounded)).take(count).map(|(key, _)| *key).collect();
        self.sweep_cursor = if keys.len() == count { keys.last().copied() } else { None };

        for key in keys {
            let Some(mut entry) = self.entries.remove(&key) else { continue };
            if self.sweep_entry(key, &mut entry, now) {
                self.entries.insert(key, entry);
            } else {
                self.known.remove(&key);
            }
        }
    }

    /// Refreshes one entry. Returns false if the entry should be removed.
    fn sweep_entry(&mut self, key: RoomKey, entry: &mut RoomRecord, now: Timestamp) -> bool {
        let alive = entry.expires > now;
        match self.router.get(key, now) {
            Some((pin, ..)) if pin.ended => alive,
            None => {
                if alive {
                    self.learn(key, &entry.shard.clone(), now);
                    entry.refreshed_at = now;
                }
                alive
            }
            Some((pin, at, _)) if self.resolve_race(key, entry, &pin, at, now) => alive,
            Some((pin, _, tunnels)) => {
                let used_here = tunnels > 0 || entry.is_local_use(pin.last_seen);
                let refresh_due = Duration::from_millis(entry.expires.0.saturating_sub(now.0)) < self.expire * 2 / 3;
                let elsewhere = entry.shard != pin.shard;
                if elsewhere || (used_here && refresh_due) {
                    entry.shard = pin.shard.clone();
                    entry.touched = entry.touched.max(pin.last_seen);
                    if elsewhere {
                        self.send_placement(entry, now);
                    } else {
                        self.queue_updates(entry, None);
                        entry.expires = now + self.expire;
                    }
                    return true;
                }

                // Keep the pin alive while HAProxy keeps its entry, because the room may still have participants.
                if alive && now.since(pin.last_seen) > self.router.limits().0 / 3 {
                    self.router.seen(key, pin.epoch, now, now);
                    entry.refreshed_at = now;
                }
                alive
            }
        }
    }
}
