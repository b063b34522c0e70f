//! `GET /v1/consequences`: previews the effect of an operator action and the number of participants it affects.
//!
//! The text is generated here so that the status page and the command line show the same description.

mod protection;
mod room;
mod shard;

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use proxy_api::consequences::Consequences;
use serde::Deserialize;

use super::{ApiError, rooms::Room, shards};
use crate::admin::AdminState;

/// An operator action that can be previewed.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Action {
    /// `POST /v1/shards/NAME/drain`
    Drain,
    /// `POST /v1/shards/NAME/down`
    Down,
    /// `POST /v1/shards/NAME/evacuate`
    Evacuate,
    /// `POST /v1/shards/NAME/ready`
    Ready,
    /// `PUT /v1/shards/NAME/weight`, or `DELETE /v1/shards/NAME/weight` if no weight is given
    Weight,
    /// `PUT /v1/rooms/ROOM`
    Move,
    /// `DELETE /v1/rooms/ROOM`
    Unpin,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::admin) struct ConsequencesQuery {
    order: Action,
    shard: Option<String>,
    room: Option<String>,
    weight: Option<String>,
}

fn refuse(preview: &mut Consequences, reason: String) {
    preview.text = format!("This will be refused, because {reason}.");
    preview.refusal = Some(reason);
}

fn refused(reason: String) -> Consequences {
    let mut preview = Consequences::default();
    refuse(&mut preview, reason);
    preview
}

/// `GET /v1/consequences?order=&shard=&room=`
pub(in crate::admin) async fn show(
    State(state): State<AdminState>,
    query: Result<Query<ConsequencesQuery>, QueryRejection>,
) -> Result<Json<Consequences>, ApiError> {
    let Query(ConsequencesQuery { order, shard, room, weight }) = query?;
    let set = state.routing.router.shards();
    let name = shard.map(|name| shards::find_name(&set, &name, StatusCode::NOT_FOUND)).transpose()?;
    let shard = name.and_then(|name| set.by_name(name.as_str()));
    let missing = |what: &str| ApiError::new(StatusCode::BAD_REQUEST, format!("this action requires {what}"));

    if !matches!(order, Action::Move | Action::Unpin) {
        let shard = shard.ok_or_else(|| missing("shard=NAME"))?;
        return Ok(Json(match weight.as_deref().map(shards::parse_weight).transpose() {
            Ok(weight) => shard::preview(&state, &set, shard, order, weight).await,
            Err(reason) => refused(reason),
        }));
    }

    let text = room.ok_or_else(|| missing("room=ROOM"))?;
    let room = Room::resolve(&state, &text)?.ok_or_else(|| missing("room=ROOM"))?;
    let view = state.routing.router.lookup(room.key, state.routing.clock.now());

    Ok(Json(if order == Action::Move {
        let to = shard.ok_or_else(|| missing("shard=NAME, the target shard"))?;
        if view.is_none() && room.name.is_none() {
            return Ok(Json(refused(room.absence())));
        }
        room::preview_move(&state, &set, &room, view.as_ref(), to).await
    } else {
        room::preview_unpin(&state, &set, &room, &view.ok_or_else(|| room.not_pinned())?).await
    }))
}

fn pluralize(n: usize, one: &str, many: &str) -> String {
    if n == 1 { format!("1 {one}") } else { format!("{n} {many}") }
}
