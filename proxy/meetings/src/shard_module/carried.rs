//! Carries the meetings' records through an upgrade.
//!
//! The next process reads the shards' feeds itself, but a shard that is down or has restarted no longer reports them.

use std::time::Instant;

use proxy_base::{carry::Carry, clock::Clock};
use router_core::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Modules, TransferredRecord, calls::RefusedCalls, gaps::Gaps};

#[derive(Serialize, Deserialize)]
pub enum Item {
    Gaps { pins: Option<Timestamp>, records: Timestamp },
    Record(Box<TransferredRecord>),
    RefusedCalls(RefusedCalls),
}

impl Carry for Modules {
    const SECTION: &'static str = "shard_module";
    type Item = Item;

    fn export(&self, clock: Clock) -> Vec<Item> {
        let Self {
            refused_calls,
            // These two are read through methods.
            store: _,
            gaps: _,
            // A module counts as connected only once it has responded to the process that would answer its lookups.
            statuses: _,
            reports: _,
            // These influence no decision, or come from the configuration.
            routing: _,
            settings: _,
            refusal_log: _,
            is_exiting: _,
            metrics: _,
        } = self;

        // Each process detects its own stalls.
        let Gaps { pins, records, last_update: _, last_stall: _ } = self.update_gaps();
        let to_wall = clock.to_wall();

        let mut items = vec![Item::Gaps { pins: pins.map(&to_wall), records: to_wall(records) }];
        items.push(Item::RefusedCalls(*refused_calls.lock()));
        items.extend(self.store.lock().export(Instant::now()).into_iter().map(|record| Item::Record(Box::new(record))));
        items
    }

    fn import(&self, items: Vec<Item>, clock: Clock) {
        let to_own = clock.to_own();
        let mut transferred = Vec::new();

        for item in items {
            match item {
                Item::Gaps { pins, records } => {
                    let mut gaps = self.gaps.lock();
                    gaps.pins = pins.map(&to_own).or(gaps.pins);
                    gaps.records = to_own(records);
                }
                Item::Record(record) => transferred.push(*record),
                Item::RefusedCalls(refused) => *self.refused_calls.lock() = refused,
            }
        }

        self.import_records(transferred);
        if self.refused_records() > 0 {
            self.note_lost_record();
        }
    }
}

impl Modules {
    /// Stores the old process's records. The pins must have been received before.
    fn import_records(&self, records: Vec<TransferredRecord>) {
        if !self.is_enabled() {
            return;
        }

        for record in records {
            if !self.store.lock().import(record, Instant::now(), |room, shard| self.is_home(room, shard)) {
                self.metrics.refused.inc();
            }
        }
    }
}
