//! The metrics of each server, which is a shard, and of the backend, which consists of all shards.

use proxy_routing::metrics::{CheckStatus, Outages, RecentStatus};
use router_core::time::Timestamp;

use super::{
    CODES, Scrape, Settings, Traffic,
    exposition::Exposition,
    gathered::Series,
    history::{History, Load},
};

/// Divisor that converts Roompin's weights, which are in hundredths, to HAProxy's `weight`.
const WEIGHT_SCALE: f64 = 100.0;
/// A shard is never in the last two, but queries join on them.
const SERVER_STATES: [&str; 5] = ["DOWN", "UP", "DRAIN", "MAINT", "NOLB"];

/// A metric's name and help text, and the function that reads its value for one shard.
type Counter = (&'static str, &'static str, fn(&Server<'_>) -> f64);

/// The counters that each server and the backend have.
const COUNTERS: [Counter; 11] = [
    ("sessions_total", "Requests and upgrades.", |server| {
        server.series.sum("roompin_requests_total") + server.series.sum("roompin_tunnels_total")
    }),
    ("bytes_in_total", "Bytes of request bodies and tunnels sent to shards.", |server| server.bytes("to_shard")),
    ("bytes_out_total", "Bytes of response bodies and tunnels sent to clients.", |server| server.bytes("to_client")),
    ("connection_attempts_total", "Attempts to connect.", |server| {
        server.series.sum("roompin_connect_seconds") + server.connection_errors()
    }),
    ("connection_errors_total", "Failed connections and WebSocket handshakes.", |server| server.connection_errors()),
    ("retry_warnings_total", "Attempts to connect that followed a failed one.", |server| server.status.retries as f64),
    ("response_errors_total", "Responses that were invalid, incomplete or too late.", |server| {
        server.requests(&["shard_failed", "shard_timeout"])
    }),
    ("server_aborts_total", "Responses that were invalid or incomplete.", |server| server.requests(&["shard_failed"])),
    ("client_aborts_total", "Requests and tunnels that the client aborted.", |server| {
        server.requests(&["client_gone"])
            + server.tunnels("client_gone")
            + server.series.sum_of("roompin_tunnels_closed_total", "reason", &["client"])
    }),
    ("loadbalanced_total", "Rooms that were placed on a shard or moved to it.", |server| {
        server.series.sum("roompin_pins_made_total") + server.series.sum("roompin_pins_moved_total")
    }),
    ("redispatch_warnings_total", "Rooms that moved to another shard.", |server| {
        server.series.sum("roompin_pins_moved_away_total")
    }),
];

/// The name and help text of each of [`Load::times`], and the histogram that it is derived from.
const AVERAGES: [(&str, &str, &str); 2] = [
    ("connect_time_average_seconds", "Moving average of the connect time.", "roompin_connect_seconds"),
    ("response_time_average_seconds", "Moving average of the response time.", "roompin_response_seconds"),
];

struct Server<'a> {
    name: &'a str,
    series: &'a Series<'a>,
    status: &'a RecentStatus,
}

impl Server<'_> {
    fn requests(&self, outcomes: &[&str]) -> f64 {
        self.series.sum_of("roompin_requests_total", "outcome", outcomes)
    }

    fn tunnels(&self, outcome: &str) -> f64 {
        self.series.sum_of("roompin_tunnels_total", "outcome", &[outcome])
    }

    fn bytes(&self, direction: &str) -> f64 {
        self.series.sum_of("roompin_shard_bytes_total", "direction", &[direction])
    }

    fn connection_errors(&self) -> f64 {
        self.requests(&["connect_failed"]) + self.tunnels("failed")
    }

    fn responses(&self, code: &str) -> f64 {
        match code {
            // Each opened tunnel is a 101 response.
            "1xx" => self.requests(&[code]) + self.tunnels("opened"),
            // Refused upgrades count as "other", because the status codes of their responses are not recorded.
            "other" => self.tunnels("refused"),
            _ => self.requests(&[code]),
        }
    }

    /// Requests in progress are counted only with `upstream.shard_connections`.
    fn sessions(&self) -> f64 {
        self.series.sum("roompin_tunnels_open").max(self.series.sum("roompin_shard_connections"))
    }

    fn queue(&self) -> f64 {
        self.series.sum("roompin_shard_queue")
    }

    fn weight(&self) -> f64 {
        (self.series.sum("roompin_shard_weight") / WEIGHT_SCALE).round()
    }

    fn state(&self) -> &'static str {
        let is = |state| self.series.sum_of("roompin_shard_state", "state", &[state]) > 0.0;
        match (is("ready"), is("draining")) {
            (true, _) => "UP",
            (_, true) => "DRAIN",
            _ => "DOWN",
        }
    }

    /// Writes the metrics that the backend lacks.
    fn write_own(&self, labels: &[(&str, &str)], settings: &Settings, out: &mut Exposition) {
        out.add_states(("server", "status", "1 for the shard's current state."), labels, &SERVER_STATES, self.state());
        out.add("server", "check_failures_total", "Failed health checks.", labels, self.series.failed_checks());

        if let Some((status, took)) = settings.check.and_then(|kind| self.status.checks[kind as usize]) {
            let (help, all) = ("1 for the result of the latest health check.", CheckStatus::ALL.map(check_state));
            out.add_states(("server", "check_status", help), labels, &all, check_state(status));
            let help = "Duration of the latest health check.";
            out.add("server", "check_duration_seconds", help, labels, took.as_secs_f64());
        }
        if let Some(limit) = settings.shard_connections {
            out.add("server", "limit_sessions", "upstream.shard_connections, if it is set.", labels, limit as f64);
            let help = "upstream.queue, if upstream.shard_connections is set.";
            out.add("server", "queue_limit", help, labels, settings.queue as f64);
        }
    }
}

fn check_state(status: CheckStatus) -> &'static str {
    match status {
        CheckStatus::Connected => "L4OK",
        CheckStatus::ConnectTimeout => "L4TOUT",
        CheckStatus::ConnectFailed => "L4CON",
        CheckStatus::Responded => "L7OK",
        CheckStatus::ResponseTimeout => "L7TOUT",
        CheckStatus::InvalidResponse => "L7RSP",
        CheckStatus::WrongStatus => "L7STS",
    }
}

/// The current values of a server or of the backend.
struct Gauges {
    sessions: f64,
    queue: f64,
    weight: f64,
    /// The sum and the count of each histogram in [`AVERAGES`].
    times: [(f64, f64); 2],
    outages: Outages,
}

impl Gauges {
    fn write(&self, section: &str, labels: &[(&str, &str)], load: &mut Load, now: Timestamp, out: &mut Exposition) {
        load.max_sessions = load.max_sessions.max(self.sessions);
        let (downtime, unchanged) = (self.outages.downtime(now), now.since(self.outages.changed_at));

        for (name, help, value) in [
            ("current_sessions", "Open tunnels, and with upstream.shard_connections also requests.", self.sessions),
            ("max_sessions", "Highest number of sessions at a scrape.", load.max_sessions),
            ("current_queue", "Requests waiting for a connection slot.", self.queue),
            ("weight", "Weight for new rooms.", self.weight),
            ("check_up_down_total", "Changes to the state DOWN.", self.outages.count as f64),
            ("check_last_change_seconds", "Time since the last change to or from DOWN.", unchanged.as_secs() as f64),
            ("downtime_seconds_total", "Time in the state DOWN.", downtime.as_secs() as f64),
        ] {
            out.add(section, name, help, labels, value);
        }
        for (((name, help, _), (sum, count)), average) in AVERAGES.into_iter().zip(self.times).zip(&mut load.times) {
            out.add(section, name, help, labels, average.update(sum, count));
        }
    }
}

impl Scrape<'_> {
    /// Writes the metrics of the servers and of the backend, and returns the backend's totals.
    pub(super) fn backend(&mut self, history: &mut History) -> Traffic {
        let Self { source, health, settings, now, out } = self;
        let servers: Vec<_> = (health.shards.iter())
            .filter_map(|(name, status)| Some(Server { name, series: source.shards.get(name.as_str())?, status }))
            .collect();
        let proxy = ("proxy", settings.names.backend.as_str());

        history.servers.retain(|name, _| health.shards.contains_key(name));
        for server in &servers {
            let (labels, series) = ([proxy, ("server", server.name)], server.series);
            server.write_own(&labels, settings, out);

            let gauges = Gauges {
                sessions: server.sessions(),
                queue: server.queue(),
                weight: server.weight(),
                times: AVERAGES.map(|(_, _, histogram)| (series.sample_sum(histogram), series.sum(histogram))),
                outages: server.status.outages,
            };
            gauges.write("server", &labels, history.servers.entry(server.name.to_owned()).or_default(), *now, out);
        }

        // As in HAProxy, draining servers are not active.
        let in_state = |state| servers.iter().filter(move |server| server.state() == state);
        let gauges = Gauges {
            sessions: servers.iter().map(Server::sessions).sum(),
            queue: servers.iter().map(Server::queue).sum(),
            weight: in_state("UP").map(Server::weight).sum(),
            times: AVERAGES.map(|(_, _, histogram)| {
                let sums = servers.iter().map(|server| (server.name, server.series.sample_sum(histogram)));
                let counts = servers.iter().map(|server| (server.name, server.series.sum(histogram)));
                (history.total(&format!("{histogram}_sum"), sums), history.total(histogram, counts))
            }),
            outages: health.site,
        };
        gauges.write("backend", &[proxy], &mut history.backend, *now, out);

        let active = in_state("UP").count();
        let status = ("backend", "status", "Whether any shard takes new rooms.");
        out.add_states(status, &[proxy], &["DOWN", "UP"], if active > 0 { "UP" } else { "DOWN" });
        for state in SERVER_STATES {
            let (labels, count) = ([proxy, ("state", state)], in_state(state).count() as f64);
            out.add("backend", "agg_server_status", "Shards in each state.", &labels, count);
            out.add("backend", "agg_server_check_status", "The former name of agg_server_status.", &labels, count);
        }

        let shard_limit = settings.shard_connections.map_or(usize::MAX, |limit| limit.saturating_mul(servers.len()));
        let limit = settings.max_connections.min(shard_limit);
        for (name, help, value) in [
            ("active_servers", "Shards that take new rooms.", active),
            ("backup_servers", "Always 0.", 0),
            ("limit_sessions", "front.max_connections, or the sum of the shards' limits if that is lower.", limit),
        ] {
            out.add("backend", name, help, &[proxy], value as f64);
        }

        write_counters(&servers, proxy, history, out)
    }
}

fn write_counters(servers: &[Server<'_>], proxy: (&str, &str), history: &mut History, out: &mut Exposition) -> Traffic {
    let mut write = |name: &str, help: &str, code: Option<&str>, read: &dyn Fn(&Server<'_>) -> f64| {
        let label = code.map(|code| ("code", code));
        for server in servers {
            let labels = [&[proxy, ("server", server.name)][..], label.as_slice()].concat();
            out.add("server", name, help, &labels, read(server));
        }

        let total = history.total(code.unwrap_or(name), servers.iter().map(|server| (server.name, read(server))));
        out.add("backend", name, help, &[&[proxy][..], label.as_slice()].concat(), total);
        total
    };

    let [requests, bytes_in, bytes_out, ..] = COUNTERS.map(|(name, help, read)| write(name, help, None, &read));
    let help = "Responses by status class.";
    let responses = CODES.map(|code| write("http_responses_total", help, Some(code), &|server| server.responses(code)));
    out.add("backend", "http_requests_total", "Requests and upgrades.", &[proxy], requests);
    Traffic { requests, responses, bytes_in, bytes_out }
}
