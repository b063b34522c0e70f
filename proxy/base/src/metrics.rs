//! The metrics served at `/metrics`, kept in a dedicated Prometheus registry.
//!
//! The hot path holds metric handles and never looks up a label. Values that the router already tracks (pins, table
//! size, shard states) are read from it at scrape time instead of being counted twice.

mod budgets;
mod guard;
mod haproxy;
mod joining;
mod labels;
mod missed;
mod process;
mod relays;
mod routes;
mod runtime;
mod shard;
#[cfg(test)]
mod tests;
mod tls;
mod upgrade;

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use arc_swap::{ArcSwap, ArcSwapOption};
use common::metrics as reg;
use parking_lot::Mutex;
use prometheus::{Encoder, Histogram, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry, TextEncoder};
use proxy_config::HaproxyNames;
use router_core::{
    registry::{ByKind, ProbeKind},
    router::{Decision, Outcome, Router},
    shard::{ShardId, ShardName, ShardState},
    shard_set::ShardSet,
    time::Timestamp,
};

pub use self::{
    budgets::Budget,
    guard::GaugeGuard,
    joining::JoinRecorder,
    labels::{
        CloseReason, Direction, FrontRefusal, Handshake, HaproxyRefusal, HaproxyUpdateOutcome, JoinOutcome, Label,
        PreferenceKind, ProbeResult, RequestOutcome, Success, TunnelOutcome,
    },
    relays::{RelayCounters, RelayDirection, RelayEnd},
    shard::{CheckFailure, Counters, RecentStatus, ShardMetrics},
};
use self::{
    budgets::BudgetMetrics, missed::MissedPreferences, relays::RelayMetrics, routes::RouteMetrics, runtime::Runtimes,
    shard::ShardFamilies, tls::TlsMetrics, upgrade::UpgradeMetrics,
};
use crate::{clock::Clock, joining::Step, liveness::TASKS, log};

/// Histogram buckets for routing decisions, from 250 ns (a quarter of the latency budget for routing a known room) to
/// 100 ms (a slow claim round trip).
const DECISION_BUCKETS: [f64; 10] = [250e-9, 500e-9, 1e-6, 2.5e-6, 5e-6, 10e-6, 100e-6, 1e-3, 10e-3, 100e-3];
/// Histogram buckets for health checks, from 250 µs to 10 s, which exceeds any reasonable health check timeout.
const PROBE_BUCKETS: [f64; 9] = [0.00025, 0.001, 0.0025, 0.01, 0.05, 0.25, 1.0, 2.5, 10.0];

/// The proxy's metrics.
pub struct Metrics {
    registry: Registry,
    /// Open client connections, including tunnels.
    pub connections_open: IntGauge,
    /// Client connections accepted.
    pub connections: IntCounter,
    /// Connections and requests rejected by the proxy itself, by reason.
    pub refusals: Counters<FrontRefusal>,
    /// Time to resolve a room key to a shard, excluding the time to connect to the shard.
    pub decision_seconds: Histogram,
    /// Requests and tunnels whose room was already pinned.
    pub pins_found: IntCounter,
    /// Pins removed because their room had no request within `rooms.ttl`.
    pub pins_expired: IntCounter,
    /// New rooms refused because `rooms.max_pins` was reached.
    pub table_refusals: IntCounter,
    /// Rooms that were placed on a shard other than the preferred ones.
    pub missed: MissedPreferences,
    /// Metrics for writing and restoring the snapshot.
    pub snapshot: SnapshotMetrics,
    /// Connected status page viewers.
    pub page_viewers: IntGauge,
    /// Status page viewers refused because the limit was reached.
    pub page_refusals: IntCounter,
    /// Metrics for the resources of the process.
    pub budgets: BudgetMetrics,
    /// TLS and HTTP/2 metrics.
    pub tls: TlsMetrics,
    /// The step of joining that precedes the choice of a shard.
    pub tls_joining: JoinRecorder,
    /// Metrics for TURN and TLS passthrough.
    pub relays: RelayMetrics,
    /// Metrics for routes and list files.
    pub routes: RouteMetrics,
    /// In-place upgrade metrics.
    pub upgrade: UpgradeMetrics,
    log_dropped: IntCounter,
    task_panics: IntCounter,
    /// Requests that are waiting for their room's shard to recover.
    pub requests_waiting: IntGauge,
    pub rejoin_requests: IntCounter,
    pub media_loss_moves: IntCounter,
    /// Number of requests that were redirected to HTTPS although an untrusted peer had marked them as HTTPS in
    /// `X-Forwarded-Proto`, which suggests a redirect loop. The address is that of the latest such peer.
    pub redirect_loops: Mutex<(u64, Option<IpAddr>)>,
    /// The error of each discovery source whose latest lookup has failed, with its cure.
    pub discovery_problems: Mutex<BTreeMap<Arc<str>, (String, &'static str)>>,
    pub findings: IntGaugeVec,
    config_reloads: Counters<Success>,
    config_last_reload: IntGauge,
    discovery_answers: IntCounterVec,
    discovery_answered_at: prometheus::GaugeVec,
    discovery_errors: IntCounterVec,
    probe_seconds: ByKind<Histogram>,
    table_entries: IntGauge,
    table_limit: IntGauge,
    ready: IntGauge,
    runtimes: Runtimes,
    families: ShardFamilies,
    shards: ArcSwap<Vec<Option<Arc<ShardEntry>>>>,
    /// Placeholder counters for shards that [`Metrics::sync_shards`] has not registered. They are never exported.
    unknown: Arc<ShardMetrics>,
    syncing: Mutex<()>,
    haproxy_names: ArcSwapOption<HaproxyNames>,
}

struct ShardEntry {
    name: ShardName,
    metrics: Arc<ShardMetrics>,
}

/// The `roompin_snapshot_*` metrics.
pub struct SnapshotMetrics {
    /// Snapshot write attempts, by result.
    pub writes: Counters<Success>,
    /// Time of the last successful write in Unix seconds; 0 before the first.
    pub last_success: prometheus::Gauge,
    /// Duration of the last successful write.
    pub duration: prometheus::Gauge,
    /// Size of the last successful write in bytes.
    pub bytes: IntGauge,
    /// Pins restored from the snapshot at startup.
    pub restored_pins: IntGauge,
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl Metrics {
    /// Creates the registry with all series that do not depend on a shard.
    #[must_use]
    pub fn new() -> Self {
        let registry = Registry::new();
        let to = &registry;
        reg::gauges(to, "roompin_build_info", "Always 1; the label gives the running version.", &["version"])
            .with_label_values(&[env!("CARGO_PKG_VERSION")])
            .set(1);
        reg::collector(to, process::ProcessCollector::new());

        let refusals = reg::counters(
            to,
            "roompin_front_refusals_total",
            "Connections and requests that the proxy rejected, or that failed at a shard or route, by reason.",
            &["reason"],
        );
        let reloads = reg::counters(
            to,
            "roompin_config_reloads_total",
            "Configuration reloads, by result; after an error the previous configuration stays active.",
            &["result"],
        );
        let last_reload = reg::gauge(
            to,
            "roompin_config_last_reload_successful",
            "0 if the last reload was refused, so the file on disk differs from the active configuration.",
        );
        // Start at 1 (success): the process could only start because the configuration file was valid.
        last_reload.set(1);

        let probe_seconds = reg::histograms(
            to,
            "roompin_probe_duration_seconds",
            "Duration of health checks.",
            &["probe"],
            &PROBE_BUCKETS,
        );

        let families = ShardFamilies::new(to);

        Self {
            connections_open: reg::gauge(to, "roompin_connections_open", "Open client connections, including tunnels."),
            connections: reg::counter(to, "roompin_connections_total", "Client connections accepted."),
            refusals: Counters::new(|reason| refusals.with_label_values(&[reason])),
            decision_seconds: reg::histogram(
                to,
                "roompin_decision_seconds",
                "Time to resolve a room key to a shard, excluding the time to connect to the shard.",
                &DECISION_BUCKETS,
            ),
            pins_found: reg::counter(
                to,
                "roompin_pins_found_total",
                "Requests and tunnels whose room was already pinned.",
            ),
            pins_expired: reg::counter(
                to,
                "roompin_pins_expired_total",
                "Pins removed because their room had no request or open tunnel within rooms.ttl.",
            ),
            table_refusals: reg::counter(
                to,
                "roompin_table_refusals_total",
                "New rooms refused because rooms.max_pins was reached.",
            ),
            missed: MissedPreferences::new(to),
            snapshot: SnapshotMetrics::new(to),
            page_viewers: reg::gauge(to, "roompin_page_viewers", "Status page viewers connected to this replica."),
            page_refusals: reg::counter(
                to,
                "roompin_page_viewers_refused_total",
                "Status page viewers refused because the limit of 32 was reached.",
            ),
            budgets: BudgetMetrics::new(to),
            tls: TlsMetrics::new(to),
            relays: RelayMetrics::new(to),
            routes: RouteMetrics::new(to),
            upgrade: UpgradeMetrics::new(to),
            log_dropped: reg::counter(
                to,
                "roompin_log_dropped_total",
                "Log lines dropped because the log was not read fast enough.",
            ),
            task_panics: reg::counter(to, "roompin_task_panics_total", "Panics in long-running tasks and threads."),
            redirect_loops: Mutex::default(),
            discovery_problems: Mutex::default(),
            findings: reg::gauges(
                to,
                "roompin_findings",
                "Current findings, as listed by 'ctl status'.",
                &["severity", "kind"],
            ),
            rejoin_requests: reg::counter(
                to,
                "roompin_rejoin_requests_total",
                "Clients that were asked to rejoin after a move or a restart (tunnels.rejoin).",
            ),
            media_loss_moves: reg::counter(
                to,
                "roompin_media_loss_moves_total",
                "Rooms that left a failing shard at once, because most of their participants had lost their media.",
            ),
            requests_waiting: reg::gauge(
                to,
                "roompin_requests_waiting",
                "Requests waiting for their room's shard to recover or to restart.",
            ),
            config_reloads: Counters::new(|result| reloads.with_label_values(&[result])),
            config_last_reload: last_reload,
            discovery_answers: reg::counters(
                to,
                "roompin_discovery_answers_total",
                "Successful lookups by a discovery source.",
                &["source"],
            ),
            discovery_answered_at: reg::float_gauges(
                to,
                "roompin_discovery_answered_timestamp_seconds",
                "Unix time of a discovery source's last successful lookup, or of its first lookup if none has succeeded.",
                &["source"],
            ),
            discovery_errors: reg::counters(
                to,
                "roompin_discovery_errors_total",
                "Failed lookups by a discovery source, by kind. Previously discovered shards are kept.",
                &["source", "kind"],
            ),
            probe_seconds: ProbeKind::ALL.map(|probe| probe_seconds.with_label_values(&[probe.as_str()])),
            table_entries: reg::gauge(to, "roompin_table_entries", "Pins in the table."),
            table_limit: reg::gauge(to, "roompin_table_limit", "Maximum number of pins in the table (rooms.max_pins)."),
            ready: reg::gauge(to, "roompin_ready", "1 while /readyz returns 200."),
            runtimes: Runtimes::new(to),
            tls_joining: families.joining.register("", &[Step::Tls]),
            families,
            shards: ArcSwap::default(),
            unknown: Arc::new(ShardFamilies::new(&Registry::new()).register(&unknown_name())),
            syncing: Mutex::new(()),
            haproxy_names: ArcSwapOption::empty(),
            registry,
        }
    }

    /// Returns the registry, so that other modules can register their own metrics.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Returns a shard's counters. A shard that [`Metrics::sync_shards`] has not registered gets placeholder counters
    /// that are not exported.
    #[must_use]
    pub fn shard(&self, id: ShardId) -> Arc<ShardMetrics> {
        let shards = self.shards.load();
        let known = shards.get(usize::from(id.0)).and_then(Option::as_ref);
        Arc::clone(known.map_or(&self.unknown, |known| &known.metrics))
    }

    /// Creates series for new shards, and deletes those of removed shards once their last tunnel has closed.
    ///
    /// Call this after every change that [`Router::handle`] reports. Each scrape also calls it.
    pub fn sync_shards(&self, set: &ShardSet) {
        let _guard = self.syncing.lock();
        let mut known: Vec<Option<Arc<ShardEntry>>> = self.shards.load().as_ref().clone();

        for shard in set.iter() {
            let index = usize::from(shard.id.0);
            if known.len() <= index {
                known.resize_with(index + 1, || None);
            }

            // If this shard has reused the ID of a removed shard that still had open tunnels, delete the removed
            // shard's series, unless a shard of that name exists again.
            if let Some(previous) = known[index].take_if(|known| known.name != shard.name)
                && set.by_name(previous.name.as_str()).is_none()
            {
                self.families.unregister(&previous.name);
            }

            let entry = known[index].get_or_insert_with(|| {
                Arc::new(ShardEntry {
                    name: shard.name.clone(),
                    metrics: Arc::new(self.families.register(&shard.name)),
                })
            });
            entry.metrics.set_state(shard.state, shard.weight, shard.present);
        }

        let ids = 0_u16..;
        for (id, slot) in ids.map(ShardId).zip(&mut known) {
            if let Some(entry) = slot.as_ref()
                && set.get(id).is_none()
            {
                entry.metrics.set_state(ShardState::Down, 0, false);
                if entry.metrics.tunnels_open.get() <= 0 {
                    self.families.unregister(&entry.name);
                    *slot = None;
                }
            }
        }

        self.shards.store(Arc::new(known));
    }

    /// Counts a placement decision made by this replica.
    pub fn decided(&self, decision: Decision) {
        match decision.outcome {
            Outcome::Found => {}
            Outcome::Made => self.shard(decision.shard).pins_made.inc(),
            Outcome::Moved { from } => self.pin_moved(from, decision.shard),
        }
    }

    /// Counts a room that moved.
    pub fn pin_moved(&self, from: ShardId, to: ShardId) {
        self.shard(from).pins_moved_away.inc();
        self.shard(to).pins_moved_here.inc();
    }

    /// Counts a health check and records its duration.
    pub fn probed(&self, shard: ShardId, probe: ProbeKind, ok: bool, took: Duration) {
        self.shard(shard).record_check(probe, ok, took);
        self.probe_seconds[probe as usize].observe(took.as_secs_f64());
    }

    /// Counts a successful lookup of a discovery source. Sources come from the configuration, so label cardinality is
    /// low.
    pub fn discovery_answered(&self, source: &str, now: Timestamp) {
        self.discovery_answers.with_label_values(&[source]).inc();
        self.discovery_answered_at.with_label_values(&[source]).set(now.since(Timestamp(0)).as_secs_f64());
    }

    /// Counts a failed lookup of a discovery source. `kind` comes from
    /// `DiscoveryError::kind`.
    pub fn discovery_failed(&self, source: &str, kind: &'static str) {
        self.discovery_errors.with_label_values(&[source, kind]).inc();
    }

    /// Starts the timestamp of a source that has never responded, so that it becomes stale like any other.
    pub fn init_discovery_timestamp(&self, source: &str, now: Timestamp) {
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

    /// Counts a reload of the configuration.
    pub fn config_reloaded(&self, result: impl Into<Success>) {
        let result = result.into();
        self.config_reloads.inc(result);
        self.config_last_reload.set((result == Success::Ok).into());
    }

    /// Exports the metrics of a tokio runtime with the label value `name`.
    pub fn watch_runtime(&self, name: &str, handle: tokio::runtime::Handle) {
        self.runtimes.watch(name, handle);
    }

    /// Enables the additional export under HAProxy's metric names, or disables it for `None`.
    pub fn set_haproxy_names(&self, names: Option<HaproxyNames>) {
        self.haproxy_names.store(names.map(Arc::new));
    }

    /// Sets the number of old processes left by in-place upgrades, and the number of their tunnels.
    pub fn show_older(&self, processes: usize, tunnels: usize) {
        self.upgrade.old_processes.set(as_gauge(processes));
        self.upgrade.old_tunnels.set(as_gauge(tunnels));
    }

    /// Sets the gauge that mirrors `/readyz`.
    pub fn set_ready(&self, ready: bool) {
        self.ready.set(ready.into());
    }

    /// Updates the metrics whose values are read from the router, the log and the task supervisor.
    pub fn sample(&self, router: &Router) {
        self.log_dropped.inc_by(log::dropped().saturating_sub(self.log_dropped.get()));
        self.task_panics.inc_by(TASKS.panics().saturating_sub(self.task_panics.get()));

        self.sync_shards(&router.shards());
        self.table_entries.set(as_gauge(router.len()));
        self.table_limit.set(as_gauge(router.limits().1));

        for (id, known) in (0_u16..).map(ShardId).zip(self.shards.load().iter()) {
            if let Some(known) = known {
                known.metrics.pins.set(router.rooms_on(id).into());
            }
        }
    }

    /// Encodes all series in the Prometheus text format. Reads `/proc`, so do not call it on an async worker thread.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.runtimes.sample();
        let families = self.registry.gather();

        let mut text = Vec::with_capacity(32 * 1024);
        TextEncoder::new()
            .encode(&families, &mut text)
            .expect("invariant: writing to a Vec does not fail and gathered families are consistent");

        if let Some(names) = self.haproxy_names.load().as_deref() {
            let now = Clock::wall().since(Timestamp(0));
            haproxy::append(&mut text, &families, names, now.as_secs_f64());
        }

        text
    }
}

/// The content type of [`Metrics::encode`].
pub const CONTENT_TYPE: &str = prometheus::TEXT_FORMAT;

impl SnapshotMetrics {
    fn new(to: &Registry) -> Self {
        let writes =
            reg::counters(to, "roompin_snapshot_writes_total", "Attempts to write the snapshot of pins.", &["result"]);
        Self {
            writes: Counters::new(|result| writes.with_label_values(&[result])),
            last_success: reg::float_gauge(
                to,
                "roompin_snapshot_last_success_timestamp_seconds",
                "Unix time of the last successful snapshot write, or 0 if there has been none.",
            ),
            duration: reg::float_gauge(
                to,
                "roompin_snapshot_duration_seconds",
                "Duration of the last successful snapshot write.",
            ),
            bytes: reg::gauge(to, "roompin_snapshot_size_bytes", "Size of the most recent snapshot."),
            restored_pins: reg::gauge(
                to,
                "roompin_snapshot_restored_pins",
                "Pins restored from the snapshot at startup.",
            ),
        }
    }
}

pub fn as_gauge(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

fn unknown_name() -> ShardName {
    ShardName::new("unknown").expect("invariant: a valid name")
}
