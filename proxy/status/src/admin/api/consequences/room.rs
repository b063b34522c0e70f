//! Previews of moving and unpinning a room.

use router_core::{
    router::PinView,
    shard_set::{Shard, ShardSet},
};

use super::{Consequences, pluralize, protection::describe_move, refuse};
use crate::admin::{
    AdminState,
    api::rooms::{Room, check_move},
};

pub(super) async fn preview_move(
    state: &AdminState,
    set: &ShardSet,
    room: &Room,
    view: Option<&PinView>,
    to: &Shard,
) -> Consequences {
    let name = &to.name;
    let mut preview = match view {
        None => {
            let text = format!("The room {:?} is not in use, so no meeting moves. It is pinned to {name}.", room.text);
            Consequences { rooms: 1, text, ..Consequences::default() }
        }
        Some(view) if view.pin.shard == *name => {
            without_move(state, room, format!("The room is on {name} already; nothing changes.")).await
        }
        Some(view) => {
            with_move(state, room, view, &[to], &format!("The room moves from {} to {name}.", view.pin.shard)).await
        }
    };

    if let Err(reason) = check_move(set, view.map(|view| &view.pin.shard), name) {
        refuse(&mut preview, reason);
    }
    preview
}

pub(super) async fn preview_unpin(state: &AdminState, set: &ShardSet, room: &Room, view: &PinView) -> Consequences {
    let from = &view.pin.shard;
    let deletion = format!("The room's pin to {from} is deleted");
    let (own, others): (Vec<_>, Vec<_>) = set.destinations(None).partition(|shard| shard.name == *from);

    if others.is_empty() {
        let result = if own.is_empty() {
            "No shard accepts new rooms, so its meeting ends, and nobody can join until one does."
        } else {
            "No other shard accepts new rooms, so its participants reconnect to the same shard."
        };
        return without_move(state, room, format!("{deletion}. {result}")).await;
    }

    let place = if own.is_empty() { "on another shard" } else { "again, possibly on the same shard" };
    with_move(state, room, view, &others, &format!("{deletion}, and its next request places it {place}.")).await
}

/// Returns the room's participants on all replicas, and whether every replica has responded.
async fn count_participants(state: &AdminState, room: &Room) -> (usize, bool) {
    let counts = state.routing.participants_by_replica(room.key).await;
    (counts.iter().flatten().sum::<u32>() as usize, counts.iter().all(Option::is_some))
}

async fn without_move(state: &AdminState, room: &Room, text: String) -> Consequences {
    Consequences { rooms: 1, people: count_participants(state, room).await.0, text, ..Consequences::default() }
}

async fn with_move(state: &AdminState, room: &Room, view: &PinView, to: &[&Shard], summary: &str) -> Consequences {
    let (effect, (people, is_complete)) =
        tokio::join!(describe_move(state, Some(room.key), &view.pin.shard, to), count_participants(state, room));

    let text = if !is_complete {
        format!("{summary} Its participants are disconnected on all replicas. {}", effect.text)
    } else if people == 0 && effect.prediction.as_ref().is_none_or(|it| it.participants == 0) {
        format!("{summary} It has no participants now.")
    } else {
        format!("{summary} {} disconnected. {}", pluralize(people, "participant is", "participants are"), effect.text)
    };
    Consequences { rooms: 1, people, text, ..effect }
}
