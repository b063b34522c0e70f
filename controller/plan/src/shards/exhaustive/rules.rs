//! The rules that every state and every plan must satisfy.

use super::world::{Node, Pods, Shard, Step, Template, World};

/// A rule's description, and whether it holds.
type Rule = (&'static str, bool);

/// Evaluates the rules that apply to a state and its planned `actions`. A state `is_final` if no step can follow.
pub(super) fn check(world: World, actions: &[Step], is_final: bool) -> Vec<Rule> {
    let after = actions.iter().copied().fold(world, World::after);
    let mut rules: Vec<_> = actions.iter().flat_map(|action| of_action(world, *action, after)).collect();
    rules.extend(of_sizes(world, actions));

    // The remaining rules need capacity for further shards.
    if world.is_full {
        let uses_old_login = world.count(|shard| shard.is_active() && has_old_login(world, shard)) > 0;
        rules.push(("a new login waits for no capacity", !is_final || (!uses_old_login && world.serving() > 0)));
        return rules;
    }

    let is_controller_idle = actions.is_empty() && world.count(|shard| !shard.has_current_status()) == 0;
    if is_controller_idle {
        rules.extend(of_idle_state(world));
    }
    if is_controller_idle && !world.are_proxies_silent {
        rules.extend(of_verdicts(world));
        rules.extend(of_surge(world));
    }
    if is_final && world.template.works() && !world.are_proxies_silent {
        rules.push(("the shards converge", has_converged(world)));
    }
    rules
}

fn total(world: World) -> usize {
    usize::from(world.desired + world.spares.unwrap_or(0))
}

fn limit(world: World) -> usize {
    2 * total(world) + 1
}

fn has_old_login(world: World, shard: Shard) -> bool {
    !shard.template.has_login_of(world.template)
}

fn is_withdrawn(world: World, shard: Shard) -> bool {
    has_old_login(world, shard) && (shard.drain || shard.deleting)
}

fn of_action(world: World, action: Step, after: World) -> Vec<Rule> {
    match action {
        Step::Drain(ordinal) | Step::StandBy(ordinal) => {
            vec![("enough shards serve when another one leaves", may_leave(world, world.shard(ordinal), after))]
        }
        Step::Undrain(ordinal) => vec![("no withdrawn login returns", !is_withdrawn(world, world.shard(ordinal)))],
        Step::Delete(ordinal) => {
            let shard = world.shard(ordinal);
            vec![("only drained shards, and those that do not fit, are deleted", shard.drained || shard.lacks_capacity)]
        }
        Step::Update(ordinal) => vec![(
            "a Prosody in service restarts only for a login that does not fit",
            may_update(world, world.shard(ordinal)),
        )],
        Step::Create { copy_of, .. } => vec![
            ("the surge is bounded", after.count(Shard::is_active) <= limit(world)),
            ("an ordinary rollout keeps to its surge", copy_of.is_some() || keeps_to_surge(world, after)),
            (
                "no withdrawn login is copied",
                copy_of.is_none_or(|original| !is_withdrawn(world, world.shard(original))),
            ),
        ],
        _ => Vec::new(),
    }
}

fn keeps_to_surge(world: World, after: World) -> bool {
    let is_urgent = |shard: Shard| {
        let is_unfit = shard.reported().pods == Pods::Lost || shard.reported().node != Node::Ready;
        is_unfit || shard.template == Template::Refused || has_old_login(world, shard)
    };
    let is_rolling_out = world.count(|shard| shard.is_active() && shard.template != world.template) > 0;
    if !is_rolling_out || world.count(is_urgent) > 0 || after.count(Shard::is_active) <= world.desired.into() {
        return true;
    }
    after.count(|_| true) <= usize::from(world.desired + world.surge) + world.count(|shard| shard.standby)
}

fn may_update(world: World, shard: Shard) -> bool {
    let with_new_login = world.count(|other| other.is_active() && other.announced && !has_old_login(world, other));
    let is_stuck = world.count(|other| other.lacks_capacity) > 0 && with_new_login == 0;

    !shard.announced || (has_old_login(world, shard) && is_stuck)
}

fn may_leave(world: World, shard: Shard, after: World) -> bool {
    let is_useful = shard.is_active() && shard.announced && shard.reported().pods != Pods::Lost;
    if !is_useful {
        return true;
    }

    let serves = |other: Shard| other.is_active() && other.is_reported_serving() && !world.are_proxies_silent;
    let has_new_login = after.count(|other| serves(other) && !has_old_login(world, other)) > 0;
    let is_urgent = shard.reported().node == Node::Interrupted || (has_old_login(world, shard) && has_new_login);

    after.count(serves) >= if is_urgent { 1 } else { world.desired.into() }
}

fn of_sizes(world: World, actions: &[Step]) -> Option<Rule> {
    let created = actions.iter().filter_map(|action| match action {
        Step::Create { added_bridges, .. } => Some(*added_bridges),
        _ => None,
    });

    let is_replaced = |shard: &Shard| {
        let is_unfit = shard.reported().pods == Pods::Lost || shard.reported().node != Node::Ready;
        let must_go = shard.deleting || is_unfit || shard.template != world.template;
        must_go && shard.announced && !shard.standby && shard.status.is_some()
    };
    let needed = world.shards().map(|(_, shard)| shard).filter(is_replaced).map(|shard| shard.added_bridges).max()?;

    Some(("a replacement has the bridges of the shard that it replaces", created.max()? >= needed))
}

fn of_idle_state(world: World) -> [Rule; 2] {
    let is_at_limit = world.count(|_| true) >= limit(world);
    let alive = world.count(|shard| shard.is_active() && shard.pods != Pods::Lost);
    let uses_old_login = world.count(|shard| shard.is_active() && has_old_login(world, shard)) > 0;
    let has_new_login = world.count(|shard| shard.is_active() && !has_old_login(world, shard)) > 0;

    [
        ("lost shards are replaced at once", alive >= world.desired.into() || is_at_limit),
        ("a new login waits for no drain", !uses_old_login || has_new_login || is_at_limit),
    ]
}

/// Returns the rules that the controller can uphold only while the proxies respond.
fn of_verdicts(world: World) -> [Rule; 3] {
    let works = |shard: Shard| shard.pods == Pods::Up && shard.announced && shard.template.works();
    let able = world.count(|shard| works(shard) && !shard.deleting && !is_withdrawn(world, shard));

    let new_login_serves = world.count(|shard| works(shard) && shard.is_active() && !has_old_login(world, shard)) > 0;
    let uses_old_login = world.count(|shard| shard.is_active() && has_old_login(world, shard)) > 0;

    let is_failed_upgrade = |shard: Shard| {
        let has_failed = if shard.announced {
            shard.pods == Pods::Up
        } else {
            shard.pods == Pods::Starting && shard.reported().is_stalled
        };
        shard.is_active() && shard.template == world.template && !shard.template.works() && has_failed
    };
    let is_proven = |shard: Shard| shard.is_active() && shard.template.works() && (shard.announced || shard.is_copy);
    let needs_copies =
        world.count(is_failed_upgrade) > 0 && world.count(|shard| is_proven(shard) && shard.announced) > 0;
    let proven = world.count(|shard| is_proven(shard) && shard.pods != Pods::Lost);
    let has_copies = proven >= world.desired.into() || world.count(|_| true) >= limit(world);

    [
        ("a shard serves if any is able to", able == 0 || world.serving() > 0),
        ("no new room gets the old login once the new one serves", !new_login_serves || !uses_old_login),
        ("a stuck upgrade does not prevent the replacement of a lost shard", !needs_copies || has_copies),
    ]
}

fn of_surge(world: World) -> [Rule; 2] {
    let works = |shard: Shard| shard.pods == Pods::Up && shard.node == Node::Ready && shard.template.works();
    let is_outdated = |shard: Shard| shard.is_active() && shard.template != world.template;
    let can_go_on = world.count(|shard| !works(shard)) == 0 && world.count(is_outdated) > 0;
    let is_surge_used = world.count(|_| true) >= usize::from(world.desired + world.surge.min(world.desired));

    let has_failed = |shard: Shard| shard.announced && matches!(shard.pods, Pods::Failing | Pods::Lost);
    let failed = world.count(|shard| shard.is_active() && shard.template == world.template && has_failed(shard));
    let can_return = |shard: Shard| {
        let is_replaced = shard.drain && !shard.deleting && shard.template != world.template;
        is_replaced && shard.announced && works(shard) && !has_old_login(world, shard)
    };
    let lacks_at_most_one = world.serving() + 1 >= world.desired.into();

    [
        ("a rollout waits for a drain only when it has used its surge", !can_go_on || is_surge_used),
        ("a failing version costs at most one shard", failed < 2 || lacks_at_most_one || world.count(can_return) == 0),
    ]
}

fn has_converged(world: World) -> bool {
    let good = world.count(|shard| (shard.template, shard.pods, shard.node) == (world.template, Pods::Up, Node::Ready));
    world.serving() == usize::from(world.desired) && [good, world.count(|_| true)] == [total(world); 2]
}
