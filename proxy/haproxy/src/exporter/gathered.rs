//! Queries over Roompin's gathered metric families, from which the HAProxy-named metrics are derived.

use std::collections::HashMap;

use prometheus::proto::{Metric, MetricFamily, MetricType};

/// Refusal reasons that produce a 4xx response. All others produce a 5xx, unless they are in [`NO_RESPONSE`].
const CLIENT_ERRORS: [&str; 9] = [
    "head_too_large",
    "body_too_large",
    "bad_request",
    "plain_http",
    "name_too_long",
    "upgrade_with_body",
    "banned",
    "denied",
    "misdirected",
];
/// Refusal reasons for connections that are closed before their first request.
const NO_RESPONSE: [&str; 4] = ["too_many_connections", "source_connections", "proxy_header", "proxy_untrusted"];
/// Refusal reasons for requests that were already sent to a shard, and are therefore also in the per-shard counters.
const SENT_TO_SHARD: [&str; 3] = ["unreachable", "shard_timeout", "shard_broken"];

/// Labels whose value is the name of a shard.
const SHARD_LABELS: [&str; 2] = ["shard", "from"];

/// A view of Roompin's gathered metric families.
pub(super) struct Gathered<'a> {
    families: &'a [MetricFamily],
    /// The series that have one of the [`SHARD_LABELS`], with their values, by family name and shard.
    by_shard: HashMap<(&'a str, &'a str), Vec<(&'a Metric, f64)>>,
}

impl<'a> Gathered<'a> {
    pub(super) fn new(families: &'a [MetricFamily]) -> Self {
        let mut by_shard = HashMap::<_, Vec<_>>::new();
        for family in families {
            for (metric, value) in series(family) {
                if let Some(shard) = SHARD_LABELS.iter().find_map(|label| label_of(metric, label)) {
                    by_shard.entry((family.name(), shard)).or_default().push((metric, value));
                }
            }
        }

        Self { families, by_shard }
    }

    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = (&'a Metric, f64)> + use<'a> {
        self.families.iter().find(|family| family.name() == name).into_iter().flat_map(series)
    }

    fn of_shard<'s>(&'s self, name: &'s str, shard: &'s str) -> impl Iterator<Item = (&'s Metric, f64)> {
        self.by_shard.get(&(name, shard)).into_iter().flatten().copied()
    }

    /// Sums the series of a family that have all of the given labels.
    pub(super) fn sum(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let matching = |(metric, value): (&Metric, f64)| {
            labels.iter().all(|(label, expected)| label_of(metric, label) == Some(*expected)).then_some(value)
        };

        match labels.iter().find(|(label, _)| SHARD_LABELS.contains(label)) {
            Some((_, shard)) => self.of_shard(name, shard).filter_map(matching).sum(),
            None => self.all(name).filter_map(matching).sum(),
        }
    }

    pub(super) fn shards(&self) -> Vec<&'a str> {
        self.all("roompin_shard_weight").filter_map(|(metric, _)| label_of(metric, "shard")).collect()
    }

    pub(super) fn in_state(&self, shard: &str, state: &str) -> bool {
        self.sum("roompin_shard_state", &[("shard", shard), ("state", state)]) > 0.0
    }

    /// Returns the number of upstream responses in one status class. The labels in `filter` can select a shard.
    pub(super) fn responses(&self, code: &str, filter: &[(&str, &str)]) -> f64 {
        let with = |label: &'static str, value| [filter, &[(label, value)]].concat();
        match code {
            // Each opened tunnel is a 101 response.
            "1xx" => {
                self.sum("roompin_requests_total", &with("outcome", code))
                    + self.sum("roompin_tunnels_total", &with("outcome", "opened"))
            }
            // Refused upgrades count as "other", because the status codes of their responses are not recorded.
            "other" => self.sum("roompin_tunnels_total", &with("outcome", "refused")),
            _ => self.sum("roompin_requests_total", &with("outcome", code)),
        }
    }

    /// Returns the number of requests and upgrades sent to shards.
    pub(super) fn sessions(&self, filter: &[(&str, &str)]) -> f64 {
        self.sum("roompin_requests_total", filter) + self.sum("roompin_tunnels_total", filter)
    }

    pub(super) fn connect_errors(&self, filter: &[(&str, &str)]) -> f64 {
        let failed = [filter, &[("outcome", "connect_failed")]].concat();
        let tunnels = [filter, &[("outcome", "failed")]].concat();
        self.sum("roompin_requests_total", &failed) + self.sum("roompin_tunnels_total", &tunnels)
    }

    pub(super) fn refused(&self, code: &str) -> f64 {
        let reasons = self.all("roompin_front_refusals_total").filter(|(metric, _)| {
            let reason = label_of(metric, "reason").unwrap_or_default();
            match code {
                "4xx" => CLIENT_ERRORS.contains(&reason),
                "5xx" => !CLIENT_ERRORS.contains(&reason) && !NO_RESPONSE.contains(&reason),
                _ => false,
            }
        });
        reasons.map(|(_, value)| value).sum()
    }

    /// Returns the number of requests received, whether or not they were sent to a shard.
    pub(super) fn requests(&self) -> f64 {
        let never_sent = self.all("roompin_front_refusals_total").filter(|(metric, _)| {
            let reason = label_of(metric, "reason").unwrap_or_default();
            !NO_RESPONSE.contains(&reason) && !SENT_TO_SHARD.contains(&reason)
        });
        self.sessions(&[]) + never_sent.map(|(_, value)| value).sum::<f64>()
    }

    /// Returns the mean connect time since startup, in seconds.
    pub(super) fn connect_time(&self, shard: &str) -> f64 {
        let histogram =
            self.of_shard("roompin_connect_seconds", shard).next().map(|(metric, _)| metric.get_histogram());
        let histogram = histogram.filter(|histogram| histogram.get_sample_count() > 0);
        #[allow(clippy::cast_precision_loss, reason = "metrics are floats")]
        histogram.map_or(0.0, |histogram| histogram.get_sample_sum() / histogram.get_sample_count() as f64)
    }
}

/// Returns the series of a family, each with its value if it is a counter or a gauge.
fn series(family: &MetricFamily) -> impl Iterator<Item = (&Metric, f64)> {
    family.get_metric().iter().map(|metric| match family.get_field_type() {
        MetricType::COUNTER => (metric, metric.get_counter().get_value()),
        _ => (metric, metric.get_gauge().get_value()),
    })
}

fn label_of<'a>(metric: &'a Metric, name: &str) -> Option<&'a str> {
    metric.get_label().iter().find(|label| label.name() == name).map(prometheus::proto::LabelPair::value)
}
