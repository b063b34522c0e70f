//! `GET /v1/events`: recent events, oldest first.

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
};
use proxy_api::events::EventList;
use serde::Deserialize;

use super::ApiError;
use crate::admin::AdminState;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::admin) struct EventsQuery {
    #[serde(default)]
    after: u64,
}

/// `GET /v1/events?after=ID`: lists the retained events with an ID greater than `ID`.
pub(in crate::admin) async fn list(
    State(state): State<AdminState>,
    query: Result<Query<EventsQuery>, QueryRejection>,
) -> Result<Json<EventList>, ApiError> {
    let Query(query) = query?;
    Ok(Json(EventList { events: state.routing.events.after(query.after) }))
}
