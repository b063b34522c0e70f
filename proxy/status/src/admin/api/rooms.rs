//! `/v1/rooms`: looks up, pins, moves and unpins rooms.

mod copied;
pub(in crate::admin) mod list;

use std::str::FromStr;

use axum::{
    Json,
    extract::{State, rejection::JsonRejection},
    http::{StatusCode, Uri},
};
use proxy_api::rooms::{DeleteResponse, PinOutcome, PutBody, PutResponse, RoomView};
use proxy_base::events::{Category, Severity};
use proxy_routing::moves::Cause;
use router_core::{
    cluster::ReplicaId,
    room::{MAX_RAW_NAME, RoomKey, RoomName},
    router::{Decision, PinEffect, PinView},
    shard::{ShardName, ShardState},
    shard_set::ShardSet,
};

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
    check_move(&shards, before.as_ref().map(|before| &before.pin.shard), &shard)
        .map_err(|why| ApiError::new(StatusCode::CONFLICT, why))?;

    let outcome = state.routing.pin(room.key, &shard).await?;
    let after = state.routing.router.shards();
    let to = after.by_name(shard.as_str()).ok_or_else(|| room.not_pinned())?.id;

    let (tunnels_closing, from) = match outcome {
        PinEffect::Moved { from } => (
            state.routing.moves.record(Some(room.key), from, to, Cause::Operator),
            after.name(from).map(ShardName::to_string),
        ),
        PinEffect::Found | PinEffect::Made => {
            state.routing.metrics.decided(Decision { shard: to, outcome });
            (state.routing.tunnels.close_room(room.key, Some(to)), None)
        }
    };
    let outcome = match outcome {
        PinEffect::Found => PinOutcome::Unchanged,
        PinEffect::Made => PinOutcome::Made,
        PinEffect::Moved { .. } => PinOutcome::Moved,
    };

    tracing::info!(room = %room.key, %shard, outcome = outcome.as_str(), tunnels_closing, "an operator pinned a room");
    let action = match &from {
        Some(from) => format!("moved room {} from {from} to {shard}", short_key(room.key)),
        None => format!("pinned room {} to {shard}", short_key(room.key)),
    };
    state.routing.events.record(Category::Order, Severity::Info, Some(&shard), format!("an operator {action}"));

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
    state.routing.events.record(Category::Order, Severity::Info, Some(&before.pin.shard), text);

    Ok(Json(DeleteResponse { key: room.key.to_string(), shard: before.pin.shard.into(), tunnels_closing }))
}

/// Returns a prefix of the key that is long enough to distinguish rooms and to search for one.
fn short_key(key: RoomKey) -> String {
    let mut text = key.to_string();
    text.truncate(8);
    text
}

/// A room identified by a request path or query parameter.
pub(super) struct Room {
    pub(super) key: RoomKey,
    /// The normalised room name, or the key if the name is unknown.
    pub(super) text: String,
    /// The room name, or `None` if only the key is known.
    pub(super) name: Option<RoomName>,
}

impl Room {
    /// Parses the room from `/v1/rooms/room`, `/v1/rooms/tenant/room`, or a path with a key of 32 hexadecimal digits.
    fn from_uri(state: &AdminState, uri: &Uri) -> Result<Self, ApiError> {
        // Use the raw path: in `a%2Fb` the slash is part of the room name, while in `a/b` it separates tenant and room.
        let text = uri.path().strip_prefix("/v1/rooms/").unwrap_or_default();
        Self::resolve(state, text)?
            .ok_or_else(|| ApiError::new(StatusCode::BAD_REQUEST, "the room name is missing at the end of the path"))
    }

    /// Resolves a room path or key. Returns `None` if the name is empty after normalisation.
    ///
    /// Some applications use MD5 sums as room names, so text that looks like a key is treated as one only if a pin with
    /// that key exists.
    pub(super) fn resolve(state: &AdminState, text: &str) -> Result<Option<Self>, ApiError> {
        if text.len() > 2 * MAX_RAW_NAME {
            return Err(ApiError::new(
                StatusCode::URI_TOO_LONG,
                format!("a room name must not exceed {MAX_RAW_NAME} bytes"),
            ));
        }

        let pinned_key = RoomKey::from_str(text)
            .ok()
            .filter(|&key| state.routing.router.lookup(key, state.routing.clock.now()).is_some());
        if let Some(key) = pinned_key {
            return Ok(Some(Self { key, text: text.into(), name: None }));
        }

        let name = Self::name_in(state, text);
        if name.room().is_empty() {
            return Ok(None);
        }

        let key = state.routing.likeliest_key(&name);
        let is_pinned = state.routing.router.lookup(key, state.routing.clock.now()).is_some();
        match Self::with_short_key(state, text)[..] {
            [key] if !is_pinned => Ok(Some(Self { key, text: key.to_string(), name: None })),
            [_, _, ..] if !is_pinned => {
                Err(ApiError::new(StatusCode::CONFLICT, format!("several keys start with {text}; use the whole key")))
            }
            _ => Ok(Some(Self { key, text: name.to_string(), name: Some(name) })),
        }
    }

    /// Takes `text` literally if such a room is pinned, and otherwise also accepts a link or a JID.
    fn name_in(state: &AdminState, text: &str) -> RoomName {
        let parse = |path: &str| {
            let (tenant, room) = path.rsplit_once('/').unwrap_or(("", path));
            RoomName::new(tenant, room)
        };

        let (routing, literal) = (&state.routing, parse(text));
        if routing.router.lookup(routing.likeliest_key(&literal), routing.clock.now()).is_some() {
            return literal;
        }

        let settings = state.settings.load();
        let domain = settings.jitsi.as_ref().map(|jitsi| jitsi.domain.as_str());
        copied::room_path(text, domain).as_deref().map_or(literal, parse)
    }

    /// Returns the keys of the pinned rooms that start with `text`, the 8-digit short key that the status page and the
    /// events show.
    fn with_short_key(state: &AdminState, text: &str) -> Vec<RoomKey> {
        let mut keys = Vec::new();
        let Ok(lowest) = RoomKey::from_str(&format!("{text}{:024}", 0)) else { return keys };

        state.routing.router.for_each_pin_of(lowest.group(), state.routing.clock.now(), |key, _| {
            keys.extend((key.0 >> 96 == lowest.0 >> 96).then_some(key));
        });
        keys
    }

    pub(super) fn not_pinned(&self) -> ApiError {
        let message =
            format!("room {:?} (key {}) is not pinned here; it has had no recent requests", self.text, self.key);
        ApiError::new(StatusCode::NOT_FOUND, message)
    }
}
