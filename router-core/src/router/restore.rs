//! Restoring pins after a restart (invariant 3).

use std::time::Duration;

use super::{Merged, Restored, Router};
use crate::{pin::Pin, room::RoomKey, time::Timestamp};

/// Number of pins that are restored in one batch. Placeholders for their unknown shards are published once per batch.
const CHUNK_LEN: usize = 4096;

impl Router {
    /// Merges the pins of a snapshot into the table. An existing pin is kept unless the restored one ranks higher.
    ///
    /// Undiscovered shards get a placeholder, and their rooms wait for them for `restored_hold` from `now`.
    pub fn restore(&self, pins: impl IntoIterator<Item = (RoomKey, Pin)>, now: Timestamp) -> Restored {
        let mut result = Restored::default();
        let mut pins = pins.into_iter();
        loop {
            let chunk: Vec<_> = pins.by_ref().take(CHUNK_LEN).collect();
            if chunk.is_empty() {
                break;
            }

            self.publish_placeholders(&chunk, now);
            for (key, pin) in chunk {
                if self.is_inactive(&pin, now) {
                    result.expired += 1;
                    continue;
                }
                match self.merge(key, pin, now) {
                    Merged::Full => result.refused += 1,
                    Merged::Stale => result.expired += 1,
                    Merged::Unchanged | Merged::Taken | Merged::Moved { .. } | Merged::Conflict { .. } => {
                        result.restored += 1;
                    }
                }
            }
        }

        self.allow_sweep();
        result
    }

    /// Extends the time for which rooms wait for undiscovered shards to `restored_hold` from `now`, up to a limit. Call
    /// it periodically while a discovery source is failing.
    pub fn await_discovery(&self, now: Timestamp) {
        let mut registry = self.registry();
        registry.await_discovery(now + self.restored_hold);
        self.publish(&registry);
    }

    /// Publishes placeholders for the unknown shards of all live pins in one batch, which is much cheaper than one at a
    /// time.
    pub(crate) fn publish_placeholders(&self, pins: &[(RoomKey, Pin)], now: Timestamp) {
        let set = self.shards();
        let alive = pins.iter().map(|(_, pin)| pin).filter(|pin| !self.is_inactive(pin, now));
        let mut unknown = alive.map(|pin| &pin.shard).filter(|name| set.by_name(name.as_str()).is_none()).peekable();

        if unknown.peek().is_some() {
            let mut registry = self.registry();
            registry.add_placeholders(unknown, now + self.restored_hold);
            self.publish(&registry);
        }
    }

    fn is_inactive(&self, pin: &Pin, now: Timestamp) -> bool {
        pin.ended || now.since(pin.last_seen) >= Duration::from_millis(self.ttl())
    }
}
