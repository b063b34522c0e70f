//! Recovery after an outage of all shards. The first shard to recover must not immediately get the others' rooms.

use super::Registry;
use crate::{
    shard::ShardState,
    shard_set::{Shard, ShardSet},
    time::Timestamp,
};

/// Returns whether shards exist but none of them accepts rooms.
fn is_outage(shards: &ShardSet) -> bool {
    shards.iter().any(|shard| !shard.addresses.is_empty()) && shards.available_len() == 0
}

impl Registry {
    /// If an outage has just ended, starts the recovery period, in which rooms wait for shards that are still failing.
    pub(super) fn start_recovery_period(&mut self, before: &ShardSet, now: Timestamp) {
        if !is_outage(before) || is_outage(&self.view) {
            return;
        }

        // A shard that was only returned to service does not suggest that the others are about to recover.
        let mut withdrawn =
            before.iter().filter(|shard| shard.operator.is_some() || shard.discovery != ShardState::Ready);
        if withdrawn.any(|shard| self.view.get(shard.id).is_some_and(Shard::takes_rooms)) {
            return;
        }

        let until = now + self.settings.recovery;
        self.entries.values_mut().for_each(|entry| entry.recover_until(until));
        // Only the deadline changed, so there is no event.
        self.publish(&mut Vec::new());
    }
}
