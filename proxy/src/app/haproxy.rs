//! Peering with a running HAProxy before the first request is served.

use std::sync::Arc;

use proxy_config::Config;
use proxy_haproxy as haproxy;
use proxy_haproxy::{HaproxyParts, INITIAL_RESYNC_TIMEOUT, metrics::PeeringMetrics};
use proxy_routing::routing::Routing;
use proxy_status::admin::AdminState;
use router_core::pin::DeciderId;
use tokio::net::TcpListener;

/// Name of the readiness condition that is pending until HAProxy's table arrives or the wait times out.
pub(super) const TABLE_CONDITION: &str = "HAProxy's table";

/// Starts peering and waits a limited time for the initial table sync, so that the first request for a room that
/// HAProxy knows does not place the room again.
pub(super) async fn join(
    config: &Config,
    listener: TcpListener,
    routing: &Routing,
    admin: &AdminState,
    peering_metrics: Arc<PeeringMetrics>,
    decider: DeciderId,
) {
    let Some(config) = &config.haproxy else { return };
    let parts = HaproxyParts {
        config: config.clone(),
        router: Arc::clone(&routing.router),
        hasher: routing.hasher.clone(),
        decider,
        clock: routing.clock,
        peering_metrics,
        moves: routing.moves.clone(),
        cluster: routing.cluster.clone(),
    };

    let handle = haproxy::start(parts, listener);
    // This runs once per process, so `set` cannot fail. The admin API shows the peers during the wait.
    let _ = routing.pin_listener.set(Box::new(handle.clone()));
    let _ = admin.haproxy.set(handle.clone());

    let synced = tokio::time::timeout(INITIAL_RESYNC_TIMEOUT, handle.learned()).await;
    if synced.is_err() {
        tracing::warn!(
            "no HAProxy has sent its table within {INITIAL_RESYNC_TIMEOUT:?}; serving anyway, see GET /v1/haproxy"
        );
    }
}
