//! Runs the [shard planner](crate::shards) to the end of a rollout, for the preview of a change.
//!
//! The forecast assumes that every new shard fits and works, and that drains last longer than the start of a shard.

use std::collections::{BTreeMap, BTreeSet};

use controller_api::Phase;

use crate::shards::{self, Action, DesiredShards, Health, NewShard, Shard};

/// Maximum number of plans. Replacing 100 shards one at a time takes 400.
const MAX_PLANS: usize = 2000;

/// What becomes of an existing shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The shard gets the new spec in place.
    Updated,
    /// The shard drains once another one serves instead.
    Replaced,
    /// The shard drains, and gets no successor.
    Removed,
    /// The shard is put on standby.
    StandsBy,
}

/// A state in which only the end of a drain can change anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stage {
    /// Number of shards that exist.
    pub shards: usize,
    /// Number of [`Forecast::new_shards`] that have been created.
    pub created: usize,
    /// Names of the original shards that have been deleted.
    pub deleted: Vec<String>,
}

/// The course of a rollout.
#[derive(Clone, Debug, Default)]
pub struct Forecast {
    /// The existing shards that change, by name.
    pub fates: BTreeMap<String, Fate>,
    /// The shards that are created, in that order, with their ordinals.
    pub new_shards: Vec<(u32, NewShard)>,
    /// The states before each round of drains ends, and the final state.
    pub stages: Vec<Stage>,
}

/// Returns the course of the rollout. No new shard gets one of the `reserved` ordinals.
#[must_use]
pub fn forecast(desired: DesiredShards, existing: &[Shard], reserved: &BTreeSet<u32>) -> Forecast {
    let mut forecast = Forecast::default();
    let mut shards = existing.to_vec();
    shards.iter_mut().filter(|shard| shard.announced).for_each(settle);

    for number in 0..MAX_PLANS {
        let plan = shards::plan(desired, &shards, reserved, None);
        for action in &plan.actions {
            let name = match action {
                Action::Create(ordinal) => {
                    // No real shard has a name with a space.
                    let name = format!("new {}", forecast.new_shards.len());
                    let load = Some(Default::default());
                    shards.push(Shard { name, ordinal: Some(*ordinal), current: true, load, ..Shard::default() });
                    forecast.new_shards.push((*ordinal, plan.new_shards[ordinal].clone()));
                    continue;
                }
                Action::Update(name)
                | Action::Drain(name)
                | Action::StandBy(name)
                | Action::Undrain(name)
                | Action::Delete(name) => name,
            };
            let Some(shard) = shards.iter_mut().find(|shard| shard.name == *name) else { continue };

            // A shard that drains at once is surplus, even if it is also outdated.
            let has_successor = number > 0 && shard.needs_replacement(desired);
            forecast.fates.extend(take(action, shard, has_successor).map(|fate| (name.clone(), fate)));
        }

        let is_starting = shards.iter().any(|shard| shard.current && !shard.announced);
        shards.iter_mut().for_each(settle);
        if is_starting || !plan.actions.is_empty() {
            continue;
        }

        let is_deleted = |old: &&Shard| shards.iter().all(|shard| shard.name != old.name);
        let deleted = existing.iter().filter(is_deleted).map(|old| old.name.clone()).collect();
        let count = shards.len();
        forecast.stages.push(Stage { shards: count, created: forecast.new_shards.len(), deleted });

        for shard in shards.extract_if(.., |shard| shard.drain || shard.deleting) {
            let was_leaving = existing.iter().any(|old| old.name == shard.name && (old.drain || old.deleting));
            if was_leaving {
                let fate = if shard.needs_replacement(desired) { Fate::Replaced } else { Fate::Removed };
                forecast.fates.insert(shard.name, fate);
            }
        }
        if shards.len() == count {
            break;
        }
    }
    forecast
}

/// Changes a shard as the action does, and returns what that means for it.
fn take(action: &Action, shard: &mut Shard, has_successor: bool) -> Option<Fate> {
    match action {
        Action::Update(_) => {
            (shard.current, shard.differs) = (true, false);
            (shard.has_changed_login, shard.has_outdated_login) = (false, false);
            Some(Fate::Updated)
        }
        Action::Drain(_) | Action::Delete(_) => {
            (shard.drain, shard.standby) = (true, false);
            shard.deleting = matches!(action, Action::Delete(_));
            Some(if has_successor { Fate::Replaced } else { Fate::Removed })
        }
        Action::StandBy(_) => {
            (shard.drain, shard.standby) = (false, true);
            Some(Fate::StandsBy)
        }
        Action::Undrain(_) => {
            (shard.drain, shard.standby) = (false, false);
            Some(Fate::Updated)
        }
        Action::Create(_) => None,
    }
}

/// Gives a shard the state that it reaches if nothing goes wrong.
fn settle(shard: &mut Shard) {
    (shard.is_stalled, shard.lacks_bridges) = (false, false);
    (shard.lacks_capacity_for, shard.overloaded_for) = (None, None);
    let works = if shard.current { shard.health != Health::Lost } else { shard.health <= Health::Working };
    if !works {
        return;
    }

    if shard.current {
        shard.cordoned &= shard.announced;
        (shard.announced, shard.is_refused, shard.recording) = (true, false, Default::default());
    }
    (shard.phase, shard.health) = match (shard.drain || shard.deleting, shard.standby) {
        (true, _) => (Some(Phase::Draining), Health::Working),
        (false, true) => (Some(Phase::Spare), Health::Working),
        (false, false) => (Some(Phase::Ready), Health::Serving),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surge_sets_the_peak_and_the_rounds_unless_the_login_changes() {
        let old = |ordinal: u32, has_changed_login| Shard {
            name: format!("meet-{ordinal}"),
            ordinal: Some(ordinal),
            announced: true,
            differs: true,
            health: Health::Serving,
            has_changed_login,
            ..Shard::default()
        };

        for (wanted, surge, has_changed_login, sizes, replaced) in [
            (4, 1, false, &[5, 5, 5, 5, 4][..], 4),
            (4, 3, false, &[7, 5, 4], 4),
            (4, 1, true, &[8, 4], 4),
            (0, 1, false, &[4, 0], 0),
        ] {
            let desired = DesiredShards { shards: wanted, spares: None, surge, at_once: false };
            let existing: Vec<_> = (0..4).map(|ordinal| old(ordinal, has_changed_login)).collect();
            let forecast = forecast(desired, &existing, &BTreeSet::new());

            assert_eq!(forecast.stages.iter().map(|stage| stage.shards).collect::<Vec<_>>(), sizes);
            assert_eq!(forecast.fates.values().filter(|fate| **fate == Fate::Replaced).count(), replaced);
        }
    }
}
