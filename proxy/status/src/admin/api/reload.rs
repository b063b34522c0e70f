//! `POST /v1/reload`: reloads the configuration file as SIGHUP does, and responds with the result.

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use proxy_api::reload::{AppliedReload, RefusedReload};
use tokio::sync::oneshot;

use super::ApiError;
use crate::admin::AdminState;

pub(in crate::admin) const PATH: &str = "/v1/reload";

/// A reload request to the main loop. It consists of the channel on which the main loop sends the result: the warnings
/// on success, or the refusal.
pub type ReloadRequest = oneshot::Sender<Result<Vec<String>, RefusedReload>>;

/// `POST /v1/reload`
pub(in crate::admin) async fn reload(State(state): State<AdminState>) -> Result<Response, ApiError> {
    let unavailable = || {
        let message = "this process is shutting down or has been replaced by an upgrade, and did not reload";
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message)
    };

    let (request, result) = oneshot::channel();
    state.reloads.as_ref().ok_or_else(unavailable)?.send(request).await.map_err(|_| unavailable())?;

    Ok(match result.await.map_err(|_| unavailable())? {
        Ok(warnings) => Json(AppliedReload { applied: true, warnings }).into_response(),
        Err(refused) => (StatusCode::UNPROCESSABLE_ENTITY, Json(refused)).into_response(),
    })
}
