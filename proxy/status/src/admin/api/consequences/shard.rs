//! Previews of overriding a shard's state or weight.

use router_core::{
    shard::ShardState,
    shard_set::{Fitness, Shard, ShardSet},
};

use super::{Action, Consequences, pluralize, protection::describe_move, refuse};
use crate::admin::{
    AdminState,
    api::shards::{check_evacuation, participants_on, successors},
    evacuation::runs_elsewhere,
};

pub(super) async fn preview(
    state: &AdminState,
    set: &ShardSet,
    shard: &Shard,
    action: Action,
    weight: Option<u16>,
) -> Consequences {
    let rooms = state.routing.router.rooms_on(shard.id);
    let people = participants_on(state, shard);
    let mut successors = successors(set, shard);
    let warning = warning_about(&successors);
    if action == Action::Down && !successors.iter().any(|other| other.fitness.allows_meetings()) {
        successors.extend(set.iter().filter(|other| other.id != shard.id && other.is_last_resort()));
    }

    let is_being_evacuated = state.evacuations.is_running(&shard.name) || runs_elsewhere(&state.routing, shard);

    let mut text = vec![match action {
        Action::Drain | Action::Evacuate if is_being_evacuated => {
            format!(
                "{0} is already being evacuated. Whether or not you confirm, its rooms keep moving until you run \
                 'ctl ready {0}'.",
                shard.name
            )
        }
        Action::Weight => describe_weight_change(shard, weight),
        Action::Ready => describe_return(shard),
        Action::Down => describe_down(shard, rooms as usize, people, !successors.is_empty()),
        _ => describe_drain(shard, rooms as usize, people, action),
    }];

    if action == Action::Evacuate && runs_elsewhere(&state.routing, shard) {
        text.push("Another replica moves them, and the rates of the replicas add up.".into());
    }

    let mut effect = Consequences::default();
    if matches!(action, Action::Down | Action::Evacuate) && rooms > 0 && !successors.is_empty() {
        effect = describe_move(state, None, &shard.name, &successors).await;
        text.push(effect.text);
    }

    let stays_in_service = action == Action::Ready || action == Action::Weight && weight != Some(0);
    if !stays_in_service {
        text.extend(warning.map(String::from));
    }

    let mut preview = Consequences { rooms, people, text: text.join(" "), ..effect };
    if action == Action::Evacuate
        && let Err(reason) = check_evacuation(state, set, shard)
    {
        refuse(&mut preview, reason);
    }
    preview
}

fn warning_about(successors: &[&Shard]) -> Option<&'static str> {
    if successors.is_empty() {
        return Some("No other shard accepts new rooms: until one does, new conferences are refused.");
    }
    if successors.iter().any(|shard| shard.can_start_meetings() && shard.slowness().is_none()) {
        return None;
    }
    if successors.iter().all(|shard| shard.stricter.is_some()) {
        return Some("Each shard that stays in service has a more open login, which new conferences then get.");
    }
    Some("Each shard that stays in service is slow or has another problem, so new conferences may fail.")
}

fn describe_weight_change(shard: &Shard, weight: Option<u16>) -> String {
    let name = &shard.name;
    let current = f64::from(shard.weight) / 100.0;
    match weight {
        Some(0) => format!("{name} gets no new rooms, as if it were draining. No conference is moved."),
        Some(weight) => format!("The weight of {name} changes from {current} to {weight}. No conference is moved."),
        None if shard.override_weight.is_none() => format!("{name} has weight {current} and no weight override."),
        None => format!("The weight of {name} changes from {current} to its configured value. No conference is moved."),
    }
}

/// Describes `drain` or `evacuate`.
fn describe_drain(shard: &Shard, rooms: usize, people: usize, action: Action) -> String {
    let name = &shard.name;
    if rooms == 0 && people == 0 {
        return format!("{name} gets no new rooms. It is empty now.");
    }

    let participants = pluralize(people, "participant", "participants");
    if action == Action::Evacuate {
        let rooms_move = pluralize(rooms, "room moves", "rooms move");
        return format!(
            "{name} gets no new rooms, and {rooms_move} off it gradually, with {participants}. A room without a \
             meeting is only unpinned."
        );
    }

    let stay = if rooms == 1 { "stays there until it ends" } else { "stay there until they end" };
    format!("{name} gets no new rooms. {} with {participants} {stay}.", pluralize(rooms, "room", "rooms"))
}

fn describe_down(shard: &Shard, rooms: usize, people: usize, has_successor: bool) -> String {
    let rooms_move = pluralize(rooms, "room moves", "rooms move");
    let people_are = pluralize(people, "participant is", "participants are");

    let result = if rooms == 0 && people == 0 {
        "It is empty now.".into()
    } else if !has_successor {
        format!("{people_are} disconnected within 3 seconds. Its meetings end, because they have nowhere to move.")
    } else if people == 0 {
        format!("{rooms_move} off this shard on the next request.")
    } else {
        format!("{people_are} disconnected within 3 seconds; {rooms_move} off this shard.")
    };
    format!("{} serves no more requests. {result}", shard.name)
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
        (shard.stricter.is_some(), "its login is too open"),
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
