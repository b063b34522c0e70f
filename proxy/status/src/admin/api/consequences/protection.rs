//! Describes the effect of moving meetings to another shard: whether they keep their protection (password, lobby,
//! moderation and roles), and how their participants rejoin.

use proxy_meetings::shard_module::{Loss, Status};
use proxy_routing::prediction::Scenario;
use router_core::{room::RoomKey, shard::ShardName, shard_set::Shard};

use super::Consequences;
use crate::{admin::AdminState, findings::forecast};

const LOSSES: &str = "End-to-end encryption ends, and recordings are interrupted. Screen shares and the chat stay \
                      only in pages that rejoin with Roompin's script.";
const RULES: &str = "password, lobby, moderation and moderator roles";

/// Describes the move of one room, or of all rooms of `from`, to any of the shards in `to`.
pub(super) async fn describe_move(
    state: &AdminState,
    room: Option<RoomKey>,
    from: &ShardName,
    to: &[&Shard],
) -> Consequences {
    let destinations = to.iter().map(|shard| shard.name.clone()).collect();
    let scenario = Scenario { is_failure: false, room, from: Some(from.clone()), to: destinations };

    let mut prediction = state.predict(&scenario).await;
    if let Some(obstacle) = state.monitor.lock().evaluate(state).obstacle {
        prediction.obstruct(obstacle);
    }
    let forecast = forecast(&prediction, "After the move");

    let mut rules = describe_rules(state, room, from, &scenario.to);
    if rules.is_ok() && !prediction.rooms_losing_rules.is_empty() {
        rules = Err(format!("the shard module on {from} has not reported every meeting"));
    }
    let keeps_protection = Some(rules.is_ok());
    let rules = rules.unwrap_or_else(|reason| format!("A room that moves loses its {RULES}: {reason}."));

    let slow = to.iter().find(|shard| shard.slowness().is_some());
    let delay = slow.map(|shard| format!("{} is slow, so joining it takes longer. ", shard.name)).unwrap_or_default();

    let text = format!("{delay}{} {rules} {LOSSES}", forecast.lines.join(" "));
    Consequences { keeps_protection, prediction: Some(forecast), text, ..Consequences::default() }
}

/// Returns a sentence about what is kept, or the reason why the protection is lost.
fn describe_rules(
    state: &AdminState,
    room: Option<RoomKey>,
    from: &ShardName,
    to: &[ShardName],
) -> Result<String, String> {
    let modules = &state.modules;
    if !modules.is_enabled() {
        return Err("shard_module is not configured".into());
    }

    let status = |shard| modules.status(shard).unwrap_or(Status::Unreachable);
    let module_problem = |shard| format!("the shard module on {shard} {}", status(shard));
    let outlooks = match room {
        Some(room) => modules.outlook(room, to).into_iter().collect(),
        None => modules.outlooks(from, to),
    };

    // If the source shard has just failed, the room records already received from its module are still valid, so that
    // module need not be connected.
    let has_failed = status(from) == Status::Unreachable && !outlooks.is_empty();
    let mut needed = (!has_failed).then_some(from).into_iter().chain(to);
    if let Some(shard) = needed.find(|shard| status(shard) != Status::Connected) {
        return Err(module_problem(shard));
    }

    match outlooks.iter().find_map(|outlook| outlook.loss.as_ref()) {
        Some((shard, Loss::NoModule)) => return Err(module_problem(shard)),
        Some((shard, Loss::Unsupported(name))) => return Err(format!("Jitsi's {name} is not enabled on {shard}")),
        Some((shard, Loss::Occupied)) => return Err(format!("{shard} hosts another meeting of the same name")),
        Some((_, Loss::Outdated)) => return Err("its latest rules exceed shard_module.memory".into()),
        None => {}
    }

    let protected = outlooks.iter().filter(|outlook| !outlook.protections.is_empty()).count();
    match (room, outlooks.first()) {
        (_, None) => Err(format!("the shard module on {from} has reported no meeting in it")),
        (Some(_), Some(_)) if protected == 0 => Ok("The room is open, and keeps its moderators and subject.".into()),
        (Some(_), Some(outlook)) => {
            Ok(format!("The room keeps its {}, moderators and subject.", outlook.protections.join(", ")))
        }
        (None, Some(_)) => Ok(format!(
            "Meetings keep their {RULES} ({} reported by the shard module, {protected} of them protected).",
            outlooks.len()
        )),
    }
}
