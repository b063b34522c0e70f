//! The `/health` endpoint, for load balancers and operators.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Router,
    extract::{Query, State},
    http::StatusCode,
    routing::get,
};

use super::backend::Backend;

pub(super) fn router() -> Router<Arc<dyn Backend>> {
    Router::new().route("/health", get(health))
}

async fn health(
    State(backend): State<Arc<dyn Backend>>,
    Query(query): Query<BTreeMap<String, String>>,
) -> (StatusCode, &'static str) {
    if backend.is_shutting_down() {
        return (StatusCode::SERVICE_UNAVAILABLE, "shutting down");
    }
    // Unlike in jitsi-autoscaler, `?deep` without a value also selects the deep check.
    if !query.contains_key("deep") {
        return (StatusCode::OK, "healthy!");
    }

    if backend.in_sync().is_err() {
        return (StatusCode::SERVICE_UNAVAILABLE, "not ready yet");
    }
    if backend.is_healthy().await {
        (StatusCode::OK, "deeply healthy")
    } else {
        (StatusCode::INTERNAL_SERVER_ERROR, "unhealthy")
    }
}
