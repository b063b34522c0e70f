//! Applies a changed login to one shard in place, if the cluster has no capacity for a shard with that login.
//!
//! Draining would not do: it frees capacity only when the meetings end, and until then new rooms get the old login. Once
//! the restarted shard serves, the others drain as after any change of the login.

use std::time::Duration;

use super::{Action, Health, Plan, Shard, select::Selection};

/// Time for which a new shard must have lacked capacity. The scheduler may first wait for pods that are terminating.
const CAPACITY_TIMEOUT: Duration = Duration::from_secs(15);

impl<'a> Selection<'a> {
    /// Returns the shard to restart with the new login.
    pub(super) fn to_restart(&self, shards: &[Shard]) -> Option<&'a Shard> {
        let does_not_fit = |new: &&Shard| new.awaits_capacity() && new.lacks_capacity_for >= Some(CAPACITY_TIMEOUT);
        // One restart is enough if the new spec works. If it does not, another one would only break a second shard.
        let has_new_login =
            |shard: &Shard| shard.announced && !shard.has_changed_login && (self.keeps(shard) || !shard.health.works());
        let frees_capacity = |shard: &Shard| shard.is_leaving() && shard.is_empty();

        if !self.targets.iter().any(does_not_fit) || shards.iter().any(|one| has_new_login(one) || frees_capacity(one))
        {
            return None;
        }

        // A cordoned node would not take the restarted pods, other pods may not start, and a lost shard may never run
        // them.
        let can_restart = |old: &&Shard| old.announced && !old.cordoned && !old.has_other_pods;
        let old = self.interim.iter().copied().filter(can_restart).filter(|old| old.has_changed_login);
        old.min_by_key(|old| (old.health == Health::Lost, old.health.works(), old.load.is_none(), old.load))
    }

    /// Returns whether a shard that has restarted with the new login no longer fits. The pending pods of the new shard
    /// can take the capacity that the restart has freed, and must then give it back.
    pub(super) fn is_restart_displaced(&self) -> bool {
        let is_displaced = |shard: &Shard| {
            !shard.has_changed_login && shard.health == Health::Failing && shard.lacks_capacity_for.is_some()
        };
        self.kept().any(is_displaced) && self.kept().any(|shard| shard.has_changed_login)
    }
}

pub(super) fn restart(plan: &mut Plan, selection: &Selection<'_>) {
    let Some(shard) = selection.restarted else { return };

    plan.actions.push(Action::Update(shard.name.clone()));
    let text = format!("Shard {} restarts with the new login, because no new shard fits.", shard.name);
    plan.add_event("ShardRestarted", text);
}
