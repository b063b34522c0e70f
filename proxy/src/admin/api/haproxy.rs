//! `/v1/haproxy`: state of the peer sessions with a running HAProxy, and the obstacles to switching traffic.

use axum::{Json, extract::State, http::StatusCode};

use super::ApiError;
use crate::{
    admin::AdminState,
    findings::{Finding, Severity},
    haproxy::View,
    metrics::Success,
};

/// The kinds of finding that put rooms at risk during a switch, even if they are not critical.
const BLOCKING_KINDS: [&str; 4] = ["not_listed", "not_ready", "replicas_apart", "snapshot"];

/// `GET /v1/haproxy`
pub(in crate::admin) async fn show(State(state): State<AdminState>) -> Result<Json<View>, ApiError> {
    let missing = || {
        ApiError::new(StatusCode::NOT_FOUND, "HAProxy peering is disabled: the configuration has no haproxy section")
    };
    let mut view = View::clone(&state.routing.haproxy.get().ok_or_else(missing)?.view());

    let findings = state.monitor.lock().evaluate(&state).findings;
    let is_blocking = |it: &&Finding| it.severity == Severity::Critical || BLOCKING_KINDS.contains(&it.kind);
    view.obstacles.extend(findings.iter().filter(is_blocking).map(describe));
    view.obstacles.extend(restart_obstacle(&state).map(str::to_owned));

    Ok(Json(view))
}

fn describe(Finding { subjects, cause, cure, .. }: &Finding) -> String {
    let subject = if subjects.is_empty() { "This replica".into() } else { subjects.join(", ") };
    format!("{subject}: {cause}. {cure}")
}

/// Returns why the pins would not survive the restart that removes the `haproxy` section.
fn restart_obstacle(state: &AdminState) -> Option<&'static str> {
    let has_snapshot = state.overrides.is_some();
    if has_snapshot {
        let is_written = state.routing.metrics.snapshot.writes.get(Success::Ok).get() > 0;
        return (!is_written).then_some("No snapshot has been written yet, so a restart would move rooms.");
    }

    let cluster = state.routing.cluster.as_ref();
    let has_replica = cluster.is_some_and(|cluster| cluster.view().members.iter().any(|it| it.link.is_some()));
    (!has_replica).then_some("There is no snapshot, so a restart would move rooms. Set 'snapshot: on'.")
}
