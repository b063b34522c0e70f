//! Exports Roompin's metrics under the names of HAProxy's exporter, so that existing dashboards and alerts keep
//! working.
//!
//! The values are derived at scrape time, so requests pay nothing for them. Names, types and labels match HAProxy 2.6
//! (`addons/promex` in its source); `proxy/tests/proxy/operators/haproxy.rs` compares them with a real HAProxy. Metrics
//! that do not apply to Roompin are omitted rather than reported as 0, unless common queries need them.

mod backend;
mod exposition;
mod frontend;
mod gathered;
mod history;
#[cfg(test)]
mod tests;

use prometheus::proto::MetricFamily;
use proxy_config::{Config, HaproxyNames};
use proxy_routing::metrics::Health;
use router_core::{registry::ProbeKind, time::Timestamp};

use self::{exposition::Exposition, gathered::Gathered, history::History};

/// Response classes: the values of the `code` label.
const CODES: [&str; 6] = ["1xx", "2xx", "3xx", "4xx", "5xx", "other"];

/// The part of the configuration that the metrics show.
#[derive(Debug)]
pub struct Settings {
    names: HaproxyNames,
    max_connections: usize,
    /// `upstream.shard_connections`
    shard_connections: Option<usize>,
    queue: usize,
    /// The kind of health check that is reported, because a server of HAProxy has only one.
    check: Option<ProbeKind>,
}

impl Settings {
    /// Returns `None` unless `metrics.haproxy_names` is on.
    pub fn new(config: &Config) -> Option<Self> {
        Some(Self {
            names: config.haproxy_names.clone()?,
            max_connections: config.front.max_connections,
            shard_connections: config.upstream.shard_connections,
            queue: config.upstream.queue,
            check: [ProbeKind::Http, ProbeKind::Tcp].into_iter().find(|&kind| config.probes.timing(kind).is_some()),
        })
    }
}

/// Derives HAProxy's metrics from successive scrapes, which must be passed to it in the order in which they were
/// gathered.
#[derive(Debug, Default)]
pub struct Exporter {
    history: History,
}

impl Exporter {
    /// Returns the metrics in the Prometheus text format. `now` is Unix time.
    pub fn encode(
        &mut self,
        families: &[MetricFamily],
        health: &Health,
        settings: &Settings,
        now: Timestamp,
    ) -> String {
        let source = Gathered::new(families);
        let mut scrape = Scrape { source, health, settings, now, out: Exposition::default() };

        let traffic = scrape.backend(&mut self.history);
        scrape.frontend(&traffic, &mut self.history);
        scrape.out.into_text()
    }
}

/// The inputs and the output of one scrape.
struct Scrape<'a> {
    source: Gathered<'a>,
    health: &'a Health,
    settings: &'a Settings,
    now: Timestamp,
    out: Exposition,
}

/// The backend's totals, which the frontend includes in its own.
struct Traffic {
    requests: f64,
    /// In the order of [`CODES`].
    responses: [f64; CODES.len()],
    bytes_in: f64,
    bytes_out: f64,
}
