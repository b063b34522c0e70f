//! Frees capacity for a new shard, a proxy or a bridge that does not fit into the cluster.

use std::time::Duration;

use super::{Action, DesiredShards, Health, Plan, Shard, select::Selection};
use crate::capacity::{SETTLING_TIME, is_attempt_due};

impl Shard {
    /// Returns whether this is a new shard whose essential pods do not fit.
    pub(super) fn awaits_capacity(&self) -> bool {
        self.active() && self.health == Health::Starting && self.lacks_capacity_for.is_some()
    }

    fn needs_capacity_now(&self) -> bool {
        self.awaits_capacity() && self.lacks_capacity_for >= Some(SETTLING_TIME)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.load.is_some_and(|load| load.conferences == 0)
    }
}

impl Selection<'_> {
    /// Returns whether new shards must leave the free capacity to a pod that running meetings need: a proxy, or a bridge
    /// that relieves overloaded ones. That pod may never fit, so it has priority only during an attempt.
    pub(super) fn must_yield(&self, proxy_wait: Option<Duration>) -> bool {
        let mut working = self.kept().filter(|shard| shard.health.works());
        working.any(|shard| [proxy_wait, shard.overloaded_for].iter().any(|wait| is_attempt_due(*wait, Duration::ZERO)))
    }

    /// Gives up a new shard that holds capacity, but cannot start.
    pub(super) fn free_capacity_for_meetings(&mut self) {
        let last = self.targets.iter().rposition(|shard| shard.awaits_capacity());
        self.gives_way = last.map(|index| self.targets.remove(index));
    }

    /// Gives up one shard for a new one that does not fit, if that costs no meeting.
    pub(super) fn free_capacity(&mut self, desired: DesiredShards, shards: &[Shard]) {
        let Some(last) = self.targets.iter().rposition(|shard| shard.needs_capacity_now()) else { return };

        // New shards can share the free capacity so that none of them starts.
        if self.is_deadlocked() && self.targets.iter().filter(|shard| shard.awaits_capacity()).count() > 1 {
            self.gives_way = Some(self.targets.remove(last));
            return;
        }

        // The new shard may never fit, so at most one shard is missing at a time.
        let serving = || self.kept().filter(|shard| shard.health == Health::Serving);
        let is_dispensable = |old: &Shard| {
            let alternatives = serving().filter(|kept| kept.records_like(old)).count();
            match old.health {
                Health::Serving => alternatives >= desired.shards.max(2),
                // The proxies send it no rooms, so it is missing already.
                _ => old.is_refused && alternatives > 0,
            }
        };
        if shards.iter().any(|shard| shard.is_leaving() && shard.is_empty()) {
            return;
        }

        let empty = self.interim.iter().rposition(|old| old.is_empty() && is_dispensable(old));
        self.gives_way = empty.map(|index| self.interim.remove(index));
    }

    /// Returns whether no shard works, and all new shards wait for capacity.
    pub(super) fn is_deadlocked(&self) -> bool {
        let may_work = |shard: &Shard| match shard.health {
            Health::Starting => !shard.awaits_capacity(),
            health => health <= Health::Unknown,
        };
        self.awaits_capacity() && !self.kept().any(may_work)
    }

    pub(super) fn awaits_capacity(&self) -> bool {
        self.targets.iter().any(|shard| shard.awaits_capacity())
    }
}

/// Removes the shard that gives way.
pub(super) fn remove(plan: &mut Plan, selection: &Selection<'_>) {
    let Some(shard) = selection.gives_way else { return };
    if shard.announced {
        return plan.drain(&shard.name, "it is empty, and another shard needs its capacity");
    }

    // The next plan would cancel a drain, because the shard is still desired.
    plan.actions.push(Action::Delete(shard.name.clone()));
    plan.add_event("ShardRemoved", format!("Shard {} is deleted until other pods have found room.", shard.name));
}
