//! Metrics of the REST API and of groups.

mod scaling;

use std::time::Duration;

use common::metrics::{
    GaugeVec, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Label, Registry, as_gauge,
};
use controller_api::{GroupKind, GroupStatus};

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

common::label! {
    /// Outcome of a request from a sidecar.
    pub enum SidecarOutcome {
        /// The report was stored.
        Written = "written",
        /// The report was unchanged, so nothing was written.
        Same = "same",
        /// The request refers to an instance that this controller does not manage.
        Unknown = "unknown",
        /// The client is not authorised to report for that pod.
        Refused = "refused",
        /// The report could not be stored.
        Failed = "failed",
    }
}

common::metrics! {
    /// Metrics of the REST API and of groups.
    #[derive(Clone)]
    pub struct RestMetrics {
        /// Requests to the REST API, by route and status code.
        requests: IntCounterVec = "roompin_controller_rest_requests_total" ["route", "code"],
        /// Duration of requests to the REST API, by route.
        seconds: HistogramVec = "roompin_controller_rest_request_seconds" ["route"] buckets BUCKETS,
        /// REST API requests in flight.
        in_flight: IntGauge = "roompin_controller_rest_requests_in_flight",
        /// Requests from sidecars, by route and result.
        sidecar: IntCounterVec = "roompin_controller_sidecar_calls_total" ["route", "result"],
        /// Reconfigurations that sidecars completed, by result. The result is failed if the script is missing or exits
        /// with an error.
        reconfigurations: IntCounterVec = "roompin_controller_reconfigurations_total" ["result"],
        /// Tokens that the REST API rejected, by reason.
        tokens: IntCounterVec = "roompin_controller_rest_tokens_refused_total" ["reason"],
        /// Requests to fetch a public key from the key server, by result.
        keys: IntCounterVec = "roompin_controller_rest_key_fetches_total" ["result"],

        /// Desired number of instances.
        desired: GaugeVec = "roompin_controller_group_desired" ["namespace", "shard", "kind"],
        /// Instances that are starting or ready.
        instances: GaugeVec = "roompin_controller_group_instances" ["namespace", "shard", "kind"],
        /// Instances that are ready.
        ready: GaugeVec = "roompin_controller_group_ready" ["namespace", "shard", "kind"],
        /// Instances that are starting.
        starting: GaugeVec = "roompin_controller_group_starting" ["namespace", "shard", "kind"],
        /// Instances that are draining.
        draining: GaugeVec = "roompin_controller_group_draining" ["namespace", "shard", "kind"],
        /// Minimum number of instances.
        min: GaugeVec = "roompin_controller_group_min" ["namespace", "shard", "kind"],
        /// Maximum number of instances.
        max: GaugeVec = "roompin_controller_group_max" ["namespace", "shard", "kind"],
        /// Idle recorders.
        idle: GaugeVec = "roompin_controller_group_idle" ["namespace", "shard", "kind"],
        /// Busy recorders.
        busy: GaugeVec = "roompin_controller_group_busy" ["namespace", "shard", "kind"],
        /// Mean stress level. Absent if no instance reports one.
        stress: GaugeVec = "roompin_controller_group_stress" ["namespace", "shard", "kind"],
    } with {
        autoscaler: Option<Autoscaler>,
    }
}

common::metrics! {
    /// Metrics under jitsi-autoscaler's names, for existing dashboards.
    #[derive(Clone)]
    struct Autoscaler {
        /// Requests to the REST API.
        requests: IntCounterVec = "http_server_requests_total" ["method", "code", "uri"],
        /// Duration of requests to the REST API.
        seconds: HistogramVec = "http_server_request_duration_seconds" ["method", "uri"] buckets BUCKETS,
        /// REST API requests in flight.
        in_flight: IntGaugeVec = "http_server_requests_in_flight" ["method"],
        /// Requests from sidecars.
        stats: IntCounter = "autoscaler_stats_handled",
        /// Sidecar reports that could not be stored.
        stats_errors: IntCounter = "autoscaler_stats_errors",

        /// Scaling groups managed by the controller.
        managed: IntGauge = "autoscaling_groups_managed",
        /// Desired number of instances.
        desired: GaugeVec = "autoscaling_desired_count" ["group"],
        /// Maximum number of instances.
        max: GaugeVec = "autoscaling_maximum_count" ["group"],
        /// Minimum number of instances.
        min: GaugeVec = "autoscaling_minimum_count" ["group"],
        /// Instances that are starting or ready.
        instances: GaugeVec = "autoscaling_instance_count" ["group"],
        /// Instances that are ready.
        ready: GaugeVec = "autoscaling_instance_running" ["group"],
        /// Pods, including draining ones.
        pods: GaugeVec = "autoscaling_cloud_instance_count" ["group"],
        /// 1 if the scheduled period is active, and 0 otherwise.
        period: GaugeVec = "scheduled_scaling_active_period" ["group", "period"],
    }
}

impl RestMetrics {
    /// Also exports the metrics under jitsi-autoscaler's names.
    pub fn add_autoscaler_names(&mut self, registry: &Registry) {
        self.autoscaler = Some(Autoscaler::register(registry));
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
    pub fn count_sidecar_request(&self, route: &str, what: SidecarOutcome) {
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
    pub(crate) fn count_key_request(&self, result: &str) {
        self.keys.with_label_values(&[result]).inc();
    }

    /// Replaces all group series before a scrape, so that deleted groups are no longer exported.
    pub fn update(&self, samples: &[GroupSample]) {
        let set = |family: &GaugeVec, value: fn(&GroupSample) -> Option<f64>| {
            family.reset();
            for group in samples {
                if let Some(value) = value(group) {
                    family.with_label_values(&[group.namespace.as_str(), &group.shard, group.kind.as_str()]).set(value);
                }
            }
        };
        set(&self.desired, |group| Some(group.status.desired.into()));
        set(&self.instances, |group| Some(group.status.count.into()));
        set(&self.ready, |group| Some(group.status.ready.into()));
        set(&self.starting, |group| Some(group.status.starting.into()));
        set(&self.draining, |group| Some(group.status.draining.into()));
        set(&self.min, |group| Some(group.min.into()));
        set(&self.max, |group| Some(group.max.into()));
        set(&self.idle, |group| group.kind.is_recorder().then(|| group.status.idle.into()));
        set(&self.busy, |group| group.kind.is_recorder().then(|| group.status.busy.into()));
        set(&self.stress, |group| group.status.stress.as_ref()?.parse().ok());

        if let Some(names) = &self.autoscaler {
            names.update(samples);
        }
    }
}

impl Autoscaler {
    fn update(&self, samples: &[GroupSample]) {
        self.managed.set(as_gauge(samples.len()));

        let set = |family: &GaugeVec, value: fn(&GroupSample) -> i32| {
            family.reset();
            for group in samples {
                family.with_label_values(&[&group.name]).set(value(group).into());
            }
        };
        set(&self.desired, |group| group.status.desired);
        set(&self.max, |group| group.max);
        set(&self.min, |group| group.min);
        set(&self.instances, |group| group.status.count);
        set(&self.ready, |group| group.status.ready);
        set(&self.pods, |group| group.status.count + group.status.draining);

        self.period.reset();
        for one in samples {
            for period in &one.periods {
                let active = one.status.period.as_ref() == Some(period);
                self.period.with_label_values(&[one.name.as_str(), period]).set(active.into());
            }
        }
    }
}

common::metrics! {
    /// The warning counters, which the Kubernetes controller and the `machines` command export under the same name.
    pub struct Warnings {
        /// Warnings that the controller emitted, by reason. On Kubernetes, each is an event.
        counts: IntCounterVec = "roompin_controller_warnings_total" ["reason"],
    }
}

impl Warnings {
    /// Creates the series of these reasons with a value of zero.
    pub fn export(&self, reasons: &[&str]) {
        for reason in reasons {
            self.counts.with_label_values(&[reason]);
        }
    }

    /// Counts a warning.
    pub fn inc(&self, reason: &str) {
        self.counts.with_label_values(&[reason]).inc();
    }
}
