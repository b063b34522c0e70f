//! Distinguishes live updates, which mean that an entry was just used, from replayed ones. Neither carries a lifetime.
//!
//! On connecting, HAProxy (2.6, src/peers.c) immediately sends all unacknowledged updates, however old they are. It
//! then sends its whole table with lifetimes, and finally repeats the unacknowledged updates without lifetimes, under
//! the same IDs. Treating these replays as requests would move running conferences to the shards of stale entries.

use std::{collections::HashMap, hash::BuildHasher, time::Duration};

use super::UpdateIn;

/// Maximum number of resync updates to remember: five times the largest table known in a Jitsi deployment.
const MAX_TRACKED_UPDATES: usize = 1 << 20;
/// If an entry was used within this period before the resync, its replayed update is treated as a live update, because
/// that update is the first notification of the use.
const RECENT_USE_WINDOW: Duration = Duration::from_secs(1);

/// Filter for updates that HAProxy replays after connecting.
#[derive(Debug, Default)]
pub(super) struct ReplayFilter {
    /// Whether the first resync has ended or timed out.
    resync_done: bool,
    /// Whether updates without a lifetime were ignored because the first resync had not ended yet.
    skipped: bool,
    /// Hash of each update received with a lifetime, by update ID, for recognising its replay. The value is `None` if
    /// the entry was used within `RECENT_USE_WINDOW`, so that its replay counts as live.
    resynced: HashMap<u32, Option<u64>>,
}

impl ReplayFilter {
    /// Returns whether to apply an update, which is the case if it has a lifetime or stems from a current request.
    /// `expire` is the table's entry lifetime.
    pub(super) fn should_apply(&mut self, number: u32, update: &UpdateIn, expire: Option<Duration>) -> bool {
        let Some(left) = update.left else { return self.is_live(number, update) };
        if self.resynced.len() < MAX_TRACKED_UPDATES {
            let old = expire.is_none_or(|expire| expire.saturating_sub(left) >= RECENT_USE_WINDOW);
            let digest = old.then(|| self.hash(update));
            self.resynced.insert(number, digest);
        }
        true
    }

    fn is_live(&mut self, number: u32, update: &UpdateIn) -> bool {
        if !self.resync_done {
            self.skipped = true;
            return false;
        }
        if let Some(digest) = self.resynced.get(&number).copied() {
            return digest != Some(self.hash(update));
        }

        // Update IDs only increase, so once an update with a new ID arrives, no more replayed updates follow.
        self.resynced = HashMap::new();
        true
    }

    /// Hashes an update's key and server. Only the hash is stored, to save memory on large tables.
    fn hash(&self, update: &UpdateIn) -> u64 {
        self.resynced.hasher().hash_one((&update.key, &update.server))
    }

    /// Records the end of a resync. Returns false if updates were skipped and the resync contained no lifetimes. Such a
    /// peer uses protocol 2.0 and needs a second resync, in which its updates are accepted without lifetimes.
    pub(super) fn end_resync(&mut self) -> bool {
        let timed = !self.skipped || !self.resynced.is_empty();
        self.resync_done = true;
        self.skipped = false;
        timed
    }

    /// Gives up on a resync that never ends, so that updates without a lifetime are accepted from now on.
    pub(super) fn stop_waiting_for_resync(&mut self) {
        self.resync_done = true;
    }
}

#[cfg(test)]
mod tests;
