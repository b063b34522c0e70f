//! The sections about the process itself: `admin`, `shutdown`, `upgrade` and `log`.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

/// The `admin` section: the admin port.
#[derive(Clone, Debug, PartialEq)]
pub struct Admin {
    /// Address that serves metrics, health endpoints and the admin API. Default `127.0.0.1:9090`.
    pub address: SocketAddr,
    /// File with the token for changes, and for reads from other machines. Required if `address` is not a loopback address.
    pub token_file: Option<PathBuf>,
    /// Whether to store and show the names of rooms with open tunnels. Default `false`, because anyone who knows a
    /// room's name can join it.
    pub room_names: bool,
}

/// The `shutdown` section: graceful shutdown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shutdown {
    /// Time for which the proxy reports not ready but keeps serving, so that load balancers can remove it. Default 5 s.
    pub drain_delay: Duration,
    /// Period over which tunnels are closed, with uniform jitter. Default 20 s, so that together with the delay it
    /// stays below Kubernetes' grace period of 30 s.
    pub drain_window: Duration,
    /// Whether SIGTERM closes all tunnels at once instead of over `drain_window`. This is the default for a proxy
    /// without `cluster`, because its clients have no other replica and cannot reconnect until the process has
    /// restarted.
    pub skips_window: bool,
}

/// The `upgrade` section: in-place upgrades.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// Unix socket through which the new process contacts the running one.
    pub socket: PathBuf,
    /// Maximum time for which the old process keeps its tunnels open. Default 1 h.
    pub window: Duration,
}

/// The `log` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// Format of all log lines. Default: text.
    pub format: LogFormat,
    /// `tracing` filter, such as `info` or `info,proxy=debug`. Default `info`.
    pub level: String,
    /// Access log, which records each request and tunnel. Default: enabled, except for health checks.
    pub access: AccessLog,
}

/// Values of `log.format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Values of `log.access`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessLog {
    /// Log no requests.
    Off,
    /// Log all requests except health checks (`/about/health`, `/_health`).
    Requests,
    /// Log all requests.
    All,
}
