//! The metrics that `/metrics` exports, in a dedicated registry.

mod load;
mod observed;

use std::{collections::BTreeMap, time::Duration};

use common::metrics::{HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry, as_gauge, encode};
use controller_api::{GroupKind, Phase};
use controller_rest::metrics::{GroupSample, RestMetrics, ScalingCounters, ScalingCounts, Warnings};
use parking_lot::Mutex;

pub use self::load::LoadSample;
pub(crate) use self::observed::Observation;
use self::{load::LoadMetrics, observed::ObservedMetrics};

/// Buckets for reconcile durations in seconds, from a reconcile with no work up to the request timeout.
const RECONCILE_BUCKETS: [f64; 8] = [0.01, 0.05, 0.1, 0.25, 1.0, 2.5, 5.0, 10.0];
const PHASES: [Phase; 10] = [
    Phase::Pending,
    Phase::Starting,
    Phase::Ready,
    Phase::Degraded,
    Phase::Progressing,
    Phase::Draining,
    Phase::Drained,
    Phase::Spare,
    Phase::Paused,
    Phase::Invalid,
];

/// State of a shard, as reported in metrics.
#[derive(Clone, Copy, Debug)]
pub struct ShardSample {
    /// Current phase.
    pub phase: Phase,
    /// Start of the drain, in Unix seconds.
    pub draining_since: Option<i64>,
    /// Time at which the shard is removed even if participants remain, in Unix seconds.
    pub drain_deadline: Option<i64>,
}

/// Reconciler kinds, and the warning reasons that alerts use. Their counters are exported from startup with a value of
/// zero, so that `increase()` detects the first increment.
const KINDS: [&str; 3] = ["Fleet", "Jitsi", "JitsiShard"];
const WARNINGS: [&str; 6] =
    ["DrainDeadlineExceeded", "Evacuating", "NoAnswer", "RecorderFailed", "RecordingLost", "RecordingWaits"];

/// The reasons of the events that report the outcome of a recording, each with its value of the `outcome` label.
const RECORDING_OUTCOMES: [(&str, &str); 7] = [
    ("RecordingStored", "stored"),
    ("RecordingIncomplete", "incomplete"),
    ("RecordingWaits", "waiting"),
    ("RecordingRemoved", "removed"),
    ("RecordingLost", "lost"),
    ("RecordingFailed", "failed"),
    ("RecordingUnconfirmed", "unconfirmed"),
];

common::metrics! {
    /// The controller's metrics.
    pub struct Metrics {
        /// Always 1. The version label contains the controller's version.
        build: IntGaugeVec = "roompin_controller_build_info" ["version"],
        /// Reconciliations, by kind (Jitsi, JitsiShard or Fleet) and result. Fleet means a shard's scaling groups.
        reconciles: IntCounterVec = "roompin_controller_reconciles_total" ["kind" = KINDS, "result" = ["ok", "error"]],
        /// Duration of reconciliations, by kind.
        seconds: HistogramVec = "roompin_controller_reconcile_seconds" ["kind"] buckets RECONCILE_BUCKETS,
        /// Errors that caused a reconciliation or a watch to fail, by kind and reason.
        failures: IntCounterVec = "roompin_controller_errors_total" ["kind", "reason"],
        /// Webhook requests from recorders, by action taken or reason for rejection.
        webhooks: IntCounterVec = "roompin_controller_webhooks_total" ["result"],
        /// 1 if this replica is the leader.
        leader: IntGauge = "roompin_controller_leader",
        /// Shards by phase, as last observed by the leader.
        shards: IntGaugeVec = "roompin_controller_shards" ["phase"],
        /// Shards that are draining.
        draining: IntGauge = "roompin_controller_drains",
        /// Start time of the oldest shard drain in progress, as a Unix timestamp, or 0 if no shard is draining.
        oldest_drain: IntGauge = "roompin_controller_oldest_drain_start_timestamp_seconds",
        /// Earliest deadline of any shard drain in progress, as a Unix timestamp, or 0 if no shard is draining.
        next_deadline: IntGauge = "roompin_controller_next_drain_deadline_timestamp_seconds",
        /// Recordings, by outcome. A waiting recording is counted again when it is stored or lost.
        recordings: IntCounterVec =
            "roompin_controller_recordings_total" ["outcome" = RECORDING_OUTCOMES.map(|(_, outcome)| outcome)],
    } with {
        registry: Registry = Registry::clone,
        /// Metrics of the REST API and of groups.
        pub rest: RestMetrics = RestMetrics::register,
        pub(crate) observed: ObservedMetrics = ObservedMetrics::register,
        warnings: Warnings = Warnings::register,
        moves: ScalingCounters = ScalingCounters::register,
        load: LoadMetrics = LoadMetrics::register,
        shard_samples: Mutex<BTreeMap<(String, String), ShardSample>>,
        groups: Mutex<Option<GroupSource>>,
    }
}

/// Callback that returns the current groups and load when metrics are scraped.
type GroupSource = Box<dyn Fn() -> (Vec<GroupSample>, LoadSample) + Send>;

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl Metrics {
    /// Creates a registry with all metrics under Roompin's names.
    #[must_use]
    pub fn new() -> Self {
        Self::with(false)
    }

    /// Creates a registry with all metrics. If `autoscaler_names` is set, some are also exported under
    /// jitsi-autoscaler's names.
    #[must_use]
    pub fn with(autoscaler_names: bool) -> Self {
        let registry = Registry::new();
        let mut metrics = Self::register(&registry);
        metrics.build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        metrics.warnings.export(&WARNINGS);

        if autoscaler_names {
            metrics.rest.add_autoscaler_names(&registry);
            metrics.moves.add_autoscaler_names(&registry);
        }
        metrics
    }

    /// Records a completed reconcile. `failure` is the error's metric label, if it failed.
    pub fn reconciled(&self, kind: &str, took: Duration, failure: Option<&str>) {
        let result = if failure.is_some() { "error" } else { "ok" };
        self.reconciles.with_label_values(&[kind, result]).inc();
        self.seconds.with_label_values(&[kind]).observe(took.as_secs_f64());
        if let Some(reason) = failure {
            self.failures.with_label_values(&[kind, reason]).inc();
        }
    }

    /// Returns the counter of a reconciler's errors with this reason. The first call creates the series with a value of
    /// zero.
    pub fn failures(&self, kind: &str, reason: &str) -> IntCounter {
        self.failures.with_label_values(&[kind, reason])
    }

    /// Counts the outcome of a recording, if an event with this reason reports one.
    pub(crate) fn count_recording(&self, reason: &str) {
        if let Some((_, outcome)) = RECORDING_OUTCOMES.iter().find(|(event, _)| *event == reason) {
            self.recordings.with_label_values(&[outcome]).inc();
        }
    }

    /// Counts a warning event.
    pub fn warned(&self, reason: &str) {
        self.warnings.inc(reason);
    }

    /// Counts a webhook request from a recorder, by result.
    pub fn webhook(&self, result: &str) {
        self.webhooks.with_label_values(&[result]).inc();
    }

    /// Records whether this replica is the leader. Losing leadership clears the shard and group metrics.
    pub fn leads(&self, leads: bool) {
        self.leader.set(leads.into());
        if !leads {
            self.shard_samples.lock().clear();
            self.moves.clear();
        }
    }

    /// Adds to a group's counters of created instances, retired instances and schedule transitions.
    pub fn moved(&self, namespace: &str, shard: &str, kind: GroupKind, more: ScalingCounts) {
        self.moves.add(namespace, shard, kind, more);
    }

    /// Records the state of a shard. `None` means that the shard was deleted.
    pub fn shard(&self, namespace: &str, name: &str, sample: Option<ShardSample>) {
        let mut all = self.shard_samples.lock();
        let key = (namespace.to_owned(), name.to_owned());
        match sample {
            Some(sample) => all.insert(key, sample),
            None => all.remove(&key),
        };
    }

    /// Sets the callback that supplies groups and load. Only the leader exports them, so that sums across replicas are
    /// correct.
    pub fn know_groups(&self, groups: impl Fn() -> (Vec<GroupSample>, LoadSample) + Send + 'static) {
        *self.groups.lock() = Some(Box::new(groups));
    }

    /// Renders all metrics in the Prometheus text format.
    #[must_use]
    pub fn text(&self) -> String {
        {
            let all = self.shard_samples.lock();
            for phase in PHASES {
                let number = all.values().filter(|sample| sample.phase == phase).count();
                self.shards.with_label_values(&[phase.as_str()]).set(as_gauge(number));
            }

            let since: Vec<_> = all.values().filter_map(|sample| sample.draining_since).collect();
            self.draining.set(as_gauge(since.len()));
            self.oldest_drain.set(since.into_iter().min().unwrap_or(0));
            self.next_deadline.set(all.values().filter_map(|sample| sample.drain_deadline).min().unwrap_or(0));
        }

        let (groups, load) = match &*self.groups.lock() {
            Some(groups) if self.leader.get() == 1 => groups(),
            _ => Default::default(),
        };
        self.load.update(&load);
        self.observed.update(&load);
        self.rest.update(&groups);
        self.moves.update(&groups);

        encode(&self.registry.gather())
    }
}

#[cfg(test)]
mod tests {
    use controller_api::GroupStatus;

    use super::*;

    #[test]
    fn recorded_values_are_exported() {
        let metrics = Metrics::new();
        metrics.reconciled("Jitsi", Duration::from_millis(3), None);
        metrics.reconciled("Jitsi", Duration::from_millis(3), Some("conflict"));
        metrics.warned("DrainDeadlineExceeded");
        metrics.leads(true);
        metrics.shard(
            "a",
            "x-0",
            Some(ShardSample { phase: Phase::Draining, draining_since: Some(100), drain_deadline: Some(160) }),
        );
        let text = metrics.text();
        for line in [
            "roompin_controller_reconciles_total{kind=\"Jitsi\",result=\"error\"} 1",
            "roompin_controller_errors_total{kind=\"Jitsi\",reason=\"conflict\"} 1",
            "roompin_controller_leader 1",
            "roompin_controller_shards{phase=\"Draining\"} 1",
            "roompin_controller_shards{phase=\"Ready\"} 0",
            "roompin_controller_drains 1",
            "roompin_controller_oldest_drain_start_timestamp_seconds 100",
            "roompin_controller_next_drain_deadline_timestamp_seconds 160",
            "roompin_controller_warnings_total{reason=\"DrainDeadlineExceeded\"} 1",
            "roompin_controller_warnings_total{reason=\"RecordingLost\"} 0",
            "roompin_controller_reconciles_total{kind=\"Fleet\",result=\"error\"} 0",
        ] {
            assert!(text.lines().any(|one| one == line), "{line} is not in\n{text}");
        }
        metrics.leads(false);
        assert!(metrics.text().contains("roompin_controller_drains 0"));
    }

    fn seen(namespace: &str, name: &str) -> GroupSample {
        GroupSample {
            namespace: namespace.to_owned(),
            shard: "meet-0".to_owned(),
            kind: GroupKind::Jvb,
            name: name.to_owned(),
            min: 1,
            max: 5,
            status: GroupStatus { period: Some("day".to_owned()), ..GroupStatus::default() },
            periods: vec!["day".to_owned(), "night".to_owned()],
        }
    }

    #[test]
    fn leader_exports_scaling_counters_under_both_names() {
        let metrics = Metrics::with(true);
        // A cluster-wide controller can manage two shards with the same name in different namespaces.
        metrics.know_groups(|| (vec![seen("a", "a.meet-0-jvb"), seen("b", "b.meet-0-jvb")], Default::default()));
        metrics.leads(true);
        let moved = |launched, retired, edges| ScalingCounts { launched, retired, edges };
        metrics.moved("a", "meet-0", GroupKind::Jvb, moved(2, 0, 1));
        metrics.moved("a", "meet-0", GroupKind::Jvb, moved(1, 1, 0));
        metrics.moved("b", "meet-0", GroupKind::Jvb, moved(0, 0, 1));
        metrics.moved("gone", "meet-0", GroupKind::Jvb, moved(7, 7, 7));
        // A second scrape must not double the counts.
        let _ = metrics.text();
        let text = metrics.text();
        for line in [
            r#"roompin_controller_group_launched_total{kind="jvb",namespace="a",shard="meet-0"} 3"#,
            r#"roompin_controller_group_retired_total{kind="jvb",namespace="a",shard="meet-0"} 1"#,
            r#"roompin_controller_group_schedule_edges_total{kind="jvb",namespace="b",shard="meet-0"} 1"#,
            r#"autoscaling_instance_launched_total{group="a.meet-0-jvb"} 3"#,
            r#"autoscaling_instance_downscaled_total{group="a.meet-0-jvb"} 1"#,
            r#"autoscaling_instance_downscaled_total{group="b.meet-0-jvb"} 0"#,
            r#"scheduled_scaling_transitions_total{group="a.meet-0-jvb"} 1"#,
            r#"scheduled_scaling_active_period{group="a.meet-0-jvb",period="day"} 1"#,
            r#"scheduled_scaling_active_period{group="a.meet-0-jvb",period="night"} 0"#,
        ] {
            assert!(text.lines().any(|one| one == line), "{line} is not in\n{text}");
        }
        assert!(!text.contains("gone"), "series of a deleted group are removed");
        metrics.leads(false);
        assert!(!metrics.text().contains("launched_total{"), "only the leader exports these");
        metrics.leads(true);
        let text = metrics.text();
        assert!(text.contains(r#"autoscaling_instance_launched_total{group="a.meet-0-jvb"} 0"#), "{text}");
    }
}
