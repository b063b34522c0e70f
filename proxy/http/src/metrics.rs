//! The metrics for client connections, routes and relays. Those of a shard are in [`proxy_routing::metrics`].

mod budgets;
mod refusal;
mod relays;
mod tls;

use std::net::IpAddr;

use common::metrics::{Counters, Histogram, IntCounter, IntCounterVec, IntGauge, Label, Success};
use parking_lot::Mutex;
use proxy_routing::metrics::RequestOutcome;

pub use self::refusal::FrontRefusal;
pub(crate) use self::{
    budgets::Budget,
    relays::{RelayCounters, RelayDirection, RelayEnd},
    tls::Handshake,
};
use self::{budgets::BudgetMetrics, relays::RelayMetrics, tls::TlsMetrics};

/// Histogram buckets for routing decisions, from 250 ns (a quarter of the latency budget for routing a known room) to
/// 100 ms (a slow claim round trip).
const DECISION_BUCKETS: [f64; 10] = [250e-9, 500e-9, 1e-6, 2.5e-6, 5e-6, 10e-6, 100e-6, 1e-3, 10e-3, 100e-3];

common::metrics! {
    pub struct HttpMetrics {
        /// Open client connections, including tunnels.
        pub connections_open: IntGauge = "roompin_connections_open",
        /// Client connections accepted.
        pub connections: IntCounter = "roompin_connections_total",
        /// Connections and requests that the proxy rejected, or that failed at a shard or route, by reason.
        pub refusals: Counters<FrontRefusal> = "roompin_front_refusals_total" ["reason"],
        /// Time to resolve a room key to a shard, excluding the time to connect to the shard.
        pub(crate) decision_seconds: Histogram = "roompin_decision_seconds" buckets DECISION_BUCKETS,
        /// Requests handled by a route instead of a shard, by route index and outcome (1xx means WebSocket).
        route_requests: IntCounterVec = "roompin_route_requests_total" ["route", "outcome"],
        /// Reloads of a deny or ban list after its file changed, by result; after an error the old list stays in use.
        list_reloads: IntCounterVec = "roompin_list_reloads_total"
            ["list" = ["front.deny_file", "rooms.banned_file"], "result" = ["ok", "error"]],
    } with {
        pub(crate) budgets: BudgetMetrics = BudgetMetrics::register,
        pub tls: TlsMetrics = TlsMetrics::register,
        pub relays: RelayMetrics = RelayMetrics::register,
        /// Number of requests that were redirected to HTTPS although an untrusted peer had marked them as HTTPS in
        /// `X-Forwarded-Proto`, which suggests a redirect loop. The address is that of the latest such peer.
        pub redirect_loops: Mutex<(u64, Option<IpAddr>)>,
        /// The setting and the error of each list file that is unusable.
        pub list_errors: Mutex<Vec<(&'static str, String)>>,
    }
}

impl HttpMetrics {
    /// Counts a request of the route with this index. Its series is created on first use, because most combinations of
    /// route and outcome never occur.
    pub(crate) fn route_request(&self, route: usize, outcome: RequestOutcome) {
        self.route_requests.with_label_values(&[route.to_string().as_str(), outcome.as_str()]).inc();
    }

    /// Counts a reload of the list file that `field` names.
    pub(crate) fn list_reloaded(&self, field: &str, result: Success) {
        self.list_reloads.with_label_values(&[field, result.as_str()]).inc();
    }
}
