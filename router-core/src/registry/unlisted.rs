//! Keeps and removes the shards that no source lists.

use super::{Registry, ShardEvent};
use crate::{shard::ShardName, time::Timestamp};

impl Registry {
    /// Records that a shard carries a BOSH call or another replica's call, which postpones its removal if no source
    /// lists it. Local tunnels are counted separately.
    pub(crate) fn record_use(&mut self, shard: &ShardName, now: Timestamp) {
        if let Some(entry) = self.entries.get_mut(shard) {
            entry.record_use(now);
            self.next_refresh = self.next_refresh.min(now);
        }
    }

    /// Extends the time for which rooms wait for shards that have never been discovered, up to `until`.
    pub(crate) fn await_discovery(&mut self, until: Timestamp) {
        let mut has_changed = false;
        for entry in self.entries.values_mut() {
            has_changed |= entry.await_discovery(until);
        }

        if has_changed {
            // Only deadlines have changed, so there is no event.
            self.publish(&mut Vec::new());
        }
    }

    /// See [`crate::router::Router::end_hold_down`].
    pub(crate) fn end_hold_down(&mut self, shard: &ShardName, now: Timestamp) -> Vec<ShardEvent> {
        if let Some(entry) = self.entries.get_mut(shard) {
            entry.end_hold_down(now);
        }

        let mut events = Vec::new();
        self.refresh(now, &mut events);
        events
    }

    pub(super) fn remove_expired(&mut self, now: Timestamp) {
        for entry in self.entries.values_mut() {
            entry.track_use(self.tunnels.is_referenced(entry.id()), now);
        }

        let votes = &self.votes;
        let expired = self.entries.extract_if(.., |name, entry| entry.is_removable(now, votes.get(name).copied()));
        for (name, entry) in expired {
            self.names.release(entry.id());
            self.removed.insert(name);
        }
    }
}
