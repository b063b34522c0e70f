//! Access to the bindings of shard names to discovery sources.

use super::Router;
use crate::{
    registry::{Binding, Bindings, Lookups, NameConflict, ShardEvent},
    shard::ShardName,
    time::Timestamp,
};

impl Router {
    /// Sets the configured sources that look their shards up. Such a source keeps a name while it fails, and during the
    /// shard's hold-down and calls.
    pub fn set_lookups(&self, sources: Lookups) {
        self.registry().set_lookups(sources);
    }

    /// Returns this replica's bindings, for the other replicas and the next process.
    #[must_use]
    pub fn bindings(&self) -> Bindings {
        self.registry().bindings()
    }

    /// Restores the previous process's bindings. Call it after restoring the pins, and before discovery starts.
    pub fn restore_bindings(&self, bindings: Bindings) {
        self.registry().restore_bindings(bindings);
    }

    /// Replaces the bindings of all other replicas.
    pub fn set_peer_bindings(&self, bindings: Vec<(ShardName, Binding)>, now: Timestamp) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.set_peer_bindings(bindings, now);
        self.publish(&registry);
        events
    }

    /// Returns the shards that are not used, because another source holds their name.
    #[must_use]
    pub fn name_conflicts(&self) -> Vec<NameConflict> {
        self.registry().name_conflicts()
    }
}
