//! Counts new rooms whose placement preference could not be satisfied, and logs them at a limited rate.

use std::time::Instant;

use common::metrics::Counters;
use proxy_base::log::LogThrottle;
use router_core::{preference::Missed, shard::ShardName};

use super::labels::PreferenceKind;

common::metrics! {
    pub(crate) struct MissedPreferences {
        /// Rooms that this replica could not place according to rooms.prefer, by unmet preference.
        counts: Counters<PreferenceKind> = "roompin_preferences_missed_total" ["reason"],
    } with {
        throttle: LogThrottle,
    }
}

impl MissedPreferences {
    /// Records that a room was placed on `shard` because none of its preferred shards accepts rooms.
    pub(crate) fn record(&self, missed: &Missed, shard: Option<&ShardName>) {
        self.counts.inc(match missed {
            Missed::Shard(_) => PreferenceKind::Shard,
            Missed::Release(_) => PreferenceKind::Release,
            Missed::Region(_) => PreferenceKind::Region,
        });

        if let Some(times) = self.throttle.due(Instant::now()) {
            let shard = shard.map_or("?", ShardName::as_str);
            tracing::warn!(
                preferred = %missed, shard, times,
                "placement preference missed: no preferred shard accepts rooms"
            );
        }
    }
}
