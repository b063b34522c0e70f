//! The part of the registry that the next process takes over.

use serde::{Deserialize, Serialize};

use super::{Registry, ShardEvent, entry::CarriedShard};
use crate::{shard::ShardName, time::Timestamp};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CarriedEntry {
    Checked(Box<CarriedShard>),
    Removed(ShardName),
}

impl Registry {
    /// `convert` translates a time to the clock that the two processes share.
    pub(crate) fn export(&self, convert: impl Fn(Timestamp) -> Timestamp) -> impl Iterator<Item = CarriedEntry> {
        let Self {
            entries,
            removed,
            // Overrides have a message of their own, which is sent after the last one was accepted.
            overrides: _,
            // The other replicas send their votes as soon as the next process has joined them.
            votes: _,
            replicas: _,
            // The next process needs the bindings before its discovery starts, so it restores them with the pins.
            sources: _,
            // The next process has its own configuration, discovery and identity.
            settings: _,
            names: _,
            replica: _,
            initial_fitness: _,
            logins: _,
            has_last_resort: _,
            barred: _,
            // These are derived.
            next_refresh: _,
            tunnels: _,
            view: _,
        } = self;

        let checked = entries.values().map(move |entry| CarriedEntry::Checked(Box::new(entry.export(&convert))));
        checked.chain(removed.iter().cloned().map(CarriedEntry::Removed))
    }

    /// `convert` translates a time to this process's clock.
    pub(crate) fn import(
        &mut self,
        carried: Vec<CarriedEntry>,
        convert: impl Fn(Timestamp) -> Timestamp,
        now: Timestamp,
    ) -> Vec<ShardEvent> {
        for item in carried {
            match item {
                CarriedEntry::Checked(shard) => {
                    let Some(entry) = self.entries.get_mut(&shard.name) else { continue };
                    entry.import(*shard, &convert);
                }
                CarriedEntry::Removed(name) => {
                    let Some(entry) = self.entries.get_mut(&name) else { continue };
                    entry.import_removal(now);
                }
            }
        }

        let mut events = Vec::new();
        self.refresh(now, &mut events);
        events
    }
}
