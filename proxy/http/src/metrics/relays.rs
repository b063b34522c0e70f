//! The `roompin_relay_*` metrics, and the status of the servers in `tls.turn` and `tls.passthrough`.

use std::{collections::HashMap, sync::Arc, time::Instant};

use common::{
    label,
    metrics::{Counters, IntGauge, Registry},
};
use parking_lot::Mutex;
use proxy_api::media::RelayStatus;
use proxy_base::log::LogThrottle;
use proxy_config::Config;

label! {
    /// Result of connecting to the server of a relayed connection.
    enum RelayResult {
        /// The server accepted the connection.
        Opened = "opened",
        /// The server could not be reached.
        ConnectFailed = "connect_failed",
    }
}

label! {
    /// Reason why a relayed connection ended.
    pub(crate) enum RelayEnd {
        /// The client closed first.
        Client = "client",
        /// The server closed first.
        Server = "server",
        /// No traffic in either direction for `tls.relay_idle`.
        Idle = "idle",
        /// This process is shutting down.
        Drain = "drain",
        /// A socket error.
        Error = "error",
    }
}

label! {
    /// Direction of relayed data.
    pub(crate) enum RelayDirection {
        /// From the client to the server.
        ToServer = "to_server",
        /// From the server to the client.
        ToClient = "to_client",
    }
}

/// Metrics for TURN and TLS passthrough. Servers come from the configuration, so label cardinality is low.
pub struct RelayMetrics {
    families: RelayFamilies,
    /// Every server that has been configured. A removed server keeps its series, because it may still have connections.
    servers: Mutex<HashMap<String, Arc<RelayCounters>>>,
    /// The servers of the active configuration, with their addresses.
    configured: Mutex<Vec<(Arc<RelayCounters>, String)>>,
}

common::metrics! {
    /// The metrics of one server.
    pub(crate) struct RelayCounters in RelayFamilies {
        /// Open relayed connections.
        pub(crate) open: IntGauge = "roompin_relay_connections_open" ["server"],
        /// Attempts to relay a connection, by result: opened or connect_failed.
        connections: Counters<RelayResult> = "roompin_relay_connections_total" ["server", "result"],
        /// Relayed connections that have ended, by reason: client or server (the side that closed first), idle, drain
        /// or error.
        pub(crate) closed: Counters<RelayEnd> = "roompin_relay_closed_total" ["server", "reason"],
        /// Bytes relayed, by direction: to_server or to_client.
        pub(crate) bytes: Counters<RelayDirection> = "roompin_relay_bytes_total" ["server", "direction"],
    } with {
        pub(crate) name: String,
        /// Error of the latest connection attempt, if it failed.
        error: Mutex<Option<String>>,
        failure_log: LogThrottle,
    }
}

impl RelayMetrics {
    pub(super) fn register(registry: &Registry) -> Self {
        Self { families: RelayFamilies::register(registry), servers: Mutex::default(), configured: Mutex::default() }
    }

    /// Creates the series of the configured servers, and selects the servers that [`Self::statuses`] reports.
    pub fn configure(&self, config: &Config) {
        let servers = config.tls.iter().flat_map(|tls| tls.relays.servers());
        let servers: Vec<_> = servers.map(|(name, address)| (self.server(name), address.to_string())).collect();

        let mut configured = self.configured.lock();
        for (counters, address) in &servers {
            // If the server's address has changed, clear its last error, which concerned the previous address.
            if !configured.iter().any(|(old, old_address)| old.name == counters.name && old_address == address) {
                *counters.error.lock() = None;
            }
        }
        *configured = servers;
    }

    /// Returns the metrics of a server.
    pub(crate) fn server(&self, name: &str) -> Arc<RelayCounters> {
        let create = || RelayCounters { name: name.to_owned(), ..self.families.get(&[name]) };
        Arc::clone(self.servers.lock().entry(name.to_owned()).or_insert_with(|| Arc::new(create())))
    }

    /// Returns the status of each configured server.
    pub fn statuses(&self) -> Vec<RelayStatus> {
        let status = |(counters, address): &(Arc<RelayCounters>, String)| RelayStatus {
            name: counters.name.clone(),
            address: address.clone(),
            open: counters.open.get(),
            opened: counters.connections.get(RelayResult::Opened).get(),
            failed: counters.connections.get(RelayResult::ConnectFailed).get(),
            bytes_to_server: counters.bytes.get(RelayDirection::ToServer).get(),
            bytes_to_clients: counters.bytes.get(RelayDirection::ToClient).get(),
            error: counters.error.lock().clone(),
        };
        self.configured.lock().iter().map(status).collect()
    }
}

impl RelayCounters {
    /// Counts a connection that the server has accepted.
    pub(crate) fn record_open(&self) {
        *self.error.lock() = None;
        self.open.inc();
        self.connections.inc(RelayResult::Opened);
    }

    /// Counts a failure to reach the server. If a log message is due, returns the number of failures since the last one.
    pub(crate) fn record_failure(&self, error: &str) -> Option<u64> {
        *self.error.lock() = Some(error.to_owned());
        self.connections.inc(RelayResult::ConnectFailed);
        self.failure_log.due(Instant::now())
    }
}
