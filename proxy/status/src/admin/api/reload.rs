//! `POST /v1/reload`: reloads the configuration file as SIGHUP does, and responds with the result.

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Serialize;
use serde_json::json;
use tokio::sync::oneshot;

use super::ApiError;
use crate::admin::AdminState;

pub(in crate::admin) const PATH: &str = "/v1/reload";

/// A reload request to the main loop. It consists of the channel on which the main loop sends the result: the warnings
/// on success, or the refusal.
pub type ReloadRequest = oneshot::Sender<Result<Vec<String>, RefusedReload>>;

/// The result of a refused reload, which has changed nothing. A file is applied completely or not at all, because a
/// partly applied configuration is hard to reason about during an incident.
#[derive(Clone, Debug, Serialize)]
pub struct RefusedReload {
    /// The errors, one per line.
    pub error: String,
    /// Next step for the operator.
    pub advice: String,
    /// Changed fields that only a restart or an in-place upgrade can apply.
    pub restart_required: Vec<String>,
}

/// `POST /v1/reload`
pub(in crate::admin) async fn reload(State(state): State<AdminState>) -> Result<Response, ApiError> {
    let unavailable = || {
        let message = "this process is shutting down or has been replaced by an upgrade, and did not reload";
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message)
    };

    let (request, result) = oneshot::channel();
    state.reloads.as_ref().ok_or_else(unavailable)?.send(request).await.map_err(|_| unavailable())?;

    Ok(match result.await.map_err(|_| unavailable())? {
        Ok(warnings) if warnings.is_empty() => Json(json!({"applied": true})).into_response(),
        Ok(warnings) => Json(json!({"applied": true, "warnings": warnings})).into_response(),
        Err(refused) => (StatusCode::UNPROCESSABLE_ENTITY, Json(refused)).into_response(),
    })
}
