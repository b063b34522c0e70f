//! Queries over Roompin's gathered metric families, from which the HAProxy-named metrics are derived.

use std::collections::HashMap;

use prometheus::proto::{Metric, MetricFamily, MetricType};

/// Labels whose value is the name of a shard.
const SHARD_LABELS: [&str; 3] = ["shard", "from", "to"];

/// Roompin's series, with their values, by the name of their family. The value of a histogram is its count.
#[derive(Default)]
pub(super) struct Series<'a>(HashMap<&'a str, Vec<(&'a Metric, f64)>>);

impl Series<'_> {
    fn all(&self, name: &str) -> impl Iterator<Item = (&Metric, f64)> {
        self.0.get(name).into_iter().flatten().copied()
    }

    pub(super) fn sum(&self, name: &str) -> f64 {
        self.all(name).map(|(_, value)| value).sum()
    }

    /// Sums the series of a family whose `label` has one of `values`.
    pub(super) fn sum_of(&self, name: &str, label: &str, values: &[&str]) -> f64 {
        let is_selected = |metric| label_of(metric, label).is_some_and(|value| values.contains(&value));
        self.all(name).filter(|&(metric, _)| is_selected(metric)).map(|(_, value)| value).sum()
    }

    /// Returns the sum of a histogram's samples.
    pub(super) fn sample_sum(&self, name: &str) -> f64 {
        self.all(name).map(|(metric, _)| metric.get_histogram().get_sample_sum()).sum()
    }

    /// Returns the number of failed health checks, without those of the agent.
    pub(super) fn failed_checks(&self) -> f64 {
        let failed = self.all("roompin_probe_results_total").filter(|(metric, _)| {
            label_of(metric, "result") == Some("failed") && label_of(metric, "probe") != Some("agent")
        });
        failed.map(|(_, value)| value).sum()
    }
}

/// A view of Roompin's gathered metric families.
#[derive(Default)]
pub(super) struct Gathered<'a> {
    /// The series that concern no shard.
    pub(super) process: Series<'a>,
    pub(super) shards: HashMap<&'a str, Series<'a>>,
}

impl<'a> Gathered<'a> {
    pub(super) fn new(families: &'a [MetricFamily]) -> Self {
        let mut this = Self::default();
        for family in families {
            for metric in family.get_metric() {
                let value = match family.get_field_type() {
                    MetricType::COUNTER => metric.get_counter().get_value(),
                    MetricType::HISTOGRAM => metric.get_histogram().get_sample_count() as f64,
                    _ => metric.get_gauge().get_value(),
                };
                let series = match SHARD_LABELS.iter().find_map(|label| label_of(metric, label)) {
                    Some(shard) => this.shards.entry(shard).or_default(),
                    None => &mut this.process,
                };
                series.0.entry(family.name()).or_default().push((metric, value));
            }
        }
        this
    }
}

fn label_of<'a>(metric: &'a Metric, name: &str) -> Option<&'a str> {
    metric.get_label().iter().find(|label| label.name() == name).map(prometheus::proto::LabelPair::value)
}
