//! `/v1/media`: bridges and their flows. `/v1/relays`: the servers of `tls.turn` and `tls.passthrough`.

use axum::{Json, extract::State, http::StatusCode};
use proxy_api::media::{MediaView, RelayList};

use super::ApiError;
use crate::admin::AdminState;

/// `GET /v1/media`
pub(in crate::admin) async fn show(State(state): State<AdminState>) -> Result<Json<MediaView>, ApiError> {
    state.media().map(Json).ok_or_else(|| match state.media {
        Some(_) => ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "no media is routed yet; see /readyz for the reason"),
        None => ApiError::new(StatusCode::NOT_FOUND, "no media is routed: the configuration has no media section"),
    })
}

/// `GET /v1/relays`
pub(in crate::admin) async fn list_relays(State(state): State<AdminState>) -> Json<RelayList> {
    Json(RelayList { relays: state.http_metrics.relays.statuses() })
}
