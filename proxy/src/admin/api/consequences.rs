//! `GET /v1/consequences`: previews the effect of an operator action and the number of participants it affects.
//!
//! The text is generated here so that the status page and the command line show the same description.

mod protection;

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use router_core::{
    shard::{ShardName, ShardState},
    shard_set::{Shard, ShardSet},
};
use serde::{Deserialize, Serialize};

use self::protection::describe_move;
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
    weight: Option<u16>,
}

/// The predicted effect of an operator action.
#[derive(Serialize)]
pub(in crate::admin) struct Consequences {
    /// Number of affected rooms.
    rooms: u32,
    /// Number of affected participants, measured as open tunnels. An action on a shard counts the tunnels of all
    /// replicas, and an action on a room counts only those of this replica.
    people: usize,
    /// Whether the rooms that move keep their password, lobby, moderation and roles. It is absent if none would move.
    #[serde(skip_serializing_if = "Option::is_none")]
    keeps_protection: Option<bool>,
    /// Human-readable description of the effect.
    text: String,
}

/// `GET /v1/consequences?order=&shard=&room=`
pub(in crate::admin) async fn show(
    State(state): State<AdminState>,
    query: Result<Query<ConsequencesQuery>, QueryRejection>,
) -> Result<Json<Consequences>, ApiError> {
    let Query(ConsequencesQuery { order, shard, room, weight }) = query?;
    let set = state.routing.router.shards();
    let shard = shard.map(|name| shards::find_name(&set, &name, StatusCode::NOT_FOUND)).transpose()?;
    let missing = |what: &str| ApiError::new(StatusCode::BAD_REQUEST, format!("this action requires {what}"));

    match order {
        Action::Drain | Action::Down | Action::Evacuate | Action::Ready | Action::Weight => {
            let name = shard.ok_or_else(|| missing("shard=NAME"))?;
            let shard = set.by_name(name.as_str()).ok_or_else(|| missing("shard=NAME"))?;
            let rooms = state.routing.router.rooms_on(shard.id);
            let participants = shards::participants_on(&state, shard);
            let others = set.destinations(Some(shard.id)).count();

            let effect = describe_move(&state, None, &name, None);
            let moves_rooms = matches!(order, Action::Down | Action::Evacuate) && rooms > 0;
            let keeps_protection = moves_rooms.then_some(effect.keeps_protection);

            let text = match order {
                Action::Weight => describe_weight_change(shard, weight),
                _ => describe_shard_override(order, shard, (rooms, participants), others, &effect.text),
            };
            Ok(Json(Consequences { rooms, people: participants, keeps_protection, text }))
        }
        Action::Move | Action::Unpin => {
            let text = room.ok_or_else(|| missing("room=ROOM"))?;
            let room = Room::resolve(&state, &text)?.ok_or_else(|| missing("room=ROOM"))?;
            let to = if order == Action::Move { shard } else { None };
            if order == Action::Move && to.is_none() {
                return Err(missing("shard=NAME, the target shard"));
            }

            let view = state.routing.router.lookup(room.key, state.routing.clock.now());
            if view.is_none() && to.is_none() {
                return Err(room.not_pinned());
            }

            let tunnels = view.as_ref().map_or(0, |view| view.tunnels);
            let participants = usize::try_from(tunnels).unwrap_or(usize::MAX);
            let at = view.as_ref().map(|view| &view.pin.shard);

            let from = if at == to.as_ref() { None } else { at };
            let effect = from.map(|from| describe_move(&state, Some(room.key), from, to.as_ref()));
            let keeps_protection = effect.as_ref().map(|effect| effect.keeps_protection);

            let effect = effect.map(|effect| effect.text).unwrap_or_default();
            let text = describe_room_change(at, to.as_ref(), participants, &effect, &state, &set);
            Ok(Json(Consequences { rooms: 1, people: participants, keeps_protection, text }))
        }
    }
}

fn describe_weight_change(shard: &Shard, weight: Option<u16>) -> String {
    let name = &shard.name;
    let current = f64::from(shard.weight) / 100.0;
    match weight {
        Some(0) => format!("{name} gets no new rooms, as if it were draining. No conference is moved."),
        Some(weight) => format!("The weight of {name} changes from {current} to {weight}. No conference is moved."),
        None if shard.ordered_weight.is_none() => format!("{name} has weight {current} and no weight override."),
        None => format!("The weight of {name} changes from {current} to its configured value. No conference is moved."),
    }
}

fn describe_shard_override(
    action: Action,
    shard: &Shard,
    (rooms, people): (u32, usize),
    others: usize,
    effect: &str,
) -> String {
    let name = &shard.name;
    let rooms_move = pluralize(rooms as usize, "room moves", "rooms move");
    let no_shard_left = "No other shard accepts new rooms: until one does, new conferences are refused.";

    let mut text = Vec::new();
    match action {
        Action::Drain if rooms == 0 && people == 0 => {
            text.push(format!("{name} gets no new rooms. It is empty now."));
        }
        Action::Drain => {
            text.push(format!("{name} gets no new rooms."));
            let rooms_text = pluralize(rooms as usize, "room", "rooms");
            let tunnels = pluralize(people, "tunnel", "tunnels");
            let stay = if rooms == 1 { "stays there until it ends" } else { "stay there until they end" };
            text.push(format!("{rooms_text} with {tunnels} {stay}."));
        }
        Action::Evacuate if others == 0 => return "This will be refused: no other shard accepts new rooms.".into(),
        Action::Evacuate => {
            let tunnels = pluralize(people, "tunnel", "tunnels");
            text.push(format!("{name} gets no new rooms, and {rooms_move} off it gradually, with {tunnels}. {effect}"));
        }
        Action::Down => {
            text.push(format!("{name} serves no more requests."));
            match people {
                0 => text.push(format!("{rooms_move} off this shard on the next request.")),
                _ => text.push(format!(
                    "{} closed within 3 seconds; {rooms_move} off this shard. {effect}",
                    pluralize(people, "tunnel is", "tunnels are")
                )),
            }
        }
        _ => {
            match shard.operator {
                Some(state) => text.push(format!("The override for {name} ({}) is cleared.", state.as_str())),
                None => text.push(format!("{name} has no override to clear; nothing changes.")),
            }

            let blocker = match (shard.health, shard.discovery) {
                (ShardState::Down, _) => Some("its health checks are failing"),
                (_, ShardState::Down) => Some("discovery reports it as down"),
                (_, ShardState::Draining) => Some("discovery reports it as draining"),
                _ => None,
            };
            match blocker {
                Some(why) => text.push(format!("It still accepts no new rooms: {why}.")),
                None if shard.operator.is_some() => {
                    text.push("It accepts new rooms again; no conference is moved.".into());
                }
                None => {}
            }
        }
    }

    if action != Action::Ready && others == 0 {
        text.push(no_shard_left.into());
    }
    text.join(" ")
}

fn describe_room_change(
    at: Option<&ShardName>,
    to: Option<&ShardName>,
    people: usize,
    effect: &str,
    state: &AdminState,
    set: &ShardSet,
) -> String {
    let participants_text = match (people, state.routing.cluster.is_some()) {
        (0, false) => "It has no open WebSocket now.".into(),
        (_, false) => {
            let tunnels = pluralize(people, "tunnel is", "tunnels are");
            format!("{tunnels} closed. {effect}")
        }
        (_, true) => format!("Its participants are disconnected, on all replicas. {effect}"),
    };

    let target = to.and_then(|to| set.by_name(to.as_str()));
    match (at, to) {
        (Some(at), Some(to)) if at == to => format!("The room is on {to} already; nothing changes."),
        (_, Some(to)) if target.is_some_and(|target| !target.takes_rooms()) => {
            format!("This will be refused: {to} accepts no new rooms ({}).", target.map_or("", |target| &target.why))
        }
        (Some(at), Some(to)) => format!("The room moves from {at} to {to}. {participants_text}"),
        (None, Some(to)) => format!("The room is pinned to {to} before anyone has joined."),
        (at, None) => format!(
            "The room's pin to {} is deleted, and its next request places it again, possibly on the same shard. \
             {participants_text}",
            at.map_or("its shard", ShardName::as_str)
        ),
    }
}

fn pluralize(n: usize, one: &str, many: &str) -> String {
    if n == 1 { format!("1 {one}") } else { format!("{n} {many}") }
}
