//! `/v1/rooms`: looks up, pins, moves and unpins rooms.

pub(in crate::admin) mod copied;
pub(in crate::admin) mod list;
mod resolve;

use axum::{
    Json,
    extract::{State, rejection::JsonRejection},
    http::{StatusCode, Uri},
};
use proxy_api::rooms::{DeleteResponse, PinOutcome, PutBody, PutResponse, RoomView};
use proxy_base::events::short_key;
use proxy_routing::moves::Cause;
use router_core::{
    cluster::ReplicaId,
    room::RoomKey,
    router::{PinEffect, PinView},
    shard::{ShardName, ShardState},
    shard_set::ShardSet,
};

pub(super) use self::resolve::Room;
use super::{ApiError, shards};
use crate::admin::AdminState;

pub(super) fn room_view(key: RoomKey, view: &PinView, state: &AdminState) -> RoomView {
    let now = state.routing.clock.now();
    let idle = now.since(view.pin.last_seen);
    let remaining = state.routing.router.limits().0.saturating_sub(idle);
    RoomView {
        key: key.to_string(),
        name: state.routing.tunnels.name_of(key),
        shard: view.pin.shard.to_string(),
        age_s: now.since(view.pin.created).as_secs(),
        idle_s: idle.as_secs(),
        expires_in_s: (view.tunnels == 0).then_some(remaining.as_secs()),
        tunnels: view.tunnels,
        epoch: view.pin.epoch,
        decider: ReplicaId(view.pin.decider.process().0).to_string(),
    }
}

/// `GET /v1/rooms/{room}`
pub(in crate::admin) async fn show(State(state): State<AdminState>, uri: Uri) -> Result<Json<RoomView>, ApiError> {
    let room = Room::from_uri(&state, &uri)?;
    let view = state.routing.router.lookup(room.key, state.routing.clock.now()).ok_or_else(|| room.not_pinned())?;
    Ok(Json(room_view(room.key, &view, &state)))
}

/// `PUT /v1/rooms/{room}`: pins the room to a shard, or moves it there.
pub(in crate::admin) async fn put(
    State(state): State<AdminState>,
    uri: Uri,
    body: Result<Json<PutBody>, JsonRejection>,
) -> Result<Json<PutResponse>, ApiError> {
    let Json(body) = body.map_err(|error| ApiError::invalid_body(&error, r#"{"shard": "name"}"#))?;
    let room = Room::from_uri(&state, &uri)?;
    let shards = state.routing.router.shards();
    let shard = shards::find_name(&shards, &body.shard, StatusCode::UNPROCESSABLE_ENTITY)?;

    let now = state.routing.clock.now();
    let before = state.routing.router.lookup(room.key, now);
    // A key comes from a list or an event, so the operator means a room that was in use.
    if before.is_none() && room.name.is_none() {
        return Err(room.not_pinned());
    }
    check_move(&shards, before.as_ref().map(|before| &before.pin.shard), &shard)
        .map_err(|why| ApiError::new(StatusCode::CONFLICT, why))?;

    let outcome = state.routing.pin(room.key, &shard).await?;
    let after = state.routing.router.shards();
    let to = after.by_name(shard.as_str()).ok_or_else(|| room.not_pinned())?.id;

    if outcome == PinEffect::Made {
        state.routing.metrics.pin_made(to);
    }
    let (tunnels_closing, from) = if let PinEffect::Moved { from } = outcome {
        (state.routing.moves.complete(room.key, from, to, Cause::Operator), after.name(from).map(ShardName::to_string))
    } else {
        let text = format!("an operator pinned room {} to {shard}", short_key(room.key));
        state.routing.events.room_changed(room.key, &shard, text);
        (state.routing.tunnels.close_room(room.key, Some(to)), None)
    };

    let outcome = match outcome {
        PinEffect::Found => PinOutcome::Unchanged,
        PinEffect::Made => PinOutcome::Made,
        PinEffect::Moved { .. } => PinOutcome::Moved,
    };
    tracing::info!(room = %room.key, %shard, outcome = outcome.as_str(), tunnels_closing, "an operator pinned a room");

    let view = state.routing.router.lookup(room.key, now).ok_or_else(|| room.not_pinned())?;
    Ok(Json(PutResponse { outcome, from, tunnels_closing, room: room_view(room.key, &view, &state) }))
}

/// Fails with the reason and the cure if a room on the shard `from` must not be pinned to the shard `to`.
pub(super) fn check_move(shards: &ShardSet, from: Option<&ShardName>, to: &ShardName) -> Result<(), String> {
    let Some(target) = shards.by_name(to.as_str()) else { return Ok(()) };

    // A draining shard gains no room if one of its own rooms is pinned to it again.
    if target.takes_rooms() || from == Some(to) {
        return Ok(());
    }

    // Clearing an override would not help a shard that fails, and would end its maintenance.
    let works = target.health != ShardState::Down && target.fitness.allows_meetings() && !target.is_lost();
    let cure = if works && target.operator.is_some() {
        format!("clear the override with 'ctl ready {to}'")
    } else if works && target.override_weight == Some(0) {
        format!("restore its weight with 'ctl weight {to} configured'")
    } else if works && target.slowness().is_some() && !target.is_withdrawn() {
        "wait until it is no longer slow".into()
    } else {
        "see what 'ctl status' advises".into()
    };
    Err(format!("shard {to} accepts no new rooms: {}; choose another shard, or {cure}", target.why))
}

/// `DELETE /v1/rooms/{room}`: deletes the pin. The next request places the room again.
pub(in crate::admin) async fn delete(
    State(state): State<AdminState>,
    uri: Uri,
) -> Result<Json<DeleteResponse>, ApiError> {
    let room = Room::from_uri(&state, &uri)?;
    let now = state.routing.clock.now();
    let before = state.routing.router.lookup(room.key, now).ok_or_else(|| room.not_pinned())?;

    if !state.routing.unpin(room.key).await? {
        return Err(room.not_pinned());
    }
    let tunnels_closing = state.routing.tunnels.close_room(room.key, None);

    tracing::info!(room = %room.key, shard = %before.pin.shard, tunnels_closing, "an operator unpinned a room");
    let text = format!("an operator unpinned room {} from {}", short_key(room.key), before.pin.shard);
    state.routing.events.room_changed(room.key, &before.pin.shard, text);

    Ok(Json(DeleteResponse { key: room.key.to_string(), shard: before.pin.shard.into(), tunnels_closing }))
}
