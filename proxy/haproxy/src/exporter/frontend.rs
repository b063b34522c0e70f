//! The metrics of the frontend, the process and the stick table.

use router_core::time::Timestamp;

use super::{CODES, Scrape, Traffic, history::History};

const REFUSALS: &str = "roompin_front_refusals_total";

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
/// Refusal reasons for invalid requests.
const INVALID: [&str; 7] = [
    "bad_request",
    "body_timeout",
    "head_timeout",
    "head_too_large",
    "name_too_long",
    "plain_http",
    "upgrade_with_body",
];
/// Refusal reasons that HAProxy would have from an `http-request deny` rule.
const DENIED_REQUESTS: [&str; 5] = ["banned", "body_too_large", "denied", "source_requests", "source_rooms"];
/// Refusal reasons that HAProxy would have from a `tcp-request connection reject` rule.
const DENIED_CONNECTIONS: [&str; 2] = ["proxy_untrusted", "source_connections"];

impl Scrape<'_> {
    /// Writes the metrics of the frontend, the process and the stick table.
    pub(super) fn frontend(&mut self, traffic: &Traffic, history: &mut History) {
        let Self { source, settings, out, .. } = self;
        let series = &source.process;
        let refused = |reasons: &[&str]| series.sum_of(REFUSALS, "reason", reasons);
        let routed = |codes: &[&str]| series.sum_of("roompin_route_requests_total", "outcome", codes);

        let error_responses = series.sum(REFUSALS) - refused(&NO_RESPONSE);
        let requests = traffic.requests + routed(&CODES) + error_responses - refused(&SENT_TO_SHARD);
        let (open, accepted) = (series.sum("roompin_connections_open"), series.sum("roompin_connections_total"));
        history.max_connections = history.max_connections.max(open);

        let proxy = ("proxy", settings.names.frontend.as_str());
        out.add_states(("frontend", "status", "Frontend status; always UP."), &[proxy], &["DOWN", "UP"], "UP");
        for (name, help, value) in [
            ("current_sessions", "Open client connections.", open),
            ("max_sessions", "Highest number of client connections at a scrape.", history.max_connections),
            ("limit_sessions", "front.max_connections.", settings.max_connections as f64),
            ("sessions_total", "Connections accepted.", accepted),
            ("connections_total", "Connections accepted.", accepted),
            ("http_requests_total", "Requests and upgrades.", requests),
            ("bytes_in_total", "The same as for the backend.", traffic.bytes_in),
            ("bytes_out_total", "The same as for the backend.", traffic.bytes_out),
            ("request_errors_total", "Requests that were invalid or too slow.", refused(&INVALID)),
            ("requests_denied_total", "Requests refused by an access rule or a limit.", refused(&DENIED_REQUESTS)),
            ("denied_connections_total", "Connections refused because of their source.", refused(&DENIED_CONNECTIONS)),
            ("internal_errors_total", "Requests refused for lack of resources.", refused(&["overloaded"])),
        ] {
            out.add("frontend", name, help, &[proxy], value);
        }

        for (code, from_shards) in CODES.into_iter().zip(traffic.responses) {
            let own = match code {
                "4xx" => refused(&CLIENT_ERRORS),
                "5xx" => error_responses - refused(&CLIENT_ERRORS),
                _ => 0.0,
            };
            let (labels, value) = ([proxy, ("code", code)], from_shards + routed(&[code]) + own);
            out.add("frontend", "http_responses_total", "Responses by status class.", &labels, value);
        }

        let table = [("name", settings.names.backend.as_str()), ("type", "string")];
        out.add("sticktable", "size", "Maximum number of pins.", &table, series.sum("roompin_table_limit"));
        out.add("sticktable", "used", "Current number of pins.", &table, series.sum("roompin_table_entries"));

        self.process(requests, traffic.bytes_out);
    }

    fn process(&mut self, requests: f64, bytes_out: f64) {
        let series = &self.source.process;
        let start = series.sum("process_start_time_seconds");
        let uptime = (self.now.since(Timestamp(0)).as_secs_f64() - start).max(0.0).floor();
        // `roompin_members` includes this replica, but HAProxy does not count itself as a peer.
        let peers = (series.sum("roompin_members") - 1.0).max(0.0);

        let version = [("version", concat!("roompin-", env!("CARGO_PKG_VERSION")))];
        self.out.add("process", "build_info", "Always 1; the label gives the version.", &version, 1.0);
        for (name, help, value) in [
            ("nbproc", "Always 1. Dashboards find the instances by it.", 1.0),
            ("uptime_seconds", "Process uptime in seconds.", uptime),
            ("start_time_seconds", "Start time in Unix seconds.", start),
            ("max_connections", "front.max_connections.", self.settings.max_connections as f64),
            ("requests_total", "Requests and upgrades.", requests),
            ("bytes_out_total", "The same as for the backend.", bytes_out),
            ("active_peers", "Other replicas that are alive.", peers),
            ("stopping", "1 while the proxy is not ready.", f64::from(series.sum("roompin_ready") < 1.0)),
        ] {
            self.out.add("process", name, help, &[], value);
        }

        for (name, help, original) in [
            ("nbthread", "Number of worker threads.", "roompin_runtime_workers"),
            ("current_tasks", "Tasks that are alive.", "roompin_runtime_alive_tasks"),
            ("current_run_queue", "Tasks waiting for a worker.", "roompin_runtime_queued_tasks"),
            ("current_connections", "Open client connections.", "roompin_connections_open"),
            ("connections_total", "Connections accepted.", "roompin_connections_total"),
            ("ssl_connections_total", "TLS handshakes.", "roompin_tls_handshakes_total"),
            ("max_fds", "Limit on open descriptors.", "process_max_fds"),
            ("connected_peers", "Other replicas with a link.", "roompin_mesh_links"),
            ("dropped_logs_total", "Log lines that were dropped.", "roompin_log_dropped_total"),
        ] {
            self.out.add("process", name, help, &[], series.sum(original));
        }
    }
}
