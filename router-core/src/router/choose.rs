//! Choosing a shard without storing the pin, so that a replica can first propose it to another replica.

use std::sync::atomic::Ordering::Relaxed;

use super::{Availability, Refusal, Router, Slot, replication::record};
use crate::{pin::Pin, preference::Preference, room::RoomKey, shard::ShardId, time::Timestamp};

impl Router {
    /// Returns a room's pin, its shard's identifier and its number of local tunnels. Ended pins are included, but
    /// expired pins are not. Does not refresh the pin.
    #[must_use]
    pub fn get(&self, key: RoomKey, now: Timestamp) -> Option<(Pin, ShardId, u32)> {
        let read_pin = |slot: &Slot| {
            let pin = record(slot, &self.set.load(), now, self.ttl())?;
            Some((pin, slot.shard(), slot.tunnels()))
        };
        self.table.read(key, read_pin).flatten()
    }

    /// Returns the room's pin without extending its lifetime. Returns `None` if the pin has expired or ended, or if its
    /// shard is down or removed. The pin is still returned while the router waits for its shard to become available.
    #[must_use]
    pub fn usable(&self, key: RoomKey, now: Timestamp) -> Option<Pin> {
        let (pin, shard, _) = self.get(key, now)?;
        let lost = matches!(self.availability(key, self.set.load().get(shard), now), Availability::Lost);
        (!pin.ended && !lost).then_some(pin)
    }

    /// Returns the pin that [`Router::decide`] would create, without storing it. The caller proposes the pin and then
    /// passes it to [`Router::insert`]. If the room already has a usable pin, that pin is returned.
    ///
    /// Until it is inserted, the pin counts neither as load nor towards the table's limit.
    ///
    /// # Errors
    /// The same as for [`Router::decide`].
    pub fn choose(&self, key: RoomKey, now: Timestamp, preference: Option<&Preference>) -> Result<Pin, Refusal> {
        let set = self.set.load();
        let existing = self.table.read(key, |slot| {
            let live = if slot.is_ended() { None } else { record(slot, &set, now, self.ttl()) };
            (slot.epoch(), slot.shard(), live)
        });

        let epoch = match &existing {
            None => 1,
            Some((epoch, shard, live)) => {
                match (live, self.availability(key, set.get(*shard), now)) {
                    (Some(pin), Availability::Usable) => return Ok(pin.clone()),
                    (Some(_), Availability::Awaited) => return Err(Refusal::Awaited),
                    (Some(_), Availability::Lost) | (None, _) => {}
                }
                epoch.saturating_add(1)
            }
        };

        let has_lost_shard = matches!(existing, Some((_, _, Some(_))));
        let candidates = if has_lost_shard { set.for_failover() } else { &set };
        let shard = self.place_after(self.previous_pin_of(key, now), key, candidates, &[], preference);
        let shard = shard.and_then(|id| set.name(id)).ok_or(Refusal::NoShard)?;
        let full = || self.table.len() >= self.max_pins.load(Relaxed);
        if existing.is_none() && full() && !self.reclaim(now) && full() {
            return Err(Refusal::TableFull);
        }

        let decider = self.table.read(key, |previous| self.decider_after(previous)).unwrap_or(self.decider);
        Ok(Pin { shard: shard.clone(), epoch, ended: false, created: now, decider, last_seen: now })
    }
}
