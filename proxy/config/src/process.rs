//! The sections about the process itself: `admin`, `shutdown`, `upgrade` and `log`.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use crate::{
    defaults,
    files::secret_file,
    manual::InExample,
    read::log_filter,
    secret,
    section::Field,
    setting::{
        kinds::{bind_address, boolean, choice, derived, duration, scalar, text},
        settings,
    },
    units::{DAY, HOUR, SECOND, parse_switch},
};

settings! {
    /// The `admin` section: the admin port.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Admin {
        /// Address of the admin port. If the proxy has shards, any address but loopback requires `token_file`.
        pub address: SocketAddr = bind_address(defaults::ADMIN_ADDRESS).haproxy("`stats socket`"),
        /// [Token](admin-api.md#authentication) that the admin API requires for changes, and from other machines. It
        /// should have at least 16 characters, and not be world-readable.
        pub token_file: Option<PathBuf> = secret_file(|path| secret::read_token(path).map(|token| token.len()))
            .haproxy("`level admin`")
            .example("admin.token"),
        /// Shows the names of rooms with an open WebSocket on the status page and in the API. Every user of the proxy's
        /// machine can then read them, and a name is enough to join a room.
        pub room_names: bool = boolean(false),
    }
}

settings! {
    /// The `shutdown` section: graceful shutdown.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Shutdown {
        /// Time for which the replica reports that it is not ready, but still serves all requests.
        // The default gives a typical load balancer time for two health checks.
        pub drain_delay: Duration = duration(5 * SECOND, Duration::ZERO..=HOUR).haproxy("`grace`"),
        /// Time over which the replica then closes its WebSockets.
        // Together with the delay, the default stays below the 30 s after which Kubernetes sends SIGKILL.
        pub drain_window: Duration = duration(20 * SECOND, Duration::ZERO..=HOUR)
            .default_text("{}; skipped without `cluster`")
            .haproxy("`close-spread-time`")
            .in_example(InExample::CommentedOut),
        /// Whether SIGTERM closes all tunnels at once instead of over `drain_window`. This is the default for a proxy
        /// without `cluster`, because its clients have no other replica and cannot reconnect until the process has
        /// restarted.
        pub skips_window: bool = derived(true),
    }
}

settings! {
    /// The `upgrade` section: in-place upgrades.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Upgrade {
        /// Unix socket between the old and new processes, which must run as the same user. No other user should have
        /// access to its directory.
        pub socket: PathBuf = scalar()
            .values("path of up to 107 bytes, `off`")
            .default_text("`$RUNTIME_DIRECTORY/upgrade.sock` under systemd; otherwise required")
            .haproxy("`expose-fd listeners`")
            .example("upgrade.sock"),
        /// Time for which the old process keeps its WebSockets. It then closes them over `shutdown.drain_window`.
        // The default is longer than most conferences last.
        pub window: Duration = duration(HOUR, SECOND..=7 * DAY).haproxy("`hard-stop-after`"),
    }
}

settings! {
    /// The `log` section.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Log {
        /// Format of all log lines.
        pub format: LogFormat =
            choice(LogFormat::Text, [("text", LogFormat::Text), ("json", LogFormat::Json)]).haproxy("`log-format`"),
        /// Minimum severity, or a filter such as `info,proxy=debug`. The level names of syslog also work.
        pub level: String = text("info", log_filter)
            .keywords(&["off", "error", "warn", "info", "debug", "trace"])
            .values("{}, or a filter")
            .haproxy("`log`"),
        /// The [access log](access-log.md). `requests` omits `/about/health`, `/_health` and readiness routes.
        pub access: AccessLog =
            choice(AccessLog::Requests, ACCESS_LOGS).parse_with(access_log).haproxy("`option httplog`"),
    }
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

const ACCESS_LOGS: [(&str, AccessLog); 3] =
    [("off", AccessLog::Off), ("requests", AccessLog::Requests), ("all", AccessLog::All)];

fn access_log(field: &Field<'_>) -> Result<AccessLog, String> {
    match parse_switch(field.text()?) {
        Some(true) => Ok(AccessLog::Requests),
        Some(false) => Ok(AccessLog::Off),
        None => field.choice(&ACCESS_LOGS),
    }
}
