//! Decides which discovery source provides each shard.
//!
//! Pins refer to shards by name, so a name must lead to the same server on all replicas, even if several sources list
//! it. The name stays bound to the source that listed it first on any replica. Replicas exchange their bindings and
//! store them with the pins, so the choice does not depend on which source responds first, or at all.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::{MAX_SHARD_NAMES, Registry, ShardEvent, entry::ShardRecord};
use crate::{
    shard::{ShardName, ShardSpec},
    time::Timestamp,
};

/// Name of the source that lists the static addresses.
pub const FIXED_SOURCE: &str = "static";
/// Name of the source that lists the shards which the previous process used. It binds no name.
pub const PREVIOUS_PROCESS: &str = "the previous process";

/// The source to which a shard's name is bound. Of several bindings of one name, the least wins, which is the oldest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Binding {
    /// Time at which the source first listed the name.
    pub since: Timestamp,
    /// Name of the source, or `None` if only the address is known.
    pub source: Option<String>,
    /// An address of the shard. Any source that lists it under this name provides the same server.
    pub address: SocketAddr,
}

/// Bindings by shard name.
pub type Bindings = BTreeMap<ShardName, Binding>;

/// The sources that look their shards up, each with its shard if it can list only that one.
pub type Lookups = BTreeMap<Arc<str>, Option<ShardName>>;

/// A shard that is not used, because its name is bound to another source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameConflict {
    /// The name.
    pub shard: ShardName,
    /// The source to which the name is bound.
    pub used: Arc<str>,
    /// The source that lists another server under the name.
    pub ignored: Arc<str>,
}

/// The sources' lists, and the bindings of the names in them.
#[derive(Debug, Default)]
pub(super) struct Sources {
    /// The configured sources that look their shards up. Their lists can be late or incomplete, so they keep a name
    /// while they do not list it.
    lookups: Lookups,
    /// The last list of each source that has responded.
    pub(super) lists: BTreeMap<Arc<str>, Vec<ShardSpec>>,
    /// The content of `lists`, by name and source.
    listings: BTreeMap<ShardName, BTreeMap<Arc<str>, ShardSpec>>,
    own: Bindings,
    peers: BTreeMap<ShardName, BTreeSet<Binding>>,
    /// The sources whose listing of a name is not used, because of a conflict or the limit on shards. They are retried,
    /// because the cause may go away without a new list.
    refused: BTreeMap<ShardName, BTreeSet<Arc<str>>>,
}

impl Sources {
    /// Returns whether a list would change nothing. The first response to a lookup counts even if it is empty.
    pub(super) fn is_repeated(&self, source: &str, shards: &[ShardSpec]) -> bool {
        self.lists.get(source).map_or(shards.is_empty() && !self.lookups.contains_key(source), |list| list == shards)
    }

    pub(super) fn has_refused(&self) -> bool {
        !self.refused.is_empty()
    }

    fn listings(&self, name: &ShardName) -> impl Iterator<Item = (&Arc<str>, &ShardSpec)> {
        self.listings.get(name).into_iter().flatten()
    }

    /// Returns the sources that may come to list a name. On another replica, a source's name can stand for another shard.
    fn lookups_for<'a>(&'a self, name: &ShardName) -> impl Iterator<Item = &'a Arc<str>> {
        self.lookups
            .iter()
            .filter(move |(_, only)| only.as_ref().is_none_or(|only| only == name))
            .map(|(source, _)| source)
    }

    pub(super) fn is_bound(&self, name: &ShardName) -> bool {
        self.own.contains_key(name)
    }

    /// Returns the local source to which a binding refers, if there is one.
    fn resolve(&self, name: &ShardName, binding: &Binding) -> Option<&Arc<str>> {
        let named = binding.source.as_deref();
        let by_name = self.listings(name).find(|(source, _)| Some(&***source) == named);
        let by_address = || self.listings(name).find(|(_, spec)| spec.addresses.contains(&binding.address));
        let awaited = || self.lookups_for(name).find(|source| Some(&***source) == named);

        by_name.or_else(by_address).map(|(source, _)| source).or_else(awaited)
    }

    /// Returns this replica's binding of a name with its source. A source that is unknown may be any that has not
    /// responded yet.
    fn own_binding(&self, name: &ShardName) -> Option<(&Binding, &Arc<str>)> {
        let binding = self.own.get(name)?;
        let silent = || self.lookups_for(name).find(|it| binding.source.is_none() && !self.lists.contains_key(*it));
        Some((binding, self.resolve(name, binding).or_else(silent)?))
    }

    /// Returns the source that provides a shard, and the binding that says so unless the name is new.
    fn holder(&self, name: &ShardName) -> Option<(Arc<str>, Option<Binding>)> {
        let peers = self.peers.get(name).into_iter().flatten();
        let peers = peers.filter_map(|binding| Some((binding, self.resolve(name, binding)?)));

        match peers.chain(self.own_binding(name)).min() {
            Some((binding, source)) => Some((Arc::clone(source), Some(binding.clone()))),
            None => self.listings(name).next().map(|(source, _)| (Arc::clone(source), None)),
        }
    }
}

fn overlap(first: &[SocketAddr], second: &[SocketAddr]) -> bool {
    first.iter().any(|address| second.contains(address))
}

impl Registry {
    /// Sets the configured sources that look their shards up, as opposed to static lists.
    pub(crate) fn set_lookups(&mut self, lookups: Lookups) {
        self.sources.lists.retain(|source, list| !list.is_empty() || lookups.contains_key(source));
        self.sources.lookups = lookups;
    }

    pub(crate) fn bindings(&self) -> Bindings {
        self.sources.own.clone()
    }

    /// Restores the bindings of the shards that pins refer to. Each lasts for as long as rooms wait for its shard.
    pub(crate) fn restore_bindings(&mut self, mut bindings: Bindings) {
        bindings.retain(|name, _| self.entries.contains_key(name));
        self.sources.own = bindings;
    }

    /// Replaces the bindings of the other replicas.
    pub(crate) fn set_peer_bindings(&mut self, bindings: Vec<(ShardName, Binding)>, now: Timestamp) -> Vec<ShardEvent> {
        self.sources.peers.clear();
        for (name, binding) in bindings {
            self.sources.peers.entry(name).or_default().insert(binding);
        }

        let mut events = Vec::new();
        for name in self.entries.keys().cloned().collect::<Vec<_>>() {
            self.assign(&name, now, &mut events);
        }
        self.refresh(now, &mut events);
        events
    }

    pub(crate) fn name_conflicts(&self) -> Vec<NameConflict> {
        let mut conflicts = Vec::new();
        for (shard, refused) in &self.sources.refused {
            let Some((used, _)) = self.sources.holder(shard) else { continue };
            for ignored in refused.iter().filter(|source| **source != used).cloned() {
                conflicts.push(NameConflict { shard: shard.clone(), used: Arc::clone(&used), ignored });
            }
        }
        conflicts
    }

    pub(super) fn apply_discovery(
        &mut self,
        source: &Arc<str>,
        shards: Vec<ShardSpec>,
        hold_down: Duration,
        now: Timestamp,
        events: &mut Vec<ShardEvent>,
    ) {
        let before = self.sources.lists.insert(Arc::clone(source), shards.clone()).unwrap_or_default();

        let mut listed = BTreeSet::new();
        for spec in shards.into_iter().filter(|spec| !spec.addresses.is_empty()) {
            let name = spec.name.clone();
            if listed.insert(name.clone()) {
                self.sources.listings.entry(name.clone()).or_default().insert(Arc::clone(source), spec);
                self.assign(&name, now, events);
            } else {
                events.push(ShardEvent::Refused { shard: name, why: format!("{source} lists it twice") });
            }
        }

        for ShardSpec { name, .. } in before.into_iter().filter(|spec| !listed.contains(&spec.name)) {
            let mut others = self.sources.listings.remove(&name).unwrap_or_default();
            others.remove(source);
            if !others.is_empty() {
                self.sources.listings.insert(name.clone(), others);
            }

            if let Some(entry) = self.entries.get_mut(&name).filter(|entry| entry.is_from(source)) {
                entry.mark_unlisted(hold_down, now);
            }
            self.assign(&name, now, events);
        }
    }

    /// Ends the bindings of shards that are gone, and adds the refused shards whose name or identifier has become free.
    pub(super) fn retry_refused(&mut self, now: Timestamp, events: &mut Vec<ShardEvent>) {
        self.sources.own.retain(|name, _| self.entries.get(name).is_some_and(|entry| entry.keeps_name(now)));

        for name in self.sources.refused.keys().cloned().collect::<Vec<_>>() {
            self.assign(&name, now, events);
        }
    }

    /// Updates a shard from the source that holds its name, and refuses other servers of that name.
    fn assign(&mut self, name: &ShardName, now: Timestamp, events: &mut Vec<ShardEvent>) {
        if !self.entries.get(name).is_some_and(|entry| entry.keeps_name(now)) {
            self.sources.own.remove(name);
        }

        let reported = self.sources.refused.remove(name).unwrap_or_default();
        let Some((holder, binding)) = self.sources.holder(name) else { return };
        let spec = self.sources.listings.get(name).and_then(|listings| listings.get(&holder)).cloned();
        let mut addresses = spec.as_ref().map(|spec| spec.addresses.clone()).unwrap_or_default();
        addresses.extend(binding.as_ref().map(|binding| binding.address));

        // This replica has bound the name to another server, before it learned of an older binding.
        if self.sources.own_binding(name).is_some_and(|(_, source)| *source != holder)
            && let Some(entry) = self.entries.get_mut(name)
            && entry.is_discovered()
            && !overlap(entry.addresses(), &addresses)
        {
            entry.forget_server(now);
            self.sources.own.remove(name);
            events.push(ShardEvent::Replaced(name.clone()));
        }

        let mut refused = BTreeMap::new();
        for (source, _) in self.sources.listings(name).filter(|(_, spec)| !overlap(&spec.addresses, &addresses)) {
            refused.insert(Arc::clone(source), format!("{source} lists it, but the name is bound to {holder}"));
        }

        let since = binding.map_or(now, |binding| binding.since);
        if let Some(spec) = spec
            && self.register(&holder, spec, since, now).is_none()
        {
            let why = format!("the limit of {MAX_SHARD_NAMES} shards is reached, counting removed ones with pins");
            refused.insert(holder, why);
        }

        for (source, why) in refused {
            if !reported.contains(&source) {
                events.push(ShardEvent::Refused { shard: name.clone(), why });
            }
            self.sources.refused.entry(name.clone()).or_default().insert(source);
        }
    }

    /// Applies a source's listing of a shard, and binds its name. Returns `None` if no identifier is free.
    fn register(&mut self, source: &Arc<str>, spec: ShardSpec, since: Timestamp, now: Timestamp) -> Option<()> {
        let name = spec.name.clone();
        let id = self.names.acquire(&name)?;
        self.removed.remove(&name);

        if &**source != PREVIOUS_PROCESS {
            let binding = Binding { since, source: Some(source.to_string()), address: *spec.addresses.first()? };
            self.sources.own.insert(name.clone(), binding);
        }

        let placeholder = || ShardRecord::placeholder(id, name.clone(), Timestamp(0), self.settings);
        self.entries.entry(name.clone()).or_insert_with(placeholder).mark_listed(source, spec, now);
        Some(())
    }
}
