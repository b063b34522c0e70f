//! Metrics of the REST API and of groups.

mod scaling;

use std::time::Duration;

use common::metrics::{counter, counters, float_gauge, float_gauges, gauge, gauges, histograms};
use controller_api::{GroupKind, GroupStatus};
use prometheus::{Gauge, GaugeVec, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry};

pub use self::scaling::{ScalingCounters, ScalingCounts};

/// The buckets of jitsi-autoscaler's request duration histogram.
const BUCKETS: [f64; 8] = [0.003, 0.01, 0.05, 0.1, 0.3, 1.0, 2.5, 10.0];

/// State of a group, as reported in metrics.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupSample {
    /// Namespace of the group's shard.
    pub namespace: String,
    /// Name of the group's shard.
    pub shard: String,
    /// Kind of the group.
    pub kind: GroupKind,
    /// Name of the group in the REST API.
    pub name: String,
    /// Minimum number of instances.
    pub min: i32,
    /// Maximum number of instances.
    pub max: i32,
    /// Last status that the controller observed.
    pub status: GroupStatus,
    /// Names of all periods in the group's schedule.
    pub periods: Vec<String>,
}

/// Outcome of a request from a sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SidecarOutcome {
    /// The report was stored.
    Written,
    /// The report was unchanged, so nothing was written.
    Same,
    /// The request refers to an instance that this controller does not manage.
    Unknown,
    /// The client is not authorised to report for that pod.
    Refused,
    /// The report could not be stored.
    Failed,
}

impl SidecarOutcome {
    fn as_str(self) -> &'static str {
        match self {
            Self::Written => "written",
            Self::Same => "same",
            Self::Unknown => "unknown",
            Self::Refused => "refused",
            Self::Failed => "failed",
        }
    }
}

/// A metric family and the function that returns its value for a group.
type Column = (GaugeVec, fn(&GroupSample) -> Option<f64>);

/// Metric families of the REST API and of groups.
#[derive(Clone)]
pub struct RestMetrics {
    requests: IntCounterVec,
    seconds: HistogramVec,
    in_flight: IntGauge,
    sidecar: IntCounterVec,
    reconfigurations: IntCounterVec,
    tokens: IntCounterVec,
    keys: IntCounterVec,
    groups: [Column; 10],
    autoscaler: Option<Autoscaler>,
}

/// Metrics under jitsi-autoscaler's names, for existing dashboards.
#[derive(Clone)]
struct Autoscaler {
    managed: Gauge,
    groups: [Column; 6],
    period: GaugeVec,
    stats: IntCounter,
    stats_errors: IntCounter,
    requests: IntCounterVec,
    seconds: HistogramVec,
    in_flight: IntGaugeVec,
}

impl RestMetrics {
    pub fn new(registry: &Registry, autoscaler: bool) -> Self {
        let group = |name: &str, help: &str| float_gauges(registry, name, help, &["namespace", "shard", "kind"]);
        Self {
            requests: counters(
                registry,
                "roompin_controller_rest_requests_total",
                "Requests to the REST API, by route and status code.",
                &["route", "code"],
            ),
            seconds: histograms(
                registry,
                "roompin_controller_rest_request_seconds",
                "Duration of requests to the REST API, by route.",
                &["route"],
                &BUCKETS,
            ),
            in_flight: gauge(registry, "roompin_controller_rest_requests_in_flight", "REST API requests in flight."),
            sidecar: counters(
                registry,
                "roompin_controller_sidecar_calls_total",
                "Requests from sidecars, by route and result.",
                &["route", "result"],
            ),
            reconfigurations: counters(
                registry,
                "roompin_controller_reconfigurations_total",
                "Reconfigurations that sidecars completed, by result. The result is failed if the script is missing or exits with an error.",
                &["result"],
            ),
            tokens: counters(
                registry,
                "roompin_controller_rest_tokens_refused_total",
                "Tokens that the REST API rejected, by reason.",
                &["reason"],
            ),
            keys: counters(
                registry,
                "roompin_controller_rest_key_fetches_total",
                "Requests to fetch a public key from the key server, by result.",
                &["result"],
            ),
            groups: [
                (group("roompin_controller_group_desired", "Desired number of instances."), |sample| {
                    Some(sample.status.desired.into())
                }),
                (group("roompin_controller_group_instances", "Instances that are starting or ready."), |sample| {
                    Some(sample.status.count.into())
                }),
                (group("roompin_controller_group_ready", "Instances that are ready."), |sample| {
                    Some(sample.status.ready.into())
                }),
                (group("roompin_controller_group_starting", "Instances that are starting."), |sample| {
                    Some(sample.status.starting.into())
                }),
                (group("roompin_controller_group_draining", "Instances that are draining."), |sample| {
                    Some(sample.status.draining.into())
                }),
                (group("roompin_controller_group_min", "Minimum number of instances."), |sample| {
                    Some(sample.min.into())
                }),
                (group("roompin_controller_group_max", "Maximum number of instances."), |sample| {
                    Some(sample.max.into())
                }),
                (group("roompin_controller_group_idle", "Idle recorders."), |sample| {
                    sample.kind.is_recorder().then(|| sample.status.idle.into())
                }),
                (group("roompin_controller_group_busy", "Busy recorders."), |sample| {
                    sample.kind.is_recorder().then(|| sample.status.busy.into())
                }),
                (
                    group("roompin_controller_group_stress", "Mean stress level. Absent if no instance reports one."),
                    |sample| sample.status.stress.as_ref()?.parse().ok(),
                ),
            ],
            autoscaler: autoscaler.then(|| Autoscaler::new(registry)),
        }
    }

    /// Records the start of a request.
    pub fn begins(&self, method: &str) {
        self.in_flight.inc();
        if let Some(names) = &self.autoscaler {
            names.in_flight.with_label_values(&[method]).inc();
        }
    }

    /// Records the end of a request. `route` must be a route template, never a path that the client supplied.
    pub fn ends(&self, method: &str, route: &str, code: u16, took: Duration) {
        self.in_flight.dec();
        let code = code.to_string();
        self.requests.with_label_values(&[route, &code]).inc();
        self.seconds.with_label_values(&[route]).observe(took.as_secs_f64());

        if let Some(names) = &self.autoscaler {
            names.in_flight.with_label_values(&[method]).dec();
            names.requests.with_label_values(&[method, code.as_str(), route]).inc();
            names.seconds.with_label_values(&[method, route]).observe(took.as_secs_f64());
        }
    }

    /// Counts a request from a sidecar.
    pub fn heard(&self, route: &str, what: SidecarOutcome) {
        self.sidecar.with_label_values(&[route, what.as_str()]).inc();
        if let Some(names) = &self.autoscaler {
            names.stats.inc();
            if what == SidecarOutcome::Failed {
                names.stats_errors.inc();
            }
        }
    }

    /// Counts a reconfiguration that a sidecar has completed.
    pub(crate) fn reconfigured(&self, succeeded: bool) {
        self.reconfigurations.with_label_values(&[if succeeded { "ok" } else { "failed" }]).inc();
    }

    /// Counts a rejected token.
    pub fn refused(&self, reason: &str) {
        self.tokens.with_label_values(&[reason]).inc();
    }

    /// Counts a request to the key server.
    pub(crate) fn asked_for_key(&self, result: &str) {
        self.keys.with_label_values(&[result]).inc();
    }

    /// Replaces all group series before a scrape, so that deleted groups are no longer exported.
    pub fn update(&self, samples: &[GroupSample]) {
        for (family, value) in &self.groups {
            family.reset();
            for one in samples {
                if let Some(value) = value(one) {
                    let labels = [one.namespace.as_str(), &one.shard, one.kind.as_str()];
                    family.with_label_values(&labels).set(value);
                }
            }
        }

        if let Some(names) = &self.autoscaler {
            names.update(samples);
        }
    }
}

impl Autoscaler {
    fn new(registry: &Registry) -> Self {
        let group = |name: &str, help: &str| float_gauges(registry, name, help, &["group"]);
        Self {
            managed: float_gauge(registry, "autoscaling_groups_managed", "Scaling groups managed by the controller."),
            groups: [
                (group("autoscaling_desired_count", "Desired number of instances."), |sample| {
                    Some(sample.status.desired.into())
                }),
                (group("autoscaling_maximum_count", "Maximum number of instances."), |sample| Some(sample.max.into())),
                (group("autoscaling_minimum_count", "Minimum number of instances."), |sample| Some(sample.min.into())),
                (group("autoscaling_instance_count", "Instances that are starting or ready."), |sample| {
                    Some(sample.status.count.into())
                }),
                (group("autoscaling_instance_running", "Instances that are ready."), |sample| {
                    Some(sample.status.ready.into())
                }),
                (group("autoscaling_cloud_instance_count", "Pods, including draining ones."), |sample| {
                    Some((sample.status.count + sample.status.draining).into())
                }),
            ],
            period: float_gauges(
                registry,
                "scheduled_scaling_active_period",
                "1 if the scheduled period is active, and 0 otherwise.",
                &["group", "period"],
            ),
            stats: counter(registry, "autoscaler_stats_handled", "Requests from sidecars."),
            stats_errors: counter(registry, "autoscaler_stats_errors", "Sidecar reports that could not be stored."),
            requests: counters(
                registry,
                "http_server_requests_total",
                "Requests to the REST API.",
                &["method", "code", "uri"],
            ),
            seconds: histograms(
                registry,
                "http_server_request_duration_seconds",
                "Duration of requests to the REST API.",
                &["method", "uri"],
                &BUCKETS,
            ),
            in_flight: gauges(registry, "http_server_requests_in_flight", "REST API requests in flight.", &["method"]),
        }
    }

    fn update(&self, samples: &[GroupSample]) {
        #[allow(clippy::cast_precision_loss, reason = "the number of groups fits in an f64")]
        self.managed.set(samples.len() as f64);

        for (family, value) in &self.groups {
            family.reset();
            for one in samples {
                if let Some(value) = value(one) {
                    family.with_label_values(&[one.name.as_str()]).set(value);
                }
            }
        }

        self.period.reset();
        for one in samples {
            for period in &one.periods {
                let active = one.status.period.as_ref() == Some(period);
                self.period.with_label_values(&[one.name.as_str(), period]).set(active.into());
            }
        }
    }
}

/// Registers the warning counters. The Kubernetes controller and the `machines` command export them under the same
/// name.
pub fn warning_counters(registry: &Registry) -> IntCounterVec {
    let help = "Warnings that the controller emitted, by reason. On Kubernetes, each is an event.";
    counters(registry, "roompin_controller_warnings_total", help, &["reason"])
}
