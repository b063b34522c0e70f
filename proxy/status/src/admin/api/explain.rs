//! `GET /v1/explain`: a room's current or predicted placement, its participants, its owner and its history.

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use common::metrics::Label;
use proxy_api::rooms::{CandidateView, Explanation, MoveView, Owner};
use proxy_routing::{moves::Move, replicas::Member};
use router_core::{
    cluster::{ReplicaState, owner_of},
    placement::Candidate,
    preference::Preference,
    room::RoomKey,
    router::Router,
    shard::{ShardName, ShardState},
    shard_set::{Shard, ShardSet},
};
use serde::Deserialize;

use super::{
    ApiError,
    rooms::{Room, room_view},
};
use crate::admin::AdminState;

/// Maximum number of placement candidates in a response.
const MAX_CANDIDATES: usize = 10;
/// Maximum number of moves in a response.
const MAX_MOVES: usize = 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::admin) struct ExplainQuery {
    room: String,
}

fn candidate_view(candidate: &Candidate, shards: &ShardSet, router: &Router) -> Option<CandidateView> {
    let Candidate { shard, load, bound } = *candidate;
    let rooms = router.rooms_on(shard);
    Some(CandidateView {
        shard: shards.name(shard)?.to_string(),
        rooms,
        load: Some(load),
        bound,
        fits: candidate.fits(),
    })
}

fn move_view(Move { at, from, to, cause, .. }: &Move) -> MoveView {
    MoveView {
        at_ms: at.0,
        from: from.to_string(),
        to: to.to_string(),
        cause: cause.as_str().into(),
        why: cause.describe().into(),
    }
}

/// `GET /v1/explain?room=`: accepts a room path such as `tenant/room`, a full meeting URL, or a room key.
pub(in crate::admin) async fn explain(
    State(state): State<AdminState>,
    query: Result<Query<ExplainQuery>, QueryRejection>,
) -> Result<Json<Explanation<Preference>>, ApiError> {
    let Query(query) = query?;
    let room = Room::resolve(&state, query.room.trim())?.ok_or_else(|| {
        ApiError::new(StatusCode::BAD_REQUEST, "room must be a room name, such as tenant/room, or a room key")
    })?;

    let counts = state.routing.participants_by_replica(room.key).await;
    let moves = state.routing.moves.of(room.key);

    let shards = state.routing.router.shards();
    let now = state.routing.clock.now();
    let found = state.routing.router.lookup(room.key, now);
    let router = &state.routing.router;

    let prefers = room
        .name
        .as_ref()
        .and_then(|name| router.preference_for_room(room.key, name, &router.usual_releases(name), now));
    let candidates = router.candidates(room.key, prefers.as_ref());
    let pinned = found.as_ref().map(|view| &view.pin.shard);
    let preview = router.preview(room.key, now, || prefers.clone()).and_then(|id| shards.name(id)).cloned();
    let banned = state.front.get().zip(room.name.as_ref()).map(|(front, name)| front.is_banned(name));
    let (preview, why) = if banned == Some(true) {
        (None, "banned by rooms.banned or rooms.banned_file: its requests receive 403".into())
    } else {
        let why = why(pinned, preview.as_ref(), &candidates, &shards);
        (preview, why)
    };

    let members = state.routing.cluster.as_ref().map(|cluster| cluster.view().members.clone()).unwrap_or_default();
    Ok(Json(Explanation {
        key: room.key.to_string(),
        name: room.text,
        participants: Some(counts.iter().flatten().copied().map(u64::from).sum()),
        silent_replicas: Some(counts.iter().filter(|count| count.is_none()).count()),
        moves: Some(moves[moves.len().saturating_sub(MAX_MOVES)..].iter().map(move_view).collect()),
        banned,
        goes_to: preview.map(String::from),
        why,
        prefers,
        owner: owner(room.key, &members),
        candidates: candidates
            .iter()
            .take(MAX_CANDIDATES)
            .filter_map(|one| candidate_view(one, &shards, router))
            .collect(),
        pin: found.map(|view| room_view(room.key, &view, &state)),
    }))
}

fn owner(key: RoomKey, members: &[Member]) -> Option<Owner> {
    let ready = members.iter().filter(|member| member.state == ReplicaState::Ready);
    let id = owner_of(key, ready.map(|member| member.node.id))?;
    let member = members.iter().find(|member| member.node.id == id)?;
    Some(Owner { id: id.to_string(), address: member.node.address.to_string(), own: member.own })
}

/// Describes why the room stays on its shard, or how its next shard is chosen.
fn why(pinned: Option<&ShardName>, target: Option<&ShardName>, candidates: &[Candidate], shards: &ShardSet) -> String {
    let state = |name: &ShardName| shards.by_name(name.as_str());
    let placed = |to: &ShardName| {
        if state(to).is_some_and(Shard::is_last_resort) {
            return format!("{to} is drained, but is the last resort");
        }

        let fitting = candidates.iter().position(Candidate::fits);
        match fitting {
            Some(0) | None => format!("{to} comes first in this room's placement order"),
            Some(1) => {
                format!("{to} comes second in this room's placement order; the first shard is at its load bound")
            }
            Some(n) => {
                format!("{to} is the first shard in this room's placement order with capacity; {n} are at their bound")
            }
        }
    };

    match (pinned, target) {
        (None, None) => "not pinned, and no shard accepts new rooms".into(),
        (None, Some(to)) => format!("not pinned; {}", placed(to)),
        (Some(at), Some(to)) if at == to => match state(at).map(|shard| shard.state) {
            Some(ShardState::Draining) => format!("pinned to {at}, which is draining: it stays until it ends"),
            Some(ShardState::Down) => format!(
                "pinned to {at}, which is down: the room waits for it to return, or has a call that still works"
            ),
            _ => format!("pinned to {at}"),
        },
        (Some(at), to) => {
            let shard = state(at)
                .map_or_else(|| "is gone".into(), |shard| format!("is {} ({})", shard.state.as_str(), shard.why));
            let next = to.map_or_else(
                || "no other shard can accept it".into(),
                |to| format!("its next request moves it: {}", placed(to)),
            );
            format!("pinned to {at}, which {shard}; {next}")
        }
    }
}
