//! The JSON API under `/v1`. Error messages tell the operator how to fix the problem.

pub(super) mod consequences;
pub(super) mod events;
pub(super) mod explain;
pub(super) mod haproxy;
pub(super) mod media;
pub(super) mod members;
pub(super) mod reload;
pub(super) mod rooms;
pub(super) mod shards;

use axum::{
    Json,
    extract::rejection::{JsonRejection, QueryRejection},
    http::{HeaderValue, Method, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use proxy_api::ErrorBody;
use proxy_routing::routing::overrides::OverrideError;
use router_core::router::PinError;

/// An error response with the body `{"error": "…"}`.
#[derive(Debug)]
pub(super) struct ApiError {
    status: StatusCode,
    message: String,
}

impl ApiError {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    #[cfg(test)]
    pub(super) fn status(&self) -> StatusCode {
        self.status
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = (self.status, Json(ErrorBody { error: Some(self.message) })).into_response();
        if self.status == StatusCode::UNAUTHORIZED {
            let challenge = HeaderValue::from_static("Bearer realm=\"roompin\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
        }
        response
    }
}

impl From<OverrideError> for ApiError {
    fn from(error: OverrideError) -> Self {
        match error {
            OverrideError::HandOverInProgress => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "another process is taking over from this one; retry in a second",
            ),
            OverrideError::Pin(PinError::UnknownShard) => {
                Self::new(StatusCode::CONFLICT, "the shard was just removed; see GET /v1/shards")
            }
            OverrideError::Pin(PinError::TableFull) => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "the pin table is full and no pin has expired; raise rooms.max_pins",
            ),
        }
    }
}

impl ApiError {
    /// Creates the error for an unusable JSON body. `example` is a valid body for the endpoint.
    fn invalid_body(rejection: &JsonRejection, example: &str) -> Self {
        let advice = format!("send a body like {example} with 'Content-Type: application/json'");
        Self::new(rejection.status(), format!("{}; {advice}", rejection.body_text()))
    }
}

impl From<QueryRejection> for ApiError {
    fn from(rejection: QueryRejection) -> Self {
        Self::new(rejection.status(), rejection.body_text())
    }
}

pub(super) async fn unknown_path(uri: Uri) -> ApiError {
    ApiError::new(
        StatusCode::NOT_FOUND,
        format!(
            "unknown path {}; try /, /healthz, /readyz, /metrics, /v1/members, /v1/shards, /v1/rooms, \
             /v1/explain, /v1/consequences, /v1/events or /v1/reload",
            uri.path()
        ),
    )
}

pub(super) async fn unknown_method(method: Method, uri: Uri) -> ApiError {
    ApiError::new(
        StatusCode::METHOD_NOT_ALLOWED,
        format!(
            "{method} is not allowed on {}; use GET /v1/members, GET /v1/shards, POST /v1/shards/NAME/drain (or \
             ready, down, evacuate), \
             PUT and DELETE /v1/shards/NAME/weight, POST /v1/reload, \
             GET /v1/rooms, and GET, PUT and DELETE /v1/rooms/ROOM",
            uri.path()
        ),
    )
}
