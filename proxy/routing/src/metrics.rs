//! The metrics for rooms and shards, and the registry that `/metrics` exports.
//!
//! The hot path holds metric handles and never looks up a label. Values that the router already tracks (pins, table
//! size, shard states) are read from it at scrape time instead of being counted twice.

mod health;
mod joining;
mod labels;
mod missed;
mod shard;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::metrics::{
    Counters, Gauge, GaugeVec, Histogram, IntCounter, IntCounterVec, IntGauge, Registry, Success, as_gauge,
};
use parking_lot::Mutex;
use router_core::{
    registry::{ByKind, ProbeKind},
    router::Router,
    shard::ShardId,
    shard_set::ShardSet,
    time::Timestamp,
};

pub use self::{
    health::{CheckStatus, Health, Outages},
    joining::JoinRecorder,
    labels::{CloseReason, Direction, JoinOutcome, RequestKind, RequestOutcome, TunnelOutcome},
    shard::{CheckFailure, RecentStatus, ShardMetrics},
};
use self::{missed::MissedPreferences, shard::Shards};
use crate::moves::Cause;
use crate::participants::ByShard;

/// Histogram buckets for health checks, from 250 µs to 10 s, which exceeds any reasonable health check timeout.
const PROBE_BUCKETS: [f64; 9] = [0.00025, 0.001, 0.0025, 0.01, 0.05, 0.25, 1.0, 2.5, 10.0];

common::metrics! {
    /// The metrics for rooms and shards.
    pub struct Metrics {
        /// Requests and tunnels whose room was already pinned.
        pub(crate) pins_found: IntCounter = "roompin_pins_found_total",
        /// Pins removed because their room had no request or open tunnel within rooms.ttl.
        pub pins_expired: IntCounter = "roompin_pins_expired_total",
        /// New rooms refused because rooms.max_pins was reached.
        pub(crate) table_refusals: IntCounter = "roompin_table_refusals_total",
        /// Meetings that have started. Only one replica counts each meeting, and a move starts no new one.
        pub(crate) meetings: IntCounter = "roompin_meetings_total",
        /// Pins in the table.
        table_entries: IntGauge = "roompin_table_entries",
        /// Maximum number of pins in the table (rooms.max_pins).
        table_limit: IntGauge = "roompin_table_limit",
        /// Requests waiting for their room's shard to recover or to restart.
        pub requests_waiting: IntGauge = "roompin_requests_waiting",
        /// Clients that were asked to rejoin after a move or a restart (tunnels.rejoin).
        pub rejoin_requests: IntCounter = "roompin_rejoin_requests_total",
        /// Rooms that left a failing shard at once, because most of their participants had lost their media.
        pub(crate) media_loss_moves: IntCounter = "roompin_media_loss_moves_total",
        /// Successful lookups by a discovery source.
        discovery_answers: IntCounterVec = "roompin_discovery_answers_total" ["source"],
        /// Unix time of a discovery source's last successful lookup, or of its first lookup if none has succeeded.
        discovery_answered_at: GaugeVec = "roompin_discovery_answered_timestamp_seconds" ["source"],
        /// Failed lookups by a discovery source, by kind. Previously discovered shards are kept.
        discovery_errors: IntCounterVec = "roompin_discovery_errors_total" ["source", "kind"],
        /// Duration of health checks.
        probe_seconds: ByKind<Histogram> =
            "roompin_probe_duration_seconds" ["probe" = ProbeKind::ALL.map(ProbeKind::as_str)] buckets PROBE_BUCKETS,
    } with {
        registry: Registry = Registry::clone,
        shards: Shards = Shards::register,
        pub(crate) missed: MissedPreferences = MissedPreferences::register,
        pub snapshot: SnapshotMetrics = SnapshotMetrics::register,
        /// The error of each discovery source whose latest lookup has failed, with its cure.
        pub discovery_problems: Mutex<BTreeMap<Arc<str>, (String, &'static str)>>,
    }
}

common::metrics! {
    pub struct SnapshotMetrics {
        /// Attempts to write the snapshot of pins.
        pub writes: Counters<Success> = "roompin_snapshot_writes_total" ["result"],
        /// Unix time of the last successful snapshot write, or 0 if there has been none.
        pub(crate) last_success: Gauge = "roompin_snapshot_last_success_timestamp_seconds",
        /// Duration of the last successful snapshot write.
        pub(crate) duration: Gauge = "roompin_snapshot_duration_seconds",
        /// Size of the most recent snapshot.
        pub(crate) bytes: IntGauge = "roompin_snapshot_size_bytes",
        /// Pins restored from the snapshot at startup.
        pub(crate) restored_pins: IntGauge = "roompin_snapshot_restored_pins",
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::register(&Registry::new())
    }
}

impl Metrics {
    /// Returns the registry, so that other modules can register their own metrics.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Returns the recorder for the step of joining that precedes the choice of a shard.
    pub fn tls_joining(&self) -> &JoinRecorder {
        &self.shards.tls_joining
    }

    /// Returns a shard's counters. A shard that [`Metrics::sync_shards`] has not registered gets placeholder counters
    /// that are not exported.
    #[must_use]
    pub fn shard(&self, id: ShardId) -> Arc<ShardMetrics> {
        self.shards.get(id)
    }

    /// Returns the outages and the latest health checks of all shards.
    pub fn health(&self) -> Health {
        self.shards.health()
    }

    /// Creates series for new shards, and deletes those of removed shards once their last tunnel has closed.
    ///
    /// Call this after every change that [`Router::handle`] reports. Each scrape also calls it.
    pub fn sync_shards(&self, set: &ShardSet) {
        self.shards.sync(set);
    }

    /// Counts a new room that this replica has placed.
    pub fn pin_made(&self, shard: ShardId) {
        self.shard(shard).pins_made.inc();
    }

    /// Counts a room that this replica has moved.
    pub(crate) fn pin_moved(&self, from: ShardId, to: ShardId, cause: Cause) {
        self.shard(from).pins_moved_away.inc();
        self.shard(to).pins_moved_here.inc(cause);
    }

    /// Records this replica's participants, who have been connected for `elapsed` since the last call.
    pub(crate) fn record_participants(&self, participants: &ByShard, elapsed: Duration) {
        self.shards.record_participants(participants, elapsed);
    }

    /// Counts a health check and records its duration.
    pub(crate) fn probed(&self, shard: ShardId, probe: ProbeKind, ok: bool, took: Duration) {
        self.shard(shard).record_check(probe, ok, took);
        self.probe_seconds[probe as usize].observe(took.as_secs_f64());
    }

    /// Counts a successful lookup of a discovery source. Sources come from the configuration, so label cardinality is
    /// low.
    pub(crate) fn discovery_answered(&self, source: &str, now: Timestamp) {
        self.discovery_answers.with_label_values(&[source]).inc();
        self.discovery_answered_at.with_label_values(&[source]).set(now.since(Timestamp(0)).as_secs_f64());
    }

    /// Counts a failed lookup of a discovery source. `kind` comes from
    /// `DiscoveryError::kind`.
    pub(crate) fn discovery_failed(&self, source: &str, kind: &'static str) {
        self.discovery_errors.with_label_values(&[source, kind]).inc();
    }

    /// Starts the timestamp of a source that has never responded, so that it becomes stale like any other.
    pub(crate) fn init_discovery_timestamp(&self, source: &str, now: Timestamp) {
        let answered_at = self.discovery_answered_at.with_label_values(&[source]);
        if answered_at.get() == 0.0 {
            answered_at.set(now.since(Timestamp(0)).as_secs_f64());
        }
    }

    /// Removes the timestamp and the last error of a source that is no longer configured.
    pub fn forget_discovery_source(&self, source: &str) {
        // This fails only if the source has never reported a result.
        _ = self.discovery_answered_at.remove_label_values(&[source]);
        self.discovery_problems.lock().remove(source);
    }

    /// Updates the metrics whose values are read from the router.
    pub fn sample(&self, router: &Router) {
        self.sync_shards(&router.shards());
        self.shards.sample(router);
        self.table_entries.set(as_gauge(router.len()));
        self.table_limit.set(as_gauge(router.limits().1));
    }
}
