//! Schedules lookups before the TTL expires, so that a shard with a new address is found before its rooms move.

use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};

use router_core::{shard::ShardId, shard_set::ShardSet};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// The interval between lookups is this fraction of the failure's duration, so a shard that stays down causes few.
const SLOWDOWN: u32 = 20;

/// The time since which each shard of a source has been failing.
#[derive(Default)]
pub(super) struct EarlyLookups(BTreeMap<ShardId, Instant>);

impl EarlyLookups {
    /// Completes when `source` should be looked up again because of a failing shard, but not within `min_refresh`.
    pub(super) async fn due(
        &mut self,
        shards: &mut watch::Receiver<Arc<ShardSet>>,
        source: &str,
        min_refresh: Duration,
    ) {
        let last_lookup = Instant::now();
        sleep(min_refresh).await;

        loop {
            let set = Arc::clone(&shards.borrow_and_update());
            let failing = set.iter().filter(|shard| *shard.source == *source && shard.fails_checks());
            self.0 =
                failing.map(|shard| (shard.id, self.0.get(&shard.id).copied().unwrap_or_else(Instant::now))).collect();

            if self.0.values().any(|since| last_lookup.elapsed() >= since.elapsed() / SLOWDOWN) {
                return;
            }
            if !self.0.is_empty() {
                sleep(min_refresh).await;
            } else if shards.changed().await.is_err() {
                return pending().await;
            }
        }
    }
}
