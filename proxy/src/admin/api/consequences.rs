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
    shard_set::{Fitness, Shard, ShardSet},
};
use serde::{Deserialize, Serialize};

use self::protection::describe_move;
use super::{
    ApiError,
    rooms::{Room, check_move},
    shards,
};
use crate::admin::{AdminState, evacuation};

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
    /// The reason why the action would be refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    refusal: Option<String>,
    /// Human-readable description of the effect.
    text: String,
}

impl Consequences {
    fn refuse(&mut self, reason: String) {
        self.text = format!("This will be refused, because {reason}.");
        self.refusal = Some(reason);
    }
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

            let effect = describe_move(&state, None, &name, None);
            let moves_rooms = matches!(order, Action::Down | Action::Evacuate) && rooms > 0;
            let keeps_protection = moves_rooms.then_some(effect.keeps_protection);

            let text = match order {
                Action::Weight => describe_weight_change(shard, weight),
                Action::Ready => describe_return(shard),
                _ => describe_withdrawal(order, shard, (rooms, participants), &set, &effect.text),
            };
            let mut preview = Consequences { rooms, people: participants, keeps_protection, refusal: None, text };

            if order == Action::Evacuate
                && let Err(reason) = evacuation::check_destination(&state.routing, &name)
            {
                preview.refuse(reason.into());
            }
            Ok(Json(preview))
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
            let text = describe_room_change(at, to.as_ref(), participants, &effect, &state);
            let mut preview = Consequences { rooms: 1, people: participants, keeps_protection, refusal: None, text };

            if let Some(to) = &to
                && let Err(reason) = check_move(&set, at, to)
            {
                preview.refuse(reason);
            }
            Ok(Json(preview))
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

/// Describes `drain`, `evacuate` or `down`.
fn describe_withdrawal(
    action: Action,
    shard: &Shard,
    (rooms, people): (u32, usize),
    set: &ShardSet,
    effect: &str,
) -> String {
    let name = &shard.name;
    let rooms_move = pluralize(rooms as usize, "room moves", "rooms move");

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
        Action::Evacuate => {
            let tunnels = pluralize(people, "tunnel", "tunnels");
            text.push(format!("{name} gets no new rooms, and {rooms_move} off it gradually, with {tunnels}. {effect}"));
        }
        _ => {
            text.push(format!("{name} serves no more requests."));
            match people {
                0 => text.push(format!("{rooms_move} off this shard on the next request.")),
                _ => text.push(format!(
                    "{} closed within 3 seconds; {rooms_move} off this shard. {effect}",
                    pluralize(people, "tunnel is", "tunnels are")
                )),
            }
        }
    }

    if set.destinations(Some(shard.id)).next().is_none() {
        // A shard that drains only because this one is in a better condition takes its place.
        let is_fallback = |other: &Shard| other.state == ShardState::Draining && !other.is_withdrawn();
        text.push(if set.iter().any(|other| other.id != shard.id && is_fallback(other)) {
            "Each shard that stays in service is slow or has another problem, so new conferences may fail.".into()
        } else {
            "No other shard accepts new rooms: until one does, new conferences are refused.".into()
        });
    }
    text.join(" ")
}

/// Describes `ready`.
fn describe_return(shard: &Shard) -> String {
    let name = &shard.name;
    let Some(state) = shard.operator else {
        return format!("{name} has no override to clear; nothing changes.");
    };

    let is_down_by_agent = shard.agent.as_ref().is_some_and(|agent| agent.down.is_some());
    let obstacles = [
        (shard.health == ShardState::Down, "its health checks are failing"),
        (shard.discovery == ShardState::Down, "discovery reports it as down"),
        (shard.discovery == ShardState::Draining, "discovery reports it as draining"),
        (shard.weight == 0, "its weight is 0"),
        (is_down_by_agent || shard.is_withdrawn_by_agent(), "its agent has taken it out of service"),
    ];

    let result = if let Some((_, why)) = obstacles.iter().find(|(applies, _)| *applies) {
        format!("It still accepts no new rooms: {why}.")
    } else if shard.slowness().is_some() {
        "New rooms prefer other shards as long as it is slow.".into()
    } else if shard.fitness != Fitness::Fit {
        "New rooms avoid it until it passes the meeting check.".into()
    } else {
        "It accepts new rooms again; no conference is moved.".into()
    };
    format!("The override for {name} ({}) is cleared. {result}", state.as_str())
}

fn describe_room_change(
    at: Option<&ShardName>,
    to: Option<&ShardName>,
    people: usize,
    effect: &str,
    state: &AdminState,
) -> String {
    let participants_text = match (people, state.routing.cluster.is_some()) {
        (0, false) => "It has no open WebSocket now.".into(),
        (_, false) => {
            let tunnels = pluralize(people, "tunnel is", "tunnels are");
            format!("{tunnels} closed. {effect}")
        }
        (_, true) => format!("Its participants are disconnected, on all replicas. {effect}"),
    };

    match (at, to) {
        (Some(at), Some(to)) if at == to => format!("The room is on {to} already; nothing changes."),
        (Some(at), Some(to)) => format!("The room moves from {at} to {to}. {participants_text}"),
        (None, Some(to)) => format!("No meeting is known in this room, so none moves. The room is pinned to {to}."),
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
