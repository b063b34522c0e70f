//! Endpoints for instance sidecars: `/sidecar/{poll,status,stats,shutdown}`.

use std::sync::Arc;

use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::post,
};
use serde_json::json;

use super::{
    auth::Caller,
    backend::{Backend, SCRIPT_FAILED, SidecarMessage, SidecarReply},
    body::Body,
    refusal::{Problem, Refusal},
    sidecar::report::{Details, StatsReport},
    wire::Command,
};
use crate::metrics::SidecarOutcome;

type Api = State<Arc<dyn Backend>>;

pub(super) fn router() -> Router<Arc<dyn Backend>> {
    Router::new()
        .route("/sidecar/poll", post(poll))
        .route("/sidecar/status", post(status))
        .route("/sidecar/stats", post(stats))
        .route("/sidecar/shutdown", post(shutdown))
}

async fn poll(State(backend): Api, caller: Caller, body: Body) -> Result<Json<Command>, Refusal> {
    let message = Details::of(&body.0).map(SidecarMessage::Poll);
    Ok(Json(deliver(&*backend, "poll", message, &caller).await?.command))
}

/// Handles `POST /sidecar/status`: stores the report and returns the instance's pending commands. The commands are
/// returned even if the report cannot be stored.
async fn status(State(backend): Api, caller: Caller, body: Body) -> Result<Json<Command>, Refusal> {
    let message = StatsReport::of(&body.0).map(Box::new).map(SidecarMessage::Report);
    Ok(Json(deliver(&*backend, "status", message, &caller).await?.command))
}

async fn stats(State(backend): Api, caller: Caller, body: Body) -> Result<Response, Refusal> {
    let message = StatsReport::of(&body.0).map(Box::new).map(SidecarMessage::Report);
    Ok(saved(&deliver(&*backend, "stats", message, &caller).await?))
}

async fn shutdown(State(backend): Api, caller: Caller, body: Body) -> Result<Response, Refusal> {
    let message = Details::of(&body.0).map(SidecarMessage::Shutdown);
    Ok(saved(&deliver(&*backend, "shutdown", message, &caller).await?))
}

/// Passes a message to the backend and records the outcome.
async fn deliver(
    backend: &dyn Backend,
    route: &str,
    message: Result<SidecarMessage, Problem>,
    caller: &Caller,
) -> Result<SidecarReply, Refusal> {
    backend.in_sync()?;
    let message = message.map_err(Refusal::invalid)?;

    let metrics = backend.metrics();
    let reply = backend
        .sidecar(&message, caller)
        .await
        .inspect_err(|_| metrics.count_sidecar_request(route, SidecarOutcome::Refused))?;
    metrics.count_sidecar_request(route, reply.outcome);

    if let SidecarMessage::Report(report) = &message
        && reply.reconfigured
    {
        metrics.reconfigured(!report.reconfigure_failed());
        if report.reconfigure_failed() {
            tracing::warn!(
                instance = report.details.instance_id,
                reason = SCRIPT_FAILED,
                "cannot reconfigure an instance"
            );
        }
    }

    Ok(reply)
}

fn saved(reply: &SidecarReply) -> Response {
    match reply.outcome {
        SidecarOutcome::Failed => (StatusCode::INTERNAL_SERVER_ERROR, Json(json!({"save": "ERROR"}))).into_response(),
        _ => Json(json!({"save": "OK"})).into_response(),
    }
}
