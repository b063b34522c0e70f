//! Applies inputs in batches. Rebuilding the view (the snapshot of all shards) visits every shard, so inputs that
//! change nothing skip the rebuild, and consecutive inputs that change something share one rebuild.

use super::{Registry, ShardEvent, ShardInput, entry::ShardRecord, overrides::Change};
use crate::{shard::ShardName, time::Timestamp};

impl Registry {
    /// Applies inputs in order, and returns the events for their combined effect.
    pub(crate) fn handle_all(
        &mut self,
        inputs: impl IntoIterator<Item = ShardInput>,
        now: Timestamp,
    ) -> Vec<ShardEvent> {
        let accepting = Some(self.view.available_len());
        let mut batch = Batch { changed: self.next_refresh <= now, registry: self, now, accepting, events: Vec::new() };
        for input in inputs {
            batch.apply(input);
        }

        if batch.changed {
            batch.refresh();
        }
        batch.events
    }
}

struct Batch<'a> {
    registry: &'a mut Registry,
    now: Timestamp,
    /// Whether the view may be out of date.
    changed: bool,
    /// Number of shards that accept rooms, even as a last resort, or `None` if only a refresh can determine it.
    accepting: Option<usize>,
    events: Vec<ShardEvent>,
}

impl Batch<'_> {
    fn apply(&mut self, input: ShardInput) {
        let registry = &mut *self.registry;
        let now = self.now;
        let events = &mut self.events;

        match input {
            ShardInput::Probed { shard, probe, result } => {
                return self.update_shard(&shard, |entry, is_last| entry.record_check(probe, result, is_last));
            }
            ShardInput::Diagnosed { shard, diagnosis } => {
                return self.update_shard(&shard, |entry, _| entry.set_diagnosis(diagnosis));
            }
            ShardInput::Agent { shard, reply } => {
                return self.update_shard(&shard, |entry, _| entry.record_agent_reply(reply));
            }
            ShardInput::Discovered { source, shards, .. } if registry.sources.is_repeated(&source, &shards) => return,
            ShardInput::Discovered { source, shards, hold_down } => {
                registry.apply_discovery(&source, shards, hold_down, now, events);
            }
            ShardInput::Operator { shard, state } => registry.apply_override(shard, Change::State(state), now, events),
            ShardInput::OperatorWeight { shard, weight } => {
                registry.apply_override(shard, Change::Weight(weight), now, events);
            }
            ShardInput::Voted { votes, replicas } => {
                registry.replicas = replicas;
                registry.apply_votes(votes, now);
            }
            ShardInput::Tick => {
                registry.overrides.expire(|name| registry.entries.contains_key(name), now);

                // Refresh only to retry the refused shards. One of them may be waiting for a free identifier, and an
                // identifier becomes free without any input when the last pin that refers to it expires.
                if !registry.sources.has_refused() {
                    return;
                }
            }
        }

        self.changed = true;
        self.accepting = None;
    }

    /// Applies an input that concerns one shard. `update` also receives whether no other shard accepts rooms.
    fn update_shard(&mut self, name: &ShardName, update: impl FnOnce(&mut ShardRecord, bool)) {
        let accepting = self.accepting.unwrap_or_else(|| self.refresh());
        let Some(entry) = self.registry.entries.get_mut(name) else { return };
        let shard_override = self.registry.overrides.get(name);
        let votes = self.registry.votes.get(name).copied();

        let before = entry.view(shard_override, votes);
        let others = accepting.saturating_sub(before.is_available().into());
        update(entry, others == 0);
        entry.track_silence(self.now);
        entry.track_failure(votes, self.now);

        let after = entry.view(shard_override, votes);
        self.changed |= before != after;
        self.accepting = Some(others + usize::from(after.is_available()));

        // This input has started or ended an outage, in which no shard accepts rooms. That affects the other shards, so
        // rebuild the view before the next input is applied.
        if others == 0 && before.is_available() != after.is_available() {
            self.refresh();
        }
    }

    /// Rebuilds the view, and returns the number of shards that accept rooms.
    fn refresh(&mut self) -> usize {
        self.registry.refresh(self.now, &mut self.events);
        self.changed = false;
        *self.accepting.insert(self.registry.view.available_len())
    }
}
