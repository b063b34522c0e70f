//! Withholds rooms from a new shard until all replicas have discovered it.
//!
//! Replicas run discovery independently. A replica that receives a pin for a shard that it has not discovered has no
//! address for it, and must reject the room's requests.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Registry, ShardEvent};
use crate::{shard::ShardName, time::Timestamp};

/// Maximum time for which a new shard gets no rooms because some replicas have not discovered it. The wait is limited
/// because a replica whose configuration lacks the shard never discovers it.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Whether the other replicas have also discovered a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Visibility {
    /// All replicas have discovered the shard, or there is no need to wait for them.
    AllReplicas,
    /// This replica discovered the shard at the given time, and is waiting for the others.
    PendingSince(Timestamp),
    /// The wait timed out before all replicas discovered the shard.
    SomeReplicas,
}

impl Visibility {
    pub(super) fn converted(self, convert: impl Fn(Timestamp) -> Timestamp) -> Self {
        match self {
            Self::PendingSince(found) => Self::PendingSince(convert(found)),
            Self::AllReplicas | Self::SomeReplicas => self,
        }
    }

    /// Returns the time at which the wait for the other replicas times out.
    pub(super) fn deadline(self) -> Option<Timestamp> {
        match self {
            Self::PendingSince(found) => Some(found + DISCOVERY_TIMEOUT),
            Self::AllReplicas | Self::SomeReplicas => None,
        }
    }
}

impl Registry {
    /// Treats the shards for which `is_unknown` holds as new. A starting replica finds all its shards at once, and only
    /// later learns which of them the others lack.
    pub(crate) fn withhold(&mut self, is_unknown: impl Fn(&ShardName) -> bool, now: Timestamp) -> Vec<ShardEvent> {
        for (_, entry) in self.entries.iter_mut().filter(|(name, _)| is_unknown(name)) {
            entry.visibility = Visibility::PendingSince(now);
        }

        let mut events = Vec::new();
        self.refresh(now, &mut events);
        events
    }

    /// Updates the [`Visibility`] of each shard. A new shard does not wait if no other shard accepts rooms, as at
    /// start-up.
    pub(super) fn update_visibility(&mut self, now: Timestamp) {
        if self.entries.values().all(|entry| entry.visibility == Visibility::AllReplicas) {
            return;
        }

        let others_serve = self.entries.iter().any(|(name, entry)| self.effective_shard(name, entry).takes_rooms());
        for (name, entry) in &mut self.entries {
            let voters = self.votes.get(name).map_or(0, |votes| votes.voters);
            let is_known_to_all = self.replicas < 2 || self.replicas <= voters;
            entry.visibility = match entry.visibility {
                _ if is_known_to_all || !others_serve => Visibility::AllReplicas,
                Visibility::PendingSince(found) if now.since(found) >= DISCOVERY_TIMEOUT => Visibility::SomeReplicas,
                known => known,
            };
        }
    }
}
