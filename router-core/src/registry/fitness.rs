//! Compares the conditions of the shards. `entry::condition` has the rule that is applied to the result.

use std::collections::BTreeSet;

use super::{LastResort, Registry, ShardEvent, ShardRecord};
use crate::{
    shard::{ShardId, ShardName},
    shard_set::Fitness,
    time::Timestamp,
};

impl Registry {
    /// Stores new verdicts of the meeting check for the given shards, and returns the resulting events.
    pub(crate) fn set_fitness(&mut self, shards: Vec<(ShardName, Fitness)>, now: Timestamp) -> Vec<ShardEvent> {
        for (name, fitness) in shards {
            if let Some(entry) = self.entries.get_mut(&name) {
                entry.fitness = Some(fitness);
            }
        }

        let mut events = Vec::new();
        self.refresh(now, &mut events);
        events
    }

    /// Records that the Prosody of each of these shards has responded, and returns the resulting events.
    pub(crate) fn record_responses(&mut self, shards: &[ShardName], now: Timestamp) -> Vec<ShardEvent> {
        for name in shards {
            if let Some(entry) = self.entries.get_mut(name) {
                entry.record_response(now);
            }
        }

        let mut events = Vec::new();
        self.refresh(now, &mut events);
        events
    }

    /// Returns the shards that fail any check of this replica at the moment.
    pub(crate) fn failing_shards(&self) -> Vec<ShardId> {
        let failing =
            self.view.iter().filter(|shard| self.entries.get(&shard.name).is_some_and(ShardRecord::fails_check));
        failing.map(|shard| shard.id).collect()
    }

    /// See [`crate::router::Router::set_last_resort`].
    pub(crate) fn set_last_resort(&mut self, is_enabled: bool) -> Vec<ShardEvent> {
        self.has_last_resort = is_enabled;

        let mut events = Vec::new();
        self.publish(&mut events);
        events
    }

    /// See [`crate::router::Router::bar_from_last_resort`].
    pub(crate) fn bar_from_last_resort(&mut self, by: &str, shards: BTreeSet<ShardName>) -> Vec<ShardEvent> {
        let mut events = Vec::new();
        if self.barred.get(by) != Some(&shards) {
            self.barred.insert(by.into(), shards);
            self.publish(&mut events);
        }
        events
    }

    /// Records in each entry what the other shards have to offer.
    pub(super) fn update_alternatives(&mut self) {
        for entry in self.entries.values_mut().filter(|entry| entry.is_discovered()) {
            entry.fitness.get_or_insert_with(|| self.initial_fitness.clone());
            entry.is_disputed = self.votes.get(entry.name()).is_some_and(|votes| votes.down > 0 && votes.has_up_vote());
            entry.last_resort = if !self.has_last_resort {
                LastResort::Disabled
            } else if self.barred.values().any(|shards| shards.contains(entry.name())) {
                LastResort::Barred
            } else {
                LastResort::Allowed
            };
        }

        // These come first, because they determine whether a shard that is too open or no longer listed is in service.
        self.compare_logins();
        let is_listed = self.in_service().any(|entry| entry.is_listed() && !entry.cannot_start_meetings());
        self.entries.values_mut().for_each(|entry| entry.has_listed_alternative = is_listed);

        let is_any_working = self.in_service().any(|entry| !entry.cannot_start_meetings())
            || self.has_last_resort
                && self.entries.iter().any(|(name, entry)| self.effective_shard(name, entry).is_last_resort);
        self.entries.values_mut().for_each(|entry| entry.has_working_alternative = is_any_working);

        // This comes last, because this replica's vote on a shard depends on whether another works.
        let best = self.in_service().map(ShardRecord::condition).min();
        self.entries.values_mut().for_each(|entry| entry.best_condition = best);
    }

    fn in_service(&self) -> impl Iterator<Item = &ShardRecord> {
        let in_service = self
            .entries
            .iter()
            .filter(|(name, entry)| entry.is_in_service(self.overrides.get(name), self.votes.get(*name).copied()));

        in_service.map(|(_, entry)| entry)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{
        registry::{ProbeKind, RegistrySettings, ShardInput, Votes},
        shard::{
            ShardSpec, ShardState,
            ShardState::{Down, Draining, Ready},
        },
        testing::name,
    };

    const NOW: Timestamp = Timestamp(1);
    const LATER: Timestamp = Timestamp(60_000);

    fn registry(initial: Fitness) -> Registry {
        let mut registry = Registry::new(RegistrySettings::default());
        registry.initial_fitness = initial;

        let shards = ["a", "b"].map(|shard| ShardSpec::new(name(shard), ([192, 0, 2, 1], 80).into())).into();
        registry.handle(ShardInput::Discovered { source: "test".into(), shards, hold_down: Duration::ZERO }, NOW);
        registry
    }

    fn failing(ends_calls: bool) -> Fitness {
        Fitness::Failing { why: "x".into(), ends_calls, is_unverified: false }
    }

    /// Sets the fitness of both shards. If `a` has a fault that ends calls, its rooms' time to wait passes too.
    fn set(registry: &mut Registry, a: &Fitness, b: &Fitness) {
        registry.set_fitness(vec![(name("a"), a.clone()), (name("b"), b.clone())], NOW);
        if *a == failing(true) {
            registry.handle(ShardInput::Tick, LATER);
        }
    }

    fn states(registry: &Registry) -> Vec<ShardState> {
        registry.view().iter().map(|shard| shard.state).collect()
    }

    #[test]
    fn shard_yields_only_to_one_in_a_better_condition_and_an_exposed_shard_always() {
        let [unfit, broken, exposed] = [failing(false), failing(true), Fitness::Exposed("x".into())];
        let [suspect, slow] = [Fitness::Suspect, Fitness::Slow].map(|kind| kind("x".into()));

        for (a, b, expected, without_b) in [
            (&unfit, &Fitness::Fit, [Draining, Ready], Ready),
            (&broken, &Fitness::Fit, [Down, Ready], Ready),
            (&broken, &unfit, [Ready, Ready], Ready),
            (&exposed, &broken, [Down, Ready], Down),
            (&Fitness::Unverified, &unfit, [Draining, Ready], Draining),
            (&Fitness::Unchecked, &slow, [Draining, Ready], Ready),
            (&unfit, &Fitness::Unchecked, [Draining, Ready], Ready),
            (&slow, &Fitness::Fit, [Draining, Ready], Ready),
            (&slow, &slow, [Ready, Ready], Ready),
            (&suspect, &slow, [Draining, Ready], Ready),
            (&suspect, &suspect, [Ready, Ready], Ready),
            (&unfit, &suspect, [Draining, Ready], Ready),
        ] {
            let mut registry = registry(Fitness::Fit);
            set(&mut registry, a, b);
            assert_eq!(states(&registry), expected, "{a:?}, {b:?}");

            registry.handle(ShardInput::Operator { shard: name("b"), state: Some(Draining) }, LATER);
            assert_eq!(states(&registry)[0], without_b, "{a:?}, {b:?}");
        }
    }

    #[test]
    fn rooms_of_a_broken_shard_stay_until_most_replicas_agree() {
        let mut registry = registry(Fitness::Fit);
        set(&mut registry, &failing(true), &Fitness::Fit);

        for (down, expected) in [(1, Draining), (2, Down)] {
            registry
                .handle(ShardInput::Voted { votes: vec![(name("a"), Votes { down, voters: 2 })], replicas: 2 }, LATER);
            assert_eq!(states(&registry)[0], expected);
        }
    }

    #[test]
    fn shard_that_may_be_too_open_yields_to_one_that_another_replica_can_use() {
        let mut registry = registry(Fitness::Fit);
        set(&mut registry, &failing(true), &Fitness::Suspect("x".into()));

        // This replica's vote is counted. The other replica then agrees, and finally disappears.
        for (down, voters, expected) in
            [(0, 2, [Draining, Ready]), (1, 2, [Ready, Draining]), (2, 2, [Down, Ready]), (1, 1, [Down, Ready])]
        {
            registry.handle(ShardInput::Voted { votes: vec![(name("a"), Votes { down, voters })], replicas: 2 }, LATER);
            assert_eq!(states(&registry), expected, "{down} of {voters}");
        }
    }

    /// A firewall that drops packets causes no fault of the meeting check.
    #[test]
    fn shard_that_may_be_too_open_yields_to_one_that_only_this_replica_cannot_verify() {
        let mut registry = registry(Fitness::Unverified);
        registry.set_fitness(vec![(name("b"), Fitness::Suspect("x".into()))], NOW);
        for _ in 0..10 {
            registry
                .handle(ShardInput::Probed { shard: name("a"), probe: ProbeKind::Tcp, result: Err("x".into()) }, NOW);
        }

        registry
            .handle(ShardInput::Voted { votes: vec![(name("a"), Votes { down: 1, voters: 2 })], replicas: 2 }, LATER);
        assert_eq!(states(&registry), [Draining, Draining]);
    }

    #[test]
    fn new_shard_can_be_withheld_until_it_is_verified() {
        assert_eq!(states(&registry(Fitness::Unverified)), [Draining; 2]);
    }
}
