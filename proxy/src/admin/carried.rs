//! The state of the admin API that the next process takes over.

use std::time::Duration;

use router_core::shard::ShardName;
use serde::{Deserialize, Serialize};

use super::{AdminState, evacuation::Evacuation, status::Monitor};
use crate::{carry::Carry, clock::Clock, findings::FindingKey};

#[derive(Serialize, Deserialize)]
pub(crate) enum Item {
    Evacuation(ShardName, Evacuation),
    /// A finding and its age, which determines whether it is still pending.
    Finding(FindingKey, Duration),
    WasLinked(bool),
}

impl Carry for AdminState {
    const SECTION: &'static str = "admin";
    type Item = Item;

    fn export(&self, _: Clock) -> Vec<Item> {
        let Self {
            evacuations,
            monitor,
            // These have sections of their own, or none.
            routing: _,
            modules: _,
            updates: _,
            meeting_check: _,
            readiness: _,
            media: _,
            // The next process has its own configuration, files and clients.
            token: _,
            is_loopback: _,
            scans: _,
            live: _,
            overrides: _,
            snapshots: _,
            reloads: _,
            config_file: _,
            refused_reload: _,
            certificates: _,
            room_names: _,
            expects_shards: _,
            settings: _,
        } = self;

        // The other fields follow the counters, which start at zero.
        let Monitor { evaluator, was_linked, joins: _, events: _, series: _ } = &*monitor.lock();

        let mut items = vec![Item::WasLinked(*was_linked)];
        items.extend(evaluator.ages().map(|(key, age)| Item::Finding(key, age)));
        items.extend(evacuations.all().into_iter().map(|(shard, state)| Item::Evacuation(shard, state)));
        items
    }

    fn import(&self, items: Vec<Item>, _: Clock) {
        for item in items {
            match item {
                Item::Evacuation(shard, state) => self.evacuations.resume(&self.routing, shard, state),
                Item::Finding(key, age) => self.monitor.lock().evaluator.set_age(key, age),
                Item::WasLinked(was_linked) => self.monitor.lock().was_linked |= was_linked,
            }
        }
    }
}
