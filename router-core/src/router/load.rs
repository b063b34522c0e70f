//! The load of a shard, by which new rooms are placed.
//!
//! It is the number of participants, but at least [`ROOM_LOAD`] for each room. A room that is opened between two counts
//! adds that much at once, and so does one whose page has just been loaded. Rooms that open together are thus spread.

use std::{
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use dashmap::{DashMap, Entry};

use super::Router;
use crate::{
    placement::ROOM_LOAD, registry::MAX_SHARD_NAMES, room::RoomKey, shard::ShardId, shard_set::Shard, time::Timestamp,
};

/// Time for which a page load counts as a room that is about to open.
const OPENING_TIME: Duration = Duration::from_secs(60);

/// The parts of the shards' loads that the pins do not show.
pub(super) struct ExtraLoads {
    /// Indexed by [`ShardId`].
    shards: Box<[ExtraLoad]>,
    /// The rooms that are about to open, each with its page's shard and time.
    opening: DashMap<RoomKey, (ShardId, Timestamp)>,
}

#[derive(Default)]
struct ExtraLoad {
    /// The participants beyond [`ROOM_LOAD`] for each room, at the last count.
    participants: AtomicU32,
    opening_rooms: AtomicU32,
}

impl Default for ExtraLoads {
    fn default() -> Self {
        Self { shards: (0..MAX_SHARD_NAMES).map(|_| ExtraLoad::default()).collect(), opening: DashMap::new() }
    }
}

impl ExtraLoads {
    fn of(&self, shard: ShardId) -> &ExtraLoad {
        &self.shards[usize::from(shard.0)]
    }

    /// Stops counting a room's page, because its pin counts instead.
    pub(super) fn room_opened(&self, key: RoomKey) {
        if let Some((_, (shard, _))) = self.opening.remove(&key) {
            self.of(shard).opening_rooms.fetch_sub(1, Relaxed);
        }
    }
}

impl Router {
    /// Updates the loads from each shard's `tunnels` on all replicas, and from this replica's BOSH clients. Call this
    /// about once a second.
    pub fn count_participants(&self, tunnels: impl Fn(&Shard) -> u32, now: Timestamp) {
        let loads = &self.extra_loads;
        loads.opening.retain(|_, (shard, at)| {
            let is_recent = now < *at + OPENING_TIME;
            loads.of(*shard).opening_rooms.fetch_sub(u32::from(!is_recent), Relaxed);
            is_recent
        });

        let bosh = self.calls.bosh_clients_by_shard();
        for shard in self.set.load().iter() {
            let participants = tunnels(shard).saturating_add(bosh.get(&shard.id).copied().unwrap_or(0));
            let minimum = self.table.rooms_on(shard.id).saturating_mul(ROOM_LOAD);
            loads.of(shard.id).participants.store(participants.saturating_sub(minimum), Relaxed);
        }
    }

    /// Returns the loads by which a room is placed. Its own page does not count, so that a replica that is unaware of
    /// the page chooses the same shard.
    pub(super) fn loads_without(&self, key: RoomKey) -> impl Fn(ShardId) -> u32 {
        let page = self.extra_loads.opening.get(&key).map(|entry| entry.0);
        move |shard| self.load(shard).saturating_sub(if page == Some(shard) { ROOM_LOAD } else { 0 })
    }

    pub(super) fn load(&self, shard: ShardId) -> u32 {
        let extra = self.extra_loads.of(shard);
        let rooms = self.table.rooms_on(shard).saturating_add(extra.opening_rooms.load(Relaxed));
        rooms.saturating_mul(ROOM_LOAD).saturating_add(extra.participants.load(Relaxed))
    }

    /// Counts a room whose page was loaded, unless it counts already.
    pub(super) fn count_page(&self, key: RoomKey, shard: ShardId, now: Timestamp) {
        let has_pin = self.table.read(key, |_| ()).is_some();
        if !has_pin && let Entry::Vacant(entry) = self.extra_loads.opening.entry(key) {
            self.extra_loads.of(shard).opening_rooms.fetch_add(1, Relaxed);
            entry.insert((shard, now));
        }
    }
}
