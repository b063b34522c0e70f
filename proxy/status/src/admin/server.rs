//! HTTP server for the admin port, with limits on connections, header size and the time that a client may take.

use std::time::Duration;

use axum::Router;
use common::http_server::{Limits, Server};
use tokio::net::TcpListener;

const LIMITS: Limits = Limits {
    // Enough for a scraper, a few probes and a few operators.
    max_connections: 128,
    max_head_bytes: 16 * 1024,
    max_headers: 100,
    head_timeout: Duration::from_secs(5),
    keep_alive: true,
    max_connection_age: Some(Duration::from_secs(300)),
    // After a hand-over, requests may run until the process shuts down.
    drain_timeout: None,
};

/// Serves until `shutdown` completes, then closes all open connections. Once `handed_over` completes, stops accepting
/// connections and only finishes in-flight requests.
pub(super) async fn serve(
    listener: TcpListener,
    app: Router,
    handed_over: impl Future<Output = ()>,
    shutdown: impl Future<Output = ()>,
) {
    tokio::select! {
        () = shutdown => {}
        () = Server::new("admin", LIMITS, app).serve(listener, handed_over) => {}
    }
}
