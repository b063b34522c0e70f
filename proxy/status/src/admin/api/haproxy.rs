//! `/v1/haproxy`: state of the peer sessions with a running HAProxy, and the obstacles to switching traffic.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use proxy_api::{
    haproxy::PeeringView,
    status::{FindingView, Severity},
};
use proxy_routing::snapshot::SnapshotWriter;

use super::ApiError;
use crate::{
    admin::{AdminState, SAVE_TIMEOUT},
    findings::Finding,
};

/// The kinds of finding that put rooms at risk when traffic switches from HAProxy to Roompin, even if the finding is
/// not critical.
const BLOCKING_KINDS: [&str; 4] = ["closed", "not_listed", "not_ready", "replicas_apart"];

/// `GET /v1/haproxy`
pub(in crate::admin) async fn show(State(state): State<AdminState>) -> Result<Json<PeeringView>, ApiError> {
    let missing = || {
        ApiError::new(StatusCode::NOT_FOUND, "HAProxy peering is disabled: the configuration has no haproxy section")
    };
    let mut view = PeeringView::clone(&state.haproxy.get().ok_or_else(missing)?.view());

    let findings = state.monitor.lock().evaluate(&state).findings;
    let is_blocking = |it: &&Finding| {
        let is_fault = it.is_shard_fault && it.view.severity != Severity::Info;
        it.view.severity == Severity::Critical || is_fault || BLOCKING_KINDS.contains(&it.view.kind.as_str())
    };
    let obstacles = view.obstacles.get_or_insert_default();
    obstacles.extend(findings.iter().filter(is_blocking).map(|it| describe(&it.view)));
    obstacles.extend(restart_obstacle(&state).await);

    Ok(Json(view))
}

fn describe(FindingView { subjects, cause, cure, .. }: &FindingView) -> String {
    let subject = if subjects.is_empty() { "This replica".into() } else { subjects.join(", ") };
    format!("{subject}: {cause}. {cure}")
}

/// Returns why the pins would not survive a restart, if they would not. When Roompin runs on HAProxy's machine,
/// switching the traffic requires a restart.
async fn restart_obstacle(state: &AdminState) -> Option<String> {
    if let Some(writer) = &state.snapshots {
        let cause = write_snapshot(state, writer).await.err()?;
        return Some(format!("The pins cannot be saved, so a restart would move rooms: {cause}."));
    }

    let cluster = state.routing.cluster.as_ref();
    let has_replica = cluster.is_some_and(|cluster| cluster.view().members.iter().any(|it| it.link.is_some()));
    (!has_replica).then(|| "There is no snapshot, so a restart would move rooms. Set snapshot.path.".to_owned())
}

/// Writes a snapshot now. An existing snapshot is not enough: it lacks the newest rooms, and does not prove that the
/// disk is still writable.
async fn write_snapshot(state: &AdminState, writer: &Arc<SnapshotWriter>) -> Result<(), String> {
    // During a hand-over, the files belong to the new process.
    let may_write = state.overrides.as_ref().is_some_and(|overrides| overrides.is_enabled());
    if !may_write {
        return Err("this process is being replaced or stopped".to_owned());
    }

    match tokio::time::timeout(SAVE_TIMEOUT, writer.write_now()).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(format!("{error}. Check the permissions and the free space of snapshot.path")),
        Err(_) => Err(format!("the write did not finish within {SAVE_TIMEOUT:?}")),
    }
}
