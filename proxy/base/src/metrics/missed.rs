//! Counts new rooms whose placement preference could not be satisfied, and logs them at a limited rate.

use std::time::Instant;

use common::metrics as reg;
use prometheus::Registry;
use router_core::{preference::Missed, shard::ShardName};

use super::{Counters, PreferenceKind};
use crate::log::LogThrottle;

/// Counter and log throttle for missed placement preferences.
pub struct MissedPreferences {
    counts: Counters<PreferenceKind>,
    throttle: LogThrottle,
}

impl MissedPreferences {
    pub(super) fn new(to: &Registry) -> Self {
        let counts = reg::counters(
            to,
            "roompin_preferences_missed_total",
            "Rooms that this replica could not place according to rooms.prefer, by unmet preference.",
            &["reason"],
        );
        Self { counts: Counters::new(|reason| counts.with_label_values(&[reason])), throttle: LogThrottle::default() }
    }

    /// Records that a room was placed on `shard` because none of its preferred shards accepts rooms.
    pub fn record(&self, missed: &Missed, shard: Option<&ShardName>) {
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
