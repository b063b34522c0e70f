//! `/healthz` and `/readyz`.

use std::fmt::Display;

use axum::{extract::State, http::StatusCode, response::IntoResponse};
use proxy_base::liveness::TASKS;

use super::AdminState;

/// `GET /healthz`
pub(super) async fn healthz() -> impl IntoResponse {
    respond(TASKS.check(), "alive")
}

/// `GET /readyz`
pub(super) async fn readyz(State(state): State<AdminState>) -> impl IntoResponse {
    respond(state.readiness.check(), "ready")
}

fn respond(check: Result<(), impl Display>, passed: &str) -> (StatusCode, String) {
    match check {
        Ok(()) => (StatusCode::OK, format!("{passed}\n")),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}
