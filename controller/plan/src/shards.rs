//! Decides which shards of a Jitsi to create, update, drain and delete.
//!
//! A shard is *active* unless it is draining, on standby or being deleted. It *needs replacement* if it is outdated, on
//! a cordoned node or [lost](Health::Lost). Every plan applies the same rules:
//!
//! 1. **Targets.** The desired number of shards that need no replacement are active. Drains are cancelled before shards
//!    are created.
//! 2. **Availability.** Other active shards stay until the desired number of shards is serving without them. Only the
//!    deadline of a shard's node overrides this, and a changed login: one serving shard with the new login is enough.
//!    In an ordinary upgrade, a shard that cannot record does not count for one that can.
//! 3. **Fallback.** If no active shard works, a working shard returns to service, even if it needs replacement. If
//!    several new shards fail, others return until at most one shard is missing.
//! 4. **Surge.** Ordinary replacements start one after another. The next starts while earlier shards still drain, if
//!    the surge allows it and no pod lacks capacity. So only one new shard at a time can fail to start or wait for
//!    capacity. Shards whose login may be outdated never return from a drain, so they do not all drain at once. Urgent
//!    replacements all start at once, as long as the number of shards stays within twice the desired number plus one.
//! 5. **Succession.** A new shard starts with the size of a shard that it replaces. While an upgrade is stuck, a missing
//!    shard is [copied](successor) from an earlier one.
//! 6. **Capacity.** If a new shard does not fit, an empty shard [gives way](give_way) while another serves. The new
//!    shard itself gives way to a proxy. A changed [login] does not wait for capacity: one shard restarts with it.
//! 7. **Removal.** All other shards drain and are then deleted, the emptiest first. With autoscaling, surplus shards go
//!    on [standby].
//!
//! Each action writes one object, conditional on the resource version that was read. No action relies on another action
//! of its plan, so a plan can be abandoned at any point.

mod action;
mod give_way;
pub(super) mod input;
mod login;
mod observed;
mod select;
mod standby;
mod successor;
mod waiting;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use controller_api::Phase;

pub(crate) use self::observed::{OVERLOADED, overloaded_for, true_for};
use self::select::Selection;
pub use self::{
    action::{Action, Plan},
    input::{DesiredShards, Health, Shard},
    observed::{NODE_INTERRUPTED, NODE_UNREACHABLE},
    successor::NewShard,
};

/// Plans the shards. New shards get the lowest ordinals that are neither in use nor `reserved`. `proxy_wait` is the time
/// for which a proxy has not fitted into the cluster.
#[must_use]
pub fn plan(desired: DesiredShards, shards: &[Shard], reserved: &BTreeSet<u32>, proxy_wait: Option<Duration>) -> Plan {
    let is_irreversible = shards.iter().any(|shard| shard.active() && shard.has_outdated_login);
    let surge = desired.surge.min(desired.shards.saturating_sub(is_irreversible.into()));
    let desired = DesiredShards { surge, ..desired };

    let selection = Selection::new(desired, shards, proxy_wait);
    let mut plan = Plan::default();

    for shard in shards.iter().filter(|shard| !shard.is_leaving() && shard.differs && shard.is_updatable(desired)) {
        plan.actions.push(Action::Update(shard.name.clone()));
    }
    for shard in selection.kept().filter(|shard| !shard.active()) {
        plan.actions.push(Action::Undrain(shard.name.clone()));
        plan.add_event("ShardTakenBack", format!("Shard {} is needed again.", shard.name));
    }

    plan.new_shards = create(&mut plan, desired, shards, &selection, reserved);
    announce_replacement(&mut plan, desired, shards, &selection);
    remove(&mut plan, desired, &selection.surplus);
    login::restart(&mut plan, &selection);
    give_way::remove(&mut plan, &selection);
    standby::release(&mut plan, desired, shards.iter().filter(|shard| !selection.keeps(shard)));
    delete(&mut plan, shards, &selection);

    plan.waiting_for = waiting::describe(desired, shards, &selection);
    plan
}

/// Returns whether a shard that needs no replacement serves for each shard that is out of service. Only then can those
/// shards take all evacuated rooms. A node's deadline or an operator can empty a shard before it has a replacement.
#[must_use]
pub fn has_replacements(desired: DesiredShards, shards: &[Shard]) -> bool {
    let leaving = shards.iter().filter(|shard| shard.is_leaving() || shard.is_refused);
    let staying = shards.iter().filter(|shard| shard.health == Health::Serving && !shard.needs_replacement(desired));
    leaving.count() <= staying.count()
}

fn create(
    plan: &mut Plan,
    desired: DesiredShards,
    shards: &[Shard],
    selection: &Selection<'_>,
    reserved: &BTreeSet<u32>,
) -> BTreeMap<u32, NewShard> {
    let is_free = |ordinal: &u32| !reserved.contains(ordinal) && shards.iter().all(|one| one.ordinal != Some(*ordinal));
    let new_shards = successor::new_shards(desired, shards, &selection.to_copy, selection.to_create);
    let new_shards: BTreeMap<_, _> = (0..).filter(is_free).zip(new_shards).collect();

    for (ordinal, new) in &new_shards {
        let text = match &new.copy_of {
            Some(original) => {
                format!("Created shard {ordinal} with the spec of {original}, because the upgrade is stuck.")
            }
            None => format!("Created shard {ordinal}."),
        };
        plan.actions.push(Action::Create(*ordinal));
        plan.add_event("ShardCreated", text);
    }
    new_shards
}

fn announce_replacement(plan: &mut Plan, desired: DesiredShards, shards: &[Shard], selection: &Selection<'_>) {
    let replaced: Vec<_> = shards.iter().filter(|shard| shard.active() && shard.needs_replacement(desired)).collect();
    if selection.to_create == 0 || replaced.is_empty() {
        return;
    }

    let cause = if replaced.iter().any(|shard| shard.health == Health::Lost) {
        "A shard is lost"
    } else if replaced.iter().any(|shard| shard.has_changed_login) {
        "The login has changed"
    } else if replaced.iter().any(|shard| shard.cordoned) {
        "A node is cordoned"
    } else {
        "Prosody, Jicofo or the web image has changed"
    };
    let is_urgent = replaced.iter().any(|shard| shard.is_urgent() || shard.has_changed_login);
    let pace = match desired.surge {
        _ if is_urgent => String::new(),
        0 | 1 => ", one at a time".to_owned(),
        surge => format!(", up to {surge} at a time"),
    };
    plan.add_event("Replacing", format!("{cause}, so {} will be replaced{pace}.", waiting::names(replaced)));
}

fn remove(plan: &mut Plan, desired: DesiredShards, surplus: &[&Shard]) {
    for shard in surplus.iter().rev() {
        let name = &shard.name;

        if shard.needs_replacement(desired) {
            plan.drain(name, "it is being replaced");
        } else if desired.spares.is_none() {
            plan.drain(name, "there are more shards than desired");
        } else {
            plan.actions.push(Action::StandBy(name.clone()));
            plan.add_event("ShardStandsBy", format!("Shard {name} is on standby and accepts no new conferences."));
        }
    }
}

fn delete(plan: &mut Plan, shards: &[Shard], selection: &Selection<'_>) {
    for shard in shards.iter().filter(|shard| shard.drain && !shard.deleting && shard.phase == Some(Phase::Drained)) {
        let may_become_fallback = selection.needs_fallback && shard.health == Health::Failing;

        if !selection.keeps(shard) && !may_become_fallback {
            plan.actions.push(Action::Delete(shard.name.clone()));
            plan.add_event("ShardRemoved", format!("Shard {} is deleted.", shard.name));
        }
    }
}

#[cfg(test)]
mod exhaustive;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
