//! Finds the shards that have a page's release of Jitsi. Browsers keep a script for a year under its `?v=` number.

use std::{collections::HashMap, sync::Arc, time::Duration};

use router_core::shard::ShardName;

use super::{CheckedShard, MeetingCheck};

/// Minimum interval between the inspections that requests for unknown numbers cause, because any client can send those.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

impl MeetingCheck {
    /// Returns the shards whose page names this number, or none if the choice of a shard does not matter.
    pub(crate) async fn shards_of_release(&self, number: &[u8]) -> Vec<ShardName> {
        let (mut matching, mut others) = self.partition_by_release(number);

        // A shard may have been upgraded since its last inspection.
        if matching.is_empty() && others > 1 {
            let requested = *self.requested.lock();
            match requested.map(|time| time.elapsed()) {
                Some(age) if age < REFRESH_TIMEOUT => self.settle(REFRESH_TIMEOUT.saturating_sub(age)).await,
                Some(age) if age < REFRESH_INTERVAL => {}
                _ => self.refresh(REFRESH_TIMEOUT, |_| true).await,
            }
            (matching, others) = self.partition_by_release(number);
        }

        if others == 0 { Vec::new() } else { matching }
    }

    /// Returns the shards with this number, and the count of those with another.
    fn partition_by_release(&self, number: &[u8]) -> (Vec<ShardName>, usize) {
        let versions = self.versions.load();
        let matching = versions.iter().filter(|(_, version)| version.as_bytes() == number);
        let matching: Vec<_> = matching.map(|(name, _)| name.clone()).collect();

        let others = versions.len() - matching.len();
        (matching, others)
    }

    pub(super) fn publish_versions(&self, shards: &HashMap<ShardName, CheckedShard>) {
        let versions = shards.iter().filter_map(|(name, shard)| Some((name, &shard.observation.as_ref()?.version)));
        let known = versions.filter(|(_, version)| !version.is_empty());
        self.versions.store(Arc::new(known.map(|(name, version)| (name.clone(), version.clone())).collect()));
    }
}
