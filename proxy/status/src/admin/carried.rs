//! The state of the admin API that the next process takes over.

use std::time::Duration;

use proxy_base::{carry::Carry, clock::Clock};
use proxy_routing::joining::Account;
use router_core::shard::ShardName;
use serde::{Deserialize, Serialize};

use super::{AdminState, evacuation::Evacuation, status::Monitor};
use crate::findings::{FindingKey, Incident};

#[derive(Serialize, Deserialize)]
pub enum Item {
    Evacuation(ShardName, Evacuation),
    /// A finding and its age, which determines whether it is still pending.
    Finding(FindingKey, Duration),
    WasLinked(bool),
    Incident(Incident),
    /// The attempts to join on a shard.
    Joining(ShardName, Account),
    TlsJoining(Account),
}

impl Carry for AdminState {
    const SECTION: &'static str = "admin";
    type Item = Item;

    fn export(&self, _: Clock) -> Vec<Item> {
        let Self {
            evacuations,
            monitor,
            routing,
            // These have sections of their own, or none.
            modules: _,
            updates: _,
            meeting_check: _,
            readiness: _,
            metrics: _,
            http_metrics: _,
            media: _,
            front: _,
            haproxy: _,
            // The next process has its own configuration, files and clients.
            token: _,
            scans: _,
            live: _,
            overrides: _,
            snapshots: _,
            reloads: _,
            config_file: _,
            refused_reload: _,
            file_error: _,
            certificates: _,
            room_names: _,
            expects_shards: _,
            settings: _,
        } = self;

        // The other fields follow the counters, which start at zero, or are computed again.
        let Monitor { evaluator, was_linked, events: _, series: _, prediction: _, refreshed: _ } = &*monitor.lock();

        let mut items = vec![Item::WasLinked(*was_linked)];
        items.extend(evaluator.ages().map(|(key, age)| Item::Finding(key, age)));
        items.extend(evacuations.all().into_iter().map(|(shard, state)| Item::Evacuation(shard, state)));
        items.extend(evaluator.incidents.list.iter().map(Incident::for_next_process).map(Item::Incident));

        items.push(Item::TlsJoining(routing.metrics.tls_joining().account.lock().clone()));
        for shard in routing.router.shards().iter() {
            let account = routing.metrics.shard(shard.id).joining.account.lock().clone();
            items.push(Item::Joining(shard.name.clone(), account));
        }
        items
    }

    fn import(&self, items: Vec<Item>, _: Clock) {
        for item in items {
            match item {
                Item::Evacuation(shard, state) => {
                    self.evacuations.resume(&self.routing, self.modules.clone(), &self.updates, shard, state);
                }
                Item::Finding(key, age) => self.monitor.lock().evaluator.set_age(key, age),
                Item::WasLinked(was_linked) => self.monitor.lock().was_linked |= was_linked,
                Item::Incident(incident) => self.monitor.lock().evaluator.incidents.list.push(incident),
                Item::TlsJoining(account) => *self.routing.metrics.tls_joining().account.lock() = account,
                Item::Joining(name, account) => {
                    if let Some(shard) = self.routing.router.shards().by_name(name.as_str()) {
                        *self.routing.metrics.shard(shard.id).joining.account.lock() = account;
                    }
                }
            }
        }
    }
}
