//! `/v1/relays`: the servers of `tls.turn` and `tls.passthrough`.

use axum::{Json, extract::State};
use proxy_api::media::RelayList;

use crate::admin::AdminState;

/// `GET /v1/relays`
pub(in crate::admin) async fn list(State(state): State<AdminState>) -> Json<RelayList> {
    Json(RelayList { relays: state.http_metrics.relays.statuses() })
}
