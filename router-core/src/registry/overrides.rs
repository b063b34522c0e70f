//! Operator overrides of shard state and weight. They are replicated, and the last writer wins.

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::MAX_SHARD_NAMES;
use crate::{
    replica::ReplicaId,
    shard::{ShardName, ShardState},
    time::Timestamp,
};

/// Time for which an override outlasts its shard.
const RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// An operator's override for one shard. Of two overrides, the one with the greater `(at, by)` wins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardOverride {
    /// The shard.
    pub shard: ShardName,
    /// The state to impose. `None` clears an earlier state override.
    pub state: Option<ShardState>,
    /// The weight that replaces the configured weight.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
    /// Time at which the override was set.
    pub at: Timestamp,
    /// The replica on which the override was set.
    pub by: ReplicaId,
}

/// The part of an override that one operator request changes. The other part keeps its value.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    State(Option<ShardState>),
    Weight(Option<u16>),
}

/// Overrides by shard name, at most [`MAX_SHARD_NAMES`]. Includes overrides for removed and undiscovered shards.
/// Cleared overrides are kept too, so that a replica that missed the clearing cannot bring back the old value.
#[derive(Debug, Default)]
pub(super) struct Overrides {
    by_shard: BTreeMap<ShardName, ShardOverride>,
    /// The time since which this process has seen no shard for an override.
    unused_since: BTreeMap<ShardName, Timestamp>,
    /// The overrides whose shard this process has seen.
    used: BTreeSet<ShardName>,
}

impl Overrides {
    pub(super) fn get(&self, shard: &ShardName) -> Option<&ShardOverride> {
        self.by_shard.get(shard)
    }

    pub(super) fn all(&self) -> Vec<ShardOverride> {
        self.by_shard.values().cloned().collect()
    }

    /// Returns the overrides for other replicas. An old one is left out if this process has never seen its shard, or
    /// replicas would renew it for each other forever.
    pub(super) fn to_share(&self, exists: impl Fn(&ShardName) -> bool, now: Timestamp) -> Vec<ShardOverride> {
        let is_shared =
            |it: &&ShardOverride| exists(&it.shard) || self.used.contains(&it.shard) || now < it.at + RETENTION;
        self.by_shard.values().filter(is_shared).cloned().collect()
    }

    /// Removes the overrides whose shards have been gone for [`RETENTION`].
    pub(super) fn expire(&mut self, exists: impl Fn(&ShardName) -> bool, now: Timestamp) {
        let before = std::mem::take(&mut self.unused_since);
        self.by_shard.retain(|shard, shard_override| {
            if exists(shard) {
                self.used.insert(shard.clone());
                return true;
            }

            let since = before.get(shard).copied().unwrap_or(now);
            self.unused_since.insert(shard.clone(), since);
            now < since.max(shard_override.at) + RETENTION
        });
        self.used.retain(|shard| self.by_shard.contains_key(shard));
    }

    /// Records an override set on this replica. It always supersedes the previous override, even if that came from a
    /// replica whose clock is ahead.
    pub(super) fn set_local(&mut self, shard: ShardName, change: Change, now: Timestamp, by: ReplicaId) {
        let known = self.by_shard.get(&shard);
        let after = known.map_or(0, |known| known.at.0.saturating_add(1));
        let (state, weight) = known.map_or((None, None), |known| (known.state, known.weight));
        let (state, weight) = match change {
            Change::State(state) => (state, weight),
            Change::Weight(weight) => (state, weight),
        };

        let at = Timestamp(now.0.max(after));
        self.by_shard.insert(shard.clone(), ShardOverride { shard, state, weight, at, by });
    }

    /// Merges a replicated override, and returns whether it replaced the known one.
    ///
    /// The greater `(at, by)` wins, so merging is commutative, associative and idempotent. A replica should never use
    /// the same timestamp twice; if it does, the stricter state wins. If two overrides differ only in that one has a
    /// weight, the one with the weight wins, because 0.4.0's status has each override without its weight.
    pub(super) fn merge(&mut self, shard_override: ShardOverride) -> bool {
        let rank = |shard_override: &ShardOverride| {
            (shard_override.at, shard_override.by, shard_override.state, shard_override.weight)
        };

        let wins = self.by_shard.get(&shard_override.shard).is_none_or(|known| rank(known) < rank(&shard_override));
        if wins {
            self.by_shard.insert(shard_override.shard.clone(), shard_override);
        }
        wins
    }

    /// Enforces the limit of `MAX_SHARD_NAMES` overrides after an insertion, by dropping the oldest override of a shard
    /// that no longer exists.
    pub(super) fn trim(&mut self, exists: impl Fn(&ShardName) -> bool) {
        if self.by_shard.len() > MAX_SHARD_NAMES
            && let Some(oldest) = self
                .by_shard
                .values()
                .min_by_key(|shard_override| (exists(&shard_override.shard), shard_override.at, shard_override.by))
        {
            self.by_shard.remove(&oldest.shard.clone());
        }
    }
}
