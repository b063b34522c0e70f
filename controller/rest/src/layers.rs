//! Middleware for all requests: concurrency limit, timeout and metrics.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::{MatchedPath, Request, State},
    http::{Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use serde_json::json;
use tokio::{sync::Semaphore, time::Instant};

use super::backend::{Backend, Platform};
use crate::metrics::RestMetrics;

/// Maximum number of requests in flight.
pub(crate) const MAX_CONCURRENT_REQUESTS: usize = 256;
/// Timeout of a request. Each API server call may take ten seconds, and more than two slow calls in one request are
/// rare.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

fn retry_later(code: StatusCode, why: &str) -> Response {
    (code, [(header::RETRY_AFTER, "5")], Json(json!({"save": false, "error": why}))).into_response()
}

/// Middleware that records request metrics by matched route.
pub(super) async fn count(State(backend): State<Arc<dyn Backend>>, request: Request, next: Next) -> Response {
    let method = match *request.method() {
        Method::GET => "get",
        Method::PUT => "put",
        Method::POST => "post",
        Method::DELETE => "delete",
        Method::HEAD => "head",
        _ => "other",
    };
    // Use the route pattern rather than the path, so that clients cannot create new time series.
    let route =
        request.extensions().get::<MatchedPath>().map_or_else(|| "none".to_owned(), |path| path.as_str().to_owned());

    let metrics = backend.metrics();
    let start = Instant::now();
    let guard = InFlightGuard { metrics, method };
    metrics.begins(method);

    let response = next.run(request).await;
    std::mem::forget(guard);
    metrics.ends(method, &route, response.status().as_u16(), start.elapsed());
    response
}

/// Drop guard that records a request as finished (status 499) if its client disconnects.
struct InFlightGuard<'a> {
    metrics: &'a RestMetrics,
    method: &'static str,
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.metrics.ends(self.method, "none", 499, Duration::ZERO);
    }
}

/// Middleware that enforces the concurrency limit and the request timeout.
pub(super) async fn limit(
    State((permits, platform)): State<(Arc<Semaphore>, Platform)>,
    request: Request,
    next: Next,
) -> Response {
    let Ok(_permit) = permits.try_acquire() else {
        return retry_later(StatusCode::SERVICE_UNAVAILABLE, "too many concurrent requests");
    };

    match tokio::time::timeout(REQUEST_TIMEOUT, next.run(request)).await {
        Ok(response) => response,
        Err(_) if platform == Platform::Pods => {
            retry_later(StatusCode::GATEWAY_TIMEOUT, "timed out waiting for the API server")
        }
        Err(_) => retry_later(StatusCode::GATEWAY_TIMEOUT, "the request timed out"),
    }
}
