//! The `probes` section.

use std::time::Duration;

use router_core::registry::ProbeKind;

/// The `probes` section: health checks of shards.
#[derive(Clone, Debug, PartialEq)]
pub struct Probes {
    /// TCP connect check. Enabled by default unless `http` is configured. An agent check does not replace it: failed
    /// connections to an agent are ignored, so an agent check alone would never detect a dead shard.
    pub tcp: Option<TcpProbe>,
    /// HTTP GET check. Enabled by default unless `tcp` is off.
    pub http: Option<HttpProbe>,
    /// HAProxy agent check, for shards with an agent port. Enabled by default if there is such a shard.
    pub agent: Option<ProbeTiming>,
    /// Grace period in which a failing shard can recover before its rooms are moved.
    pub grace: Duration,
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

/// Interval, timeout and thresholds of a health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeTiming {
    /// Interval between checks (±10% jitter). Default 2 s.
    pub interval: Duration,
    /// Timeout of one check, at most `interval`. Default 1 s, or `interval` if that is shorter.
    pub timeout: Duration,
    /// Consecutive successes that mark a shard as up. Default 2 (HAProxy's `rise`).
    pub rise: u32,
    /// Consecutive failures that mark a shard as down. Default 3 (HAProxy's `fall`).
    pub fall: u32,
    /// Whether to check at a quarter of the interval while the health state is about to change (HAProxy's `fastinter`).
    /// Default `true`, unless `interval`, `rise` or `fall` is configured.
    pub fast: bool,
}

/// The `probes.tcp` section: the TCP connect check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TcpProbe {
    /// Interval, timeout and thresholds.
    pub timing: ProbeTiming,
    /// Port to connect to instead of the shard's own, with neither TLS nor the PROXY protocol.
    pub port: Option<u16>,
}

/// The `probes.http` section: the HTTP health check.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpProbe {
    /// Interval, timeout and thresholds.
    pub timing: ProbeTiming,
    /// Port to connect to instead of the shard's own, with neither TLS nor the PROXY protocol.
    pub port: Option<u16>,
    /// Path to request, such as `/about/health`. Default `/http-bind`.
    pub path: String,
    /// `Host` header to send. `None`: the shard's name.
    pub host: Option<String>,
    /// Accepted status codes, as inclusive ranges. Default 200–399, as HAProxy's `option httpchk`.
    pub expect: Vec<(u16, u16)>,
    /// Whether a shard is allowed not to serve `path`, so that a 4xx status counts as a success. This is set for the
    /// default path.
    pub may_lack: bool,
}
