//! Exports Roompin's metrics under the names of HAProxy's exporter, so that existing dashboards and alerts keep
//! working.
//!
//! The values are derived from Roompin's metric families at scrape time. Names, types and labels match HAProxy 2.6
//! (`addons/promex` in its source); `proxy/tests/proxy/operators/haproxy.rs` compares them with a real HAProxy. Metrics
//! that do not apply to Roompin are omitted rather than reported as 0.

mod gathered;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;

use prometheus::proto::MetricFamily;
use proxy_config::HaproxyNames;

use self::gathered::Gathered;

/// Response classes: the values of the `code` label.
const CODES: [&str; 6] = ["1xx", "2xx", "3xx", "4xx", "5xx", "other"];
/// Divisor that converts Roompin's weights, which are in hundredths, to HAProxy's `weight`.
const WEIGHT_SCALE: f64 = 100.0;

const QUEUE_METRIC: &str = "roompin_shard_queue";

/// Returns the HAProxy-named metrics in the Prometheus text format. `now` is Unix time in seconds.
pub fn encode(families: &[MetricFamily], names: &HaproxyNames, now: f64) -> String {
    let mut exporter = Exporter { source: Gathered::new(families), out: String::new() };
    exporter.process(now);
    exporter.frontend(&names.frontend);
    exporter.backend(&names.backend);
    exporter.servers(&names.backend);
    exporter.table(&names.backend);
    exporter.out
}

/// Builds the exposition text from Roompin's metric families.
struct Exporter<'a> {
    source: Gathered<'a>,
    out: String,
}

impl Exporter<'_> {
    /// Writes a metric family and its series. As in HAProxy, a name that ends in `_total` is a counter.
    fn family(&mut self, name: &str, help: &str, series: &[(String, f64)]) {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        // Writing into a String cannot fail.
        let _ = writeln!(self.out, "# HELP haproxy_{name} {help}\n# TYPE haproxy_{name} {kind}");
        for (labels, value) in series {
            // An empty sum is -0.0; adding 0.0 makes it print as 0.
            let _ = writeln!(self.out, "haproxy_{name}{labels} {}", value + 0.0);
        }
    }

    fn process(&mut self, now: f64) {
        let source = &self.source;
        let none = String::new;
        let start = source.sum("process_start_time_seconds", &[]);
        let cluster = source.sum("roompin_members", &[]);
        let ready = source.sum("roompin_ready", &[]);
        let version = concat!("{version=\"roompin-", env!("CARGO_PKG_VERSION"), "\"}");

        let lines = [
            ("process_build_info", "Always 1; the label gives the version.", version.to_owned(), 1.0),
            ("process_nbthread", "Number of worker threads.", none(), source.sum("roompin_runtime_workers", &[])),
            ("process_uptime_seconds", "Process uptime in seconds.", none(), (now - start).max(0.0).floor()),
            ("process_start_time_seconds", "Start time in Unix seconds.", none(), start),
            (
                "process_current_connections",
                "Open client connections.",
                none(),
                source.sum("roompin_connections_open", &[]),
            ),
            (
                "process_connections_total",
                "Connections accepted.",
                none(),
                source.sum("roompin_connections_total", &[]),
            ),
            ("process_requests_total", "Requests and upgrades.", none(), source.requests()),
            ("process_max_fds", "Limit on open descriptors.", none(), source.sum("process_max_fds", &[])),
            // `roompin_members` includes this replica, but HAProxy does not count itself as a peer, so subtract 1.
            ("process_active_peers", "Other replicas that are alive.", none(), (cluster - 1.0).max(0.0)),
            ("process_connected_peers", "Other replicas with a link.", none(), source.sum("roompin_mesh_links", &[])),
            ("process_stopping", "1 while the proxy is not ready.", none(), f64::from(u8::from(ready < 1.0))),
        ];

        for (name, help, labels, value) in lines {
            self.family(name, help, &[(labels, value)]);
        }
    }

    /// Writes the response counts by status class for `section`, which is `frontend` or `backend`. With `refusals`, the
    /// counts include the requests that the proxy itself refused.
    fn codes(&mut self, section: &str, proxy: &str, refusals: bool) {
        let responses = CODES.map(|code| {
            let refused = if refusals { self.source.refused(code) } else { 0.0 };
            (format!("{{proxy=\"{proxy}\",code=\"{code}\"}}"), self.source.responses(code, &[]) + refused)
        });
        self.family(&format!("{section}_http_responses_total"), "Responses by status class.", &responses);
    }

    fn frontend(&mut self, proxy: &str) {
        let labels = format!("{{proxy=\"{proxy}\"}}");
        let requests = self.source.requests();
        let [open, accepted] =
            ["roompin_connections_open", "roompin_connections_total"].map(|name| self.source.sum(name, &[]));
        let status = |state: &str, value| (format!("{{proxy=\"{proxy}\",state=\"{state}\"}}"), value);

        self.family("frontend_status", "Frontend status; always UP.", &[status("DOWN", 0.0), status("UP", 1.0)]);
        self.family("frontend_current_sessions", "Open client connections.", &[(labels.clone(), open)]);
        self.family("frontend_sessions_total", "Connections accepted.", &[(labels.clone(), accepted)]);
        self.family("frontend_http_requests_total", "Requests and upgrades.", &[(labels, requests)]);
        self.codes("frontend", proxy, true);
    }

    fn backend(&mut self, proxy: &str) {
        let proxy_label = format!("{{proxy=\"{proxy}\"}}");
        let shards = self.source.shards();
        // Count only ready shards, because HAProxy does not count draining or down servers as active.
        let active = shards.iter().filter(|shard| self.source.in_state(shard, "ready")).count();
        let up = active > 0;

        let status =
            |state: &str, value: bool| (format!("{{proxy=\"{proxy}\",state=\"{state}\"}}"), f64::from(u8::from(value)));
        self.family("backend_status", "Whether any shard takes new rooms.", &[status("DOWN", !up), status("UP", up)]);

        #[allow(clippy::cast_precision_loss, reason = "the number of shards is small")]
        let lines = [
            ("backend_active_servers", "Shards that take new rooms.", active as f64),
            ("backend_current_sessions", "Open tunnels.", self.source.sum("roompin_tunnels_open", &[])),
            ("backend_current_queue", "Requests waiting for a connection slot.", self.source.sum(QUEUE_METRIC, &[])),
            ("backend_sessions_total", "Requests and upgrades sent to shards.", self.source.sessions(&[])),
            ("backend_http_requests_total", "Requests and upgrades sent to shards.", self.source.sessions(&[])),
            ("backend_connection_errors_total", "Connections to shards that failed.", self.source.connect_errors(&[])),
            (
                "backend_redispatch_warnings_total",
                "Rooms that moved to another shard.",
                self.source.sum("roompin_pins_moved_away_total", &[]),
            ),
        ];

        for (name, help, value) in lines {
            self.family(name, help, &[(proxy_label.clone(), value)]);
        }
        self.codes("backend", proxy, false);
    }

    fn servers(&mut self, proxy: &str) {
        let shards = self.source.shards();
        let per_shard = |value: &dyn Fn(&str) -> f64| -> Vec<(String, f64)> {
            shards.iter().map(|shard| (format!("{{proxy=\"{proxy}\",server=\"{shard}\"}}"), value(shard))).collect()
        };
        let per_label = |label: &str, values: &[&str], value: &dyn Fn(&str, &str) -> f64| -> Vec<(String, f64)> {
            let all = shards.iter().flat_map(|shard| values.iter().map(move |one| (*shard, *one)));
            all.map(|(shard, one)| {
                (format!("{{proxy=\"{proxy}\",server=\"{shard}\",{label}=\"{one}\"}}"), value(shard, one))
            })
            .collect()
        };

        let source = &self.source;
        let shard_value = |name: &'static str| move |shard: &str| source.sum(name, &[("shard", shard)]);
        let flag = |on: bool| f64::from(u8::from(on));

        let families = [
            (
                "server_status",
                "1 for the shard's current state.",
                per_label("state", &["DOWN", "UP", "DRAIN"], &|shard, state| {
                    let ours = match state {
                        "UP" => "ready",
                        "DRAIN" => "draining",
                        _ => "down",
                    };
                    flag(source.in_state(shard, ours))
                }),
            ),
            (
                "server_weight",
                "Weight for new rooms.",
                per_shard(&|shard| (shard_value("roompin_shard_weight")(shard) / WEIGHT_SCALE).round()),
            ),
            ("server_current_queue", "Requests waiting for a connection slot.", per_shard(&shard_value(QUEUE_METRIC))),
            ("server_current_sessions", "Open tunnels.", per_shard(&shard_value("roompin_tunnels_open"))),
            (
                "server_sessions_total",
                "Requests and upgrades sent to the shard.",
                per_shard(&|shard| source.sessions(&[("shard", shard)])),
            ),
            (
                "server_connection_errors_total",
                "Failed connections to the shard.",
                per_shard(&|shard| source.connect_errors(&[("shard", shard)])),
            ),
            (
                "server_connect_time_average_seconds",
                "Mean connect time since startup.",
                per_shard(&|shard| source.connect_time(shard)),
            ),
            (
                "server_redispatch_warnings_total",
                "Rooms that moved away.",
                per_shard(&|shard| source.sum("roompin_pins_moved_away_total", &[("from", shard)])),
            ),
            (
                "server_check_failures_total",
                "Failed health checks.",
                per_shard(&|shard| {
                    let failed = |probe| {
                        source.sum(
                            "roompin_probe_results_total",
                            &[("shard", shard), ("probe", probe), ("result", "failed")],
                        )
                    };
                    failed("tcp") + failed("http")
                }),
            ),
            (
                "server_http_responses_total",
                "Responses by status class.",
                per_label("code", &CODES, &|shard, code| source.responses(code, &[("shard", shard)])),
            ),
        ];

        for (name, help, series) in families {
            self.family(name, help, &series);
        }
    }

    fn table(&mut self, name: &str) {
        let labels = format!("{{name=\"{name}\",type=\"string\"}}");
        let [size, used] = ["roompin_table_limit", "roompin_table_entries"].map(|family| self.source.sum(family, &[]));
        self.family("sticktable_size", "Maximum number of pins.", &[(labels.clone(), size)]);
        self.family("sticktable_used", "Current number of pins.", &[(labels, used)]);
    }
}
