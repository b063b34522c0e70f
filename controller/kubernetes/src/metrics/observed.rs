//! Metrics that the reconciler of a shard's groups observes, and that no status contains.

use std::{collections::BTreeMap, time::Duration};

use common::metrics::{GaugeVec, IntCounterVec};
use jiff::Timestamp;
use parking_lot::Mutex;

use super::LoadSample;

/// Longest time for which one observation counts. After a longer gap, another replica may have been the leader.
const MAX_GAP: Duration = Duration::from_secs(120);

/// What one reconcile has found on a shard.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Observation {
    pub(crate) at: Timestamp,
    pub(crate) highest_stress: f64,
    pub(crate) waiting_recordings: u32,
    pub(crate) is_bucket_unusable: bool,
    pub(crate) lacks_spare: bool,
}

common::metrics! {
    pub(crate) struct ObservedMetrics {
        /// Stress level of the shard's most loaded bridge. Bridges of a DaemonSet are excluded.
        highest_stress: GaugeVec = "roompin_controller_shard_highest_stress" ["namespace", "shard"],
        /// Recordings that could not be stored yet, including those on an unreachable node or a failed recorder.
        waiting_recordings: GaugeVec = "roompin_controller_shard_waiting_recordings" ["namespace", "shard"],
        /// 1 if an idle recorder cannot upload to its bucket.
        bucket_unusable: GaugeVec = "roompin_controller_shard_bucket_unusable" ["namespace", "shard"],
        /// Time in which the shard had conferences, and no idle recorder although it should have had one.
        without_spare: IntCounterVec = "roompin_controller_shard_without_spare_seconds_total" ["namespace", "shard"],
    } with {
        /// The latest observation of each shard, and its total time without a spare.
        shards: Mutex<BTreeMap<[String; 2], (Observation, Duration)>>,
    }
}

impl ObservedMetrics {
    pub(crate) fn record(&self, namespace: &str, shard: &str, new: Observation) {
        let mut shards = self.shards.lock();
        let (old, without_spare) = shards.entry([namespace, shard].map(str::to_owned)).or_default();

        if old.lacks_spare {
            *without_spare += Duration::try_from(new.at.duration_since(old.at)).unwrap_or_default().min(MAX_GAP);
        }
        *old = new;
    }

    /// Replaces all series, so that deleted shards are no longer exported.
    pub(super) fn update(&self, existing: &LoadSample) {
        let mut shards = self.shards.lock();
        shards.retain(|shard, _| existing.shards.iter().any(|(labels, _)| labels == shard));
        [&self.highest_stress, &self.waiting_recordings, &self.bucket_unusable].into_iter().for_each(GaugeVec::reset);
        self.without_spare.reset();

        for (labels, (found, without_spare)) in &*shards {
            self.highest_stress.with_label_values(labels).set(found.highest_stress);
            self.waiting_recordings.with_label_values(labels).set(found.waiting_recordings.into());
            self.bucket_unusable.with_label_values(labels).set(found.is_bucket_unusable.into());
            self.without_spare.with_label_values(labels).inc_by(without_spare.as_secs());
        }
    }
}
