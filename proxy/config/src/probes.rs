//! The `probes` section.

use std::time::Duration;

use router_core::registry::ProbeKind;

use crate::{
    defaults,
    manual::Manual,
    read::probes::{host, path, timing},
    setting::{
        kinds::{boolean, derived, duration, flatten, list, number, optional, port, switch, text},
        settings,
    },
    units::{HOUR, MILLISECOND, MINUTE, SECOND},
};

settings! {
    /// The `probes` section: health checks of shards.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Probes {
        /// Time for which rooms wait for a [failing shard](configuration/probes.md#failing-shards) before they move.
        // The default is long enough for a web server to restart, and short compared with the 10 to 30 s interruption
        // of a move. Jitsi's Prosody keeps a disconnected session for 60 s, so no client could resume after a longer
        // wait.
        pub grace: Duration = duration(5 * SECOND, Duration::ZERO..=MINUTE).values("up to `{max}`"),
        /// Check that opens a TCP connection.
        // An agent check does not replace it: failed connections to an agent are ignored, so an agent check alone would
        // never detect a dead shard.
        pub tcp: Option<TcpProbe> = switch(TcpProbe::manual)
            .with_default(Some(TcpProbe::default()))
            .default_text("`on`, unless you configure `http` without a `port`")
            .haproxy("`check`"),
        /// Check that sends a `GET` request.
        pub http: Option<HttpProbe> = switch(HttpProbe::manual)
            .with_default(Some(HttpProbe::default()))
            .default_text("[`on`](configuration/probes.md#default-checks), unless `tcp` is `off`")
            .haproxy("`option httpchk`"),
        /// Check that uses HAProxy's agent protocol. A response must end with a line break.
        pub agent: Option<ProbeTiming> =
            switch(agent_timing).default_text("`on` if a shard has `agent_port`").haproxy("`agent-check`"),
    }
}

impl Probes {
    /// Returns the timing of the given kind of health check, or `None` if it is disabled.
    #[must_use]
    pub fn timing(&self, kind: ProbeKind) -> Option<&ProbeTiming> {
        match kind {
            ProbeKind::Tcp => self.tcp.as_ref().map(|probe| &probe.timing),
            ProbeKind::Http => self.http.as_ref().map(|probe| &probe.timing),
            ProbeKind::Agent => self.agent.as_ref(),
        }
    }
}

settings! {
    /// Interval, timeout and thresholds of a health check.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ProbeTiming {
        /// Interval between checks.
        // This default, and those of `rise` and `fall`, are HAProxy's.
        pub interval: Duration = duration(2 * SECOND, 100 * MILLISECOND..=HOUR).haproxy("`inter`"),
        /// Timeout for one check.
        // The default is half the interval, so that a check ends before the next one starts.
        pub timeout: Duration = duration(SECOND, 10 * MILLISECOND..=HOUR)
            .default_text("{}, or a shorter `interval`")
            .haproxy("`timeout check`"),
        /// Consecutive successes that mark a shard as up.
        pub rise: u32 = number(2, 1..=100).haproxy("`rise`"),
        /// Consecutive failures that mark a shard as down.
        pub fall: u32 = number(3, 1..=100).haproxy("`fall`"),
        /// Whether to check at a quarter of the interval while the health state is about to change (HAProxy's
        /// `fastinter`). Default `true`, unless `interval`, `rise` or `fall` is configured.
        pub fast: bool = derived(true),
    }
}

settings! {
    /// The `probes.tcp` section: the TCP connect check.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct TcpProbe {
        /// Another port to check, without TLS or a PROXY header.
        pub port: Option<u16> = port().default_text("the shard's").haproxy("`port`").example("5222"),
        /// Interval, timeout and thresholds.
        pub timing: ProbeTiming = flatten(ProbeTiming::default(), tcp_timing).read_with(|s, _| timing(s)),
    }
}

settings! {
    /// The `probes.http` section: the HTTP health check.
    #[derive(Clone, Debug, PartialEq)]
    pub struct HttpProbe {
        /// Another port to check, without TLS or a PROXY header.
        pub port: Option<u16> = port().default_text("the shard's").haproxy("`port`").example("6000"),
        /// Path to request. `/` checks only the web server, and `/http-bind` also checks Prosody.
        pub path: String = text(defaults::BOSH_PATH, path)
            .values("URL path")
            .default_text("{}, or `/` if you set `port`, or an `expect` without 200")
            .haproxy("`http-check send`"),
        /// Value of the `Host` header.
        pub host: Option<String> = optional(host)
            .values("host, optional port")
            .default_text("`jitsi.domain`, or else the shard name")
            .haproxy("`http-check send`")
            .example("meet.example.org"),
        /// Statuses that count as a success, such as `[200, 204]`.
        // Inclusive ranges. The default is what HAProxy's `option httpchk` accepts.
        pub expect: Vec<(u16, u16)> = list(32, |field| field.statuses())
            .with_default(vec![(200, 399)])
            .written_as("200-399")
            .values("statuses or ranges")
            .haproxy("`http-check expect`"),
        /// Counts a 4xx status other than 429 as a success, for shards that lack the path.
        pub may_lack: bool = boolean(true)
            .named("optional")
            .default_text("{} for the default path `/http-bind`")
            .rare()
            .example("false"),
        /// Interval, timeout and thresholds.
        pub timing: ProbeTiming = flatten(ProbeTiming::default(), http_timing).read_with(|s, _| timing(s)),
    }
}

fn tcp_timing() -> Manual {
    ProbeTiming::manual().about(
        "interval",
        "[Interval](configuration/probes.md#check-intervals) between checks, which varies randomly by 10 %.",
    )
}

fn http_timing() -> Manual {
    ProbeTiming::manual()
        .about("fall", "Consecutive failures that mark a shard as down or [slow](configuration/probes.md#slow-shards).")
}

fn agent_timing() -> Manual {
    ProbeTiming::manual()
        .haproxy("interval", "`agent-inter`")
        .haproxy("timeout", "`agent-inter`")
        .about("rise", "Consecutive `up` reports that mark a shard as up.")
        .haproxy("rise", "always 1")
        .about("fall", "Consecutive `down` reports that mark a shard as down.")
        .haproxy("fall", "always 1")
}
