//! The part of the router that the next process takes over in an in-place upgrade, in addition to the pins.

use serde::{Deserialize, Serialize};

use super::Router;
use crate::{
    registry::{CarriedEntry, ShardEvent},
    replica::ReplicaId,
    room::RoomKey,
    shard::{ShardId, ShardName},
    time::Timestamp,
};

/// One item of a router's state.
#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Carried(Item);

#[derive(Debug, Serialize, Deserialize)]
enum Item {
    Shard(CarriedEntry),
    Room { room: RoomKey, shard: ShardName, usage: Usage, time: Timestamp },
}

/// A room's use of a shard.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Usage {
    /// The shard served the room's page at the item's time.
    Page,
    /// A BOSH client, with the hash of its session ID, counts as a call until the item's time.
    Bosh(Option<u64>),
    /// This replica's report of a call is valid until the item's time.
    Call(ReplicaId),
    /// A tunnel stays open in the previous process. The item's time is not used.
    Tunnel,
}

pub(super) type RoomUse = (RoomKey, ShardId, Usage, Timestamp);

impl Router {
    /// Returns the state for [`Self::import`]. `convert` translates a time to a clock that both processes can read.
    #[must_use]
    pub fn export(&self, convert: impl Fn(Timestamp) -> Timestamp) -> Vec<Carried> {
        let Self {
            registry,
            set,
            pages,
            calls,
            // The pins have frames of their own, which are sent as they change.
            table: _,
            is_complete: _,
            // It is counted again every second.
            extra_loads: _,
            // The next process has its own configuration and identity.
            rules: _,
            decider: _,
            restored_hold: _,
            ttl: _,
            max_pins: _,
            // These only save work.
            contested_until: _,
            next_sweep: _,
        } = self;

        let mut items: Vec<_> = registry.lock().export(&convert).map(Item::Shard).collect();

        let set = set.load();
        let mut uses = pages.export();
        uses.extend(calls.parts().flat_map(|calls| calls.export(&set)));

        for (room, shard, usage, time) in uses {
            let Some(shard) = set.name(shard) else { continue };
            items.push(Item::Room { room, shard: shard.clone(), usage, time: convert(time) });
        }

        items.into_iter().map(Carried).collect()
    }

    /// Continues with another process's state, and returns the resulting events. Call this after the shards have been
    /// discovered and the pins restored. `convert` translates a time to this process's clock.
    pub fn import(
        &self,
        carried: Vec<Carried>,
        convert: impl Fn(Timestamp) -> Timestamp,
        now: Timestamp,
    ) -> Vec<ShardEvent> {
        let set = self.shards();
        let mut entries = Vec::new();

        for Carried(item) in carried {
            match item {
                Item::Shard(entry) => entries.push(entry),
                Item::Room { room, shard, usage, time } => {
                    let Some(shard) = set.by_name(shard.as_str()) else { continue };
                    match usage {
                        Usage::Page => _ = self.pages.put(room, shard.id, convert(time)),
                        Usage::Bosh(session) => self.calls.of(room).add_bosh(room, shard.id, session, convert(time)),
                        Usage::Call(replica) => self.calls.of(room).add_report(room, shard.id, replica, convert(time)),
                        Usage::Tunnel => self.expect_tunnel(room, shard.id, now),
                    }
                }
            }
        }

        let mut registry = self.registry();
        let events = registry.import(entries, convert, now);
        self.publish(&registry);
        events
    }
}
