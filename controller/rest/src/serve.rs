//! HTTP server of the REST API, with a connection limit, an idle timeout and graceful shutdown.

mod head;

use std::{net::SocketAddr, time::Duration};

use axum::{Router, extract::Request, response::Response};
use common::http_server::{Limits, Server};
use tokio::net::TcpListener;

/// Maximum number of concurrent connections.
pub const MAX_CONNECTIONS: usize = 1024;
/// Time allowed at shutdown for requests in flight.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

const NAME: &str = "REST API";
const LIMITS: Limits = Limits {
    max_connections: MAX_CONNECTIONS,
    max_head_bytes: 2 * head::MAX_BYTES,
    max_headers: 2 * head::MAX_HEADERS,
    head_timeout: Duration::from_secs(75),
    keep_alive: true,
    max_connection_age: None,
    drain_timeout: Some(SHUTDOWN_TIMEOUT),
};

/// Serves `router` until `shutdown` completes, then waits up to [`SHUTDOWN_TIMEOUT`] for requests in flight.
pub async fn serve(listener: TcpListener, router: Router, shutdown: impl Future<Output = ()>) {
    serve_with_precheck(listener, router, |_, _| None, shutdown).await;
}

/// Like [`serve`], but a request for which `precheck` returns a response is not routed.
pub async fn serve_with_precheck(
    listener: TcpListener,
    router: Router,
    precheck: impl Fn(SocketAddr, &mut Request) -> Option<Response> + Send + Sync + 'static,
    shutdown: impl Future<Output = ()>,
) {
    Server::new(NAME, LIMITS, router)
        .with_precheck(move |peer, request| head::check(request).or_else(|| precheck(peer, request)))
        .serve(listener, shutdown)
        .await;
}
