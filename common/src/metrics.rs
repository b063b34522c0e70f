//! Functions that create a Prometheus metric and register it in one step. The functions with plural names, such as
//! `counters`, create a metric family with labels.
//!
//! # Panics
//! Every function panics if a name, label or bucket is invalid, or if the name is already registered. Pass only
//! constants, so that any test that builds the registry detects the mistake.

use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry, core::Collector,
};

const INVARIANT: &str = "invariant: metric names and labels are valid and distinct constants";

fn add<C: Collector + Clone + 'static>(registry: &Registry, metric: prometheus::Result<C>) -> C {
    let metric = metric.expect(INVARIANT);
    register(registry, metric.clone());
    metric
}

/// Registers a collector and logs each of its metrics at trace level. The reference page for the metrics is generated
/// from these log events, because a scrape omits the families that have no series yet.
fn register(registry: &Registry, collector: impl Collector + 'static) {
    if tracing::enabled!(tracing::Level::TRACE) {
        for (description, family) in collector.desc().into_iter().zip(collector.collect()) {
            let kind = family.get_field_type();
            let labels = description.variable_labels.join(" ");
            tracing::trace!(metric = family.name(), ?kind, labels, help = family.help(), "registered metric");
        }
    }

    registry.register(Box::new(collector)).expect(INVARIANT);
}

/// Registers an integer counter.
pub fn counter(registry: &Registry, name: &str, help: &str) -> IntCounter {
    add(registry, IntCounter::new(name, help))
}

/// Registers a family of integer counters.
pub fn counters(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    add(registry, IntCounterVec::new(Opts::new(name, help), labels))
}

/// Registers an integer gauge.
pub fn gauge(registry: &Registry, name: &str, help: &str) -> IntGauge {
    add(registry, IntGauge::new(name, help))
}

/// Registers a family of integer gauges.
pub fn gauges(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> IntGaugeVec {
    add(registry, IntGaugeVec::new(Opts::new(name, help), labels))
}

/// Registers a floating-point gauge.
pub fn float_gauge(registry: &Registry, name: &str, help: &str) -> Gauge {
    add(registry, Gauge::new(name, help))
}

/// Registers a family of floating-point gauges.
pub fn float_gauges(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> GaugeVec {
    add(registry, GaugeVec::new(Opts::new(name, help), labels))
}

/// Registers a histogram.
pub fn histogram(registry: &Registry, name: &str, help: &str, buckets: &[f64]) -> Histogram {
    add(registry, Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets.to_vec())))
}

/// Registers a family of histograms.
pub fn histograms(registry: &Registry, name: &str, help: &str, labels: &[&str], buckets: &[f64]) -> HistogramVec {
    add(registry, HistogramVec::new(HistogramOpts::new(name, help).buckets(buckets.to_vec()), labels))
}

/// Registers a custom collector, given the result of its constructor.
pub fn collector(registry: &Registry, collector: prometheus::Result<impl Collector + 'static>) {
    register(registry, collector.expect(INVARIANT));
}
