//! Keeps new rooms from a shard whose login is more open than that of another shard in service.
//!
//! A stricter shard still counts while it fails, because a failure must not open the site. It stops counting once it
//! is withdrawn, which is how an operator or the controller removes a login on purpose.

use std::collections::BTreeMap;

use super::{Registry, ShardEvent};
use crate::{
    shard::ShardName,
    shard_set::{Protection, ProtectionRange, Shard, Stricter},
};

/// The protection that the configuration demands, and that of each shard whose login is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Logins {
    /// The protection that every shard needs, whatever the others have.
    pub floor: Protection,
    /// The results of the meeting check.
    pub shards: BTreeMap<ShardName, ProtectionRange>,
}

impl Registry {
    /// See [`crate::router::Router::set_logins`].
    pub(crate) fn set_logins(&mut self, logins: Logins) -> Vec<ShardEvent> {
        let mut events = Vec::new();
        if self.logins != logins {
            self.logins = logins;
            self.publish(&mut events);
        }
        events
    }

    /// Records in each entry what is stricter than its login.
    pub(super) fn compare_logins(&mut self) {
        let Logins { floor, shards } = &self.logins;
        let weakest = shards.values().map(|range| range.possible).min().unwrap_or_default();

        let is_in_service = |name: &ShardName| {
            let Some(entry) = self.entries.get(name) else { return false };
            let shard = self.effective_shard(name, entry);

            // A failure can also take a shard out of DNS, so it counts for as long as it is expected to return.
            !Shard { present: shard.present || self.sources.is_bound(name), ..shard }.is_withdrawn()
        };
        let candidates = shards.iter().filter(|(name, range)| range.proven > weakest && is_in_service(name));
        let strictest = candidates.max_by_key(|(_, range)| range.proven);

        for (name, entry) in &mut self.entries {
            entry.stricter = shards.get(name).and_then(|own| {
                if own.possible < *floor {
                    return Some(Stricter::Configuration);
                }
                let (other, _) = strictest.filter(|(_, other)| own.possible < other.proven)?;
                Some(Stricter::Shard(other.clone()))
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Protection::*, *};
    use crate::{
        registry::{ProbeKind, RegistrySettings, ShardInput},
        shard::{
            ShardSpec,
            ShardState::{self, Down, Draining, Ready},
        },
        shard_set::Fitness,
        testing::name,
        time::Timestamp,
    };

    const NOW: Timestamp = Timestamp(1);

    fn registry(floor: Protection, a: [Protection; 2], b: [Protection; 2]) -> Registry {
        let mut registry = Registry::new(RegistrySettings::default());
        let shards = ["a", "b"].map(|shard| ShardSpec::new(name(shard), ([192, 0, 2, 1], 80).into())).into();
        registry.handle(ShardInput::Discovered { source: "test".into(), shards, hold_down: Duration::ZERO }, NOW);

        let ranges = [("a", a), ("b", b)];
        let shards = ranges.map(|(shard, [proven, possible])| (name(shard), ProtectionRange { proven, possible }));
        registry.set_logins(Logins { floor, shards: shards.into() });
        registry
    }

    fn states(registry: &Registry) -> Vec<ShardState> {
        registry.view().iter().map(|shard| shard.state).collect()
    }

    #[test]
    fn shard_drains_only_if_it_is_certainly_more_open() {
        for (floor, a, b, expected) in [
            (Open, [Open; 2], [GuestsStart; 2], [Draining, Ready]),
            (Open, [NoGuests; 2], [HostByJicofo; 2], [Ready, Draining]),
            (Open, [GuestsStart, HostByPlugin], [HostByJicofo; 2], [Draining, Ready]),
            (Open, [GuestsStart, HostByPlugin], [HostByPlugin, HostByJicofo], [Ready, Ready]),
            (Open, [Open; 2], [Open; 2], [Ready, Ready]),
            (HostByPlugin, [GuestsStart; 2], [GuestsStart, HostByPlugin], [Draining, Ready]),
        ] {
            assert_eq!(states(&registry(floor, a, b)), expected, "{floor:?}, {a:?}, {b:?}");
        }
    }

    #[test]
    fn stricter_shard_counts_during_its_hold_down() {
        let mut registry = registry(Open, [Open; 2], [NoGuests; 2]);
        let (shards, hold_down) =
            (vec![ShardSpec::new(name("a"), ([192, 0, 2, 1], 80).into())], Duration::from_secs(30));

        registry.handle(ShardInput::Discovered { source: "test".into(), shards, hold_down }, NOW);
        assert_eq!(states(&registry)[0], Draining);

        registry.handle(ShardInput::Tick, NOW + 10 * hold_down);
        assert_eq!(states(&registry)[0], Ready);
    }

    #[test]
    fn stricter_shard_counts_while_it_fails_but_not_once_it_is_withdrawn() {
        let mut registry = registry(Open, [Open; 2], [NoGuests; 2]);
        registry.set_last_resort(true);
        registry.set_fitness(
            vec![(name("b"), Fitness::Failing { why: "no Jicofo".into(), ends_calls: true, is_unverified: false })],
            NOW,
        );
        assert_eq!(states(&registry), [Draining, Ready]);

        for _ in 0..10 {
            let failure = ShardInput::Probed { shard: name("b"), probe: ProbeKind::Tcp, result: Err("x".into()) };
            registry.handle(failure, NOW);
        }
        assert_eq!(states(&registry), [Draining, Down]);
        assert_eq!(registry.view().for_failover().destinations(None).count(), 0);

        for (state, expected) in [(Some(Draining), Ready), (None, Draining)] {
            registry.handle(ShardInput::Operator { shard: name("b"), state }, NOW);
            assert_eq!(states(&registry)[0], expected);
        }
    }
}
