//! The shard registry, which combines discovery, health checks and operator overrides. The strictest state wins.
//!
//! The registry is a state machine without clocks or I/O. [`Registry::handle`] applies one input and returns the
//! resulting events, and [`Registry::view`] returns the snapshot used for routing.

mod batch;
mod carried;
mod entry;
mod fitness;
mod input;
mod logins;
mod names;
mod newcomers;
mod overrides;
mod probe;
mod recovery;
mod sources;
#[cfg(test)]
mod tests;
mod unlisted;
mod votes;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use self::{
    entry::{LastResort, ShardRecord},
    names::Names,
    overrides::{Change, Overrides},
    sources::Sources,
};
use crate::{
    replica::ReplicaId,
    shard::{ShardId, ShardName},
    shard_set::{Fitness, Shard, ShardSet},
    time::Timestamp,
};

pub(crate) use self::names::MAX_SHARD_NAMES;
pub(crate) use self::{carried::CarriedEntry, names::References};
pub use self::{
    entry::MAX_SILENCE,
    input::{ByKind, Diagnosis, ProbeFailure, ProbeKind, RegistrySettings, ShardEvent, ShardInput, Sign},
    logins::Logins,
    overrides::ShardOverride,
    sources::{Binding, Bindings, FIXED_SOURCE, Lookups, NameConflict, PREVIOUS_PROCESS},
};
pub(crate) use crate::shard_set::Votes;

/// The state of all known shards.
#[derive(Debug)]
pub struct Registry {
    settings: RegistrySettings,
    names: Names,
    entries: BTreeMap<ShardName, ShardRecord>,
    /// Names of removed shards. At most [`MAX_SHARD_NAMES`].
    removed: BTreeSet<ShardName>,
    overrides: Overrides,
    /// Health votes by shard name, including shards unknown to this replica. At most [`MAX_SHARD_NAMES`].
    votes: BTreeMap<ShardName, Votes>,
    /// Number of replicas that could vote, as far as this replica knows.
    replicas: u32,
    /// This replica's identifier, which is recorded in the overrides that it creates.
    replica: ReplicaId,
    sources: Sources,
    /// Time at which `view` must be rebuilt because a deadline passes, even if no input changes anything.
    next_refresh: Timestamp,
    /// The verdict of the meeting check that is assumed for a newly discovered shard until it has been checked.
    pub(crate) initial_fitness: Fitness,
    pub(crate) logins: Logins,
    /// Whether drained shards are the last resort for the rooms of failed shards.
    has_last_resort: bool,
    /// The shards that must not be a last resort, by the name of the component that objects.
    barred: BTreeMap<Arc<str>, BTreeSet<ShardName>>,
    /// Number of local tunnels to each shard, which the router maintains.
    pub(crate) tunnels: References,
    view: Arc<ShardSet>,
}

impl Registry {
    /// Creates a registry without shards.
    #[must_use]
    pub fn new(settings: RegistrySettings) -> Self {
        Self {
            settings,
            names: Names::default(),
            entries: BTreeMap::new(),
            removed: BTreeSet::new(),
            overrides: Overrides::default(),
            votes: BTreeMap::new(),
            replicas: 1,
            replica: ReplicaId(0),
            sources: Sources::default(),
            next_refresh: Timestamp(0),
            initial_fitness: Fitness::Fit,
            logins: Logins::default(),
            has_last_resort: false,
            barred: BTreeMap::new(),
            tunnels: References::default(),
            view: Arc::default(),
        }
    }

    /// Sets the identifier of the replica that owns this registry.
    #[must_use]
    pub fn of(self, replica: ReplicaId) -> Self {
        Self { replica, ..self }
    }

    /// Returns the number of pins that refer to each shard identifier. The sticky table maintains these counters, so
    /// that no identifier is reused while a pin refers to it.
    pub(crate) fn references(&self) -> References {
        self.names.references.clone()
    }

    /// Returns a snapshot of all shards as of the last input.
    #[must_use]
    pub fn view(&self) -> Arc<ShardSet> {
        Arc::clone(&self.view)
    }

    /// Applies one input and returns the resulting events. A health check result that changes nothing is cheap: the
    /// snapshot of the shards is not rebuilt, and no other shard is visited.
    pub fn handle(&mut self, input: ShardInput, now: Timestamp) -> Vec<ShardEvent> {
        self.handle_all([input], now)
    }

    /// Changes the settings and returns the resulting events. Existing health verdicts are kept, except those of check
    /// kinds that are disabled.
    pub(crate) fn set_settings(&mut self, settings: RegistrySettings) -> Vec<ShardEvent> {
        self.settings = settings;
        self.entries.values_mut().for_each(|entry| entry.set_settings(settings));

        let mut events = Vec::new();
        self.publish(&mut events);
        events
    }

    /// Creates placeholders for shards that incoming pins refer to but that have not been discovered. The rooms of
    /// those pins wait for their shard up to the time `until`. A shard is skipped if no identifier is free.
    pub(crate) fn add_placeholders<'a>(&mut self, names: impl IntoIterator<Item = &'a ShardName>, until: Timestamp) {
        let mut seen = BTreeSet::new();
        for name in names.into_iter().filter(|name| seen.insert(*name)) {
            self.insert_placeholder(name, until);
        }

        // A placeholder cannot receive requests, so it produces no event.
        self.publish(&mut Vec::new());
    }

    /// Creates a placeholder for a shard that has no entry. The caller must publish the change.
    fn insert_placeholder(&mut self, name: &ShardName, until: Timestamp) -> Option<ShardId> {
        let id = self.names.acquire(name)?;
        if !self.entries.contains_key(name) {
            let mut entry = ShardRecord::placeholder(id, name.clone(), until, self.settings);
            if self.removed.remove(name) {
                entry.mark_removed();
            }
            self.entries.insert(name.clone(), entry);
        }
        Some(id)
    }

    /// Creates a placeholder for the shard of a pin from another replica. Returns the shard's identifier, or `None` if
    /// no identifier is free.
    pub(crate) fn add_placeholder(&mut self, name: &ShardName, until: Timestamp) -> Option<ShardId> {
        let id = self.insert_placeholder(name, until)?;
        self.publish(&mut Vec::new());
        Some(id)
    }

    /// Returns the identifier for a name without creating a placeholder, or `None` if no identifier is free.
    pub(crate) fn assign_id(&mut self, name: &ShardName) -> Option<ShardId> {
        let id = self.names.acquire(name)?;
        if !self.entries.contains_key(name) {
            self.names.release(id);
        }
        if !Arc::ptr_eq(self.view.names(), self.names.all()) {
            self.publish(&mut Vec::new());
        }
        Some(id)
    }

    fn apply_override(&mut self, shard: ShardName, change: Change, now: Timestamp, events: &mut Vec<ShardEvent>) {
        let known = self.names.id(&shard).is_some() || self.overrides.get(&shard).is_some();
        if known {
            self.overrides.set_local(shard, change, now, self.replica);
            self.overrides.trim(|name| self.entries.contains_key(name));
        } else if !matches!(change, Change::State(None) | Change::Weight(None)) {
            let why = "no shard has this name".into();
            events.push(ShardEvent::Refused { shard, why });
        }
    }

    /// Applies overrides from another replica or a snapshot, unless newer ones are known. Their shards do not have to
    /// be discovered yet. The view is rebuilt at most once.
    pub(crate) fn merge_overrides(
        &mut self,
        overrides: impl IntoIterator<Item = ShardOverride>,
        now: Timestamp,
    ) -> Vec<ShardEvent> {
        let mut changed = false;
        for shard_override in overrides {
            changed |= self.overrides.merge(shard_override);
            self.overrides.trim(|name| self.entries.contains_key(name));
        }

        let mut events = Vec::new();
        if changed || self.next_refresh <= now {
            self.refresh(now, &mut events);
        }
        events
    }

    /// Returns the latest override of every shard that has one.
    #[must_use]
    pub fn overrides(&self) -> Vec<ShardOverride> {
        self.overrides.all()
    }

    /// Returns the overrides that other replicas need.
    pub(crate) fn overrides_to_share(&self, now: Timestamp) -> Vec<ShardOverride> {
        self.overrides.to_share(|name| self.entries.contains_key(name), now)
    }

    /// Updates derived state after an input, and publishes the new view.
    fn refresh(&mut self, now: Timestamp, events: &mut Vec<ShardEvent>) {
        self.remove_expired(now);
        self.retry_refused(now, events);
        self.entries.values_mut().for_each(|entry| entry.track_silence(now));
        self.update_alternatives();

        for (name, entry) in &mut self.entries {
            entry.track_faults(now);
            entry.track_failure(self.votes.get(name).copied(), now);
        }
        self.update_visibility(now);

        let before = self.view();
        self.publish(events);
        self.start_recovery_period(&before, now);

        let deadlines = self.entries.values().flat_map(|entry| entry.deadlines(now));
        self.next_refresh = deadlines.filter(|deadline| *deadline > now).min().unwrap_or(Timestamp(u64::MAX));
    }

    /// Computes a shard's effective state from all sources.
    fn effective_shard(&self, name: &ShardName, entry: &ShardRecord) -> Shard {
        entry.view(self.overrides.get(name), self.votes.get(name).copied())
    }

    /// Rebuilds the view if anything changed, and appends an event for each difference.
    fn publish(&mut self, events: &mut Vec<ShardEvent>) {
        // Force a refresh on the next input, which recomputes `next_refresh`. A change made outside `refresh`, such as
        // a new placeholder, may have added an earlier deadline.
        self.next_refresh = Timestamp(0);
        self.update_alternatives();

        let shards: Vec<_> = self.entries.iter().map(|(name, entry)| self.effective_shard(name, entry)).collect();
        let same_names = Arc::ptr_eq(self.view.names(), self.names.all());
        if !same_names {
            self.removed.retain(|name| self.names.id(name).is_some());
        }
        if same_names && shards.iter().eq(self.view.iter()) {
            return;
        }

        let new = ShardSet::new(shards, Arc::clone(self.names.all()));
        for old in self.view.iter().filter(|s| new.by_name(s.name.as_str()).is_none()) {
            events.push(ShardEvent::Gone(old.name.clone()));
        }
        for shard in &new {
            let old = self.view.by_name(shard.name.as_str());
            entry::push_change_events(old, shard, events);
        }

        self.view = Arc::new(new);
    }
}
