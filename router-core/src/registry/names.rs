//! Assignment of numeric identifiers to shard names.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
};

use crate::shard::{ShardId, ShardName};

/// Maximum number of shards at one time, including removed shards that pins still refer to.
pub(crate) const MAX_SHARD_NAMES: usize = 4096;

/// Shared reference counts, one for each shard identifier. An instance counts either the pins that refer to each shard,
/// including ended pins, or the tunnels to each shard.
#[derive(Clone, Debug)]
pub(crate) struct References(Arc<[AtomicU32]>);

impl Default for References {
    fn default() -> Self {
        Self((0..MAX_SHARD_NAMES).map(|_| AtomicU32::new(0)).collect())
    }
}

impl References {
    pub(crate) fn add(&self, id: ShardId) {
        if let Some(count) = self.0.get(usize::from(id.0)) {
            count.fetch_add(1, Relaxed);
        }
    }

    pub(crate) fn remove(&self, id: ShardId) {
        if let Some(count) = self.0.get(usize::from(id.0)) {
            count.fetch_sub(1, Relaxed);
        }
    }

    pub(crate) fn is_referenced(&self, id: ShardId) -> bool {
        self.0.get(usize::from(id.0)).is_some_and(|count| count.load(Relaxed) > 0)
    }
}

/// Maps shard names to identifiers, so that a pin stores two bytes instead of a name.
///
/// A removed shard keeps its identifier, so its pins are still valid if it returns. An identifier is reused only when
/// all identifiers are assigned. The one that has been idle longest is chosen, because a request in flight may still
/// hold a recently released identifier.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// Indexed by identifier. Replaced on every change, so readers can detect changes by pointer.
    all: Arc<Vec<ShardName>>,
    ids: HashMap<ShardName, ShardId>,
    /// For each identifier, when it became idle, or `None` while a shard holds it. The value is that of the counter
    /// `releases` at that moment, so the lowest value belongs to the identifier that has been idle longest.
    idle_since: Vec<Option<u64>>,
    releases: u64,
    pub(super) references: References,
}

impl Names {
    /// Returns the name's identifier and reserves it until [`Self::release`]. Returns `None` if all are in use.
    pub(super) fn acquire(&mut self, name: &ShardName) -> Option<ShardId> {
        let id = match self.id(name) {
            Some(id) => id,
            None => self.assign(name)?,
        };
        self.idle_since[usize::from(id.0)] = None;
        Some(id)
    }

    /// Allows the identifier to be reused once no pin refers to it.
    pub(super) fn release(&mut self, id: ShardId) {
        self.releases += 1;
        self.idle_since[usize::from(id.0)] = Some(self.releases);
    }

    fn assign(&mut self, name: &ShardName) -> Option<ShardId> {
        let id = if self.all.len() < MAX_SHARD_NAMES {
            let id = ShardId(u16::try_from(self.all.len()).ok()?);
            Arc::make_mut(&mut self.all).push(name.clone());
            self.idle_since.push(None);
            id
        } else {
            let idle = self.idle_since.iter().zip((0..).map(ShardId)).filter_map(|(since, id)| Some(((*since)?, id)));
            let (_, id) = idle.filter(|(_, id)| !self.references.is_referenced(*id)).min()?;
            let previous = std::mem::replace(&mut Arc::make_mut(&mut self.all)[usize::from(id.0)], name.clone());
            self.ids.remove(&previous);
            id
        };

        self.ids.insert(name.clone(), id);
        Some(id)
    }

    pub(super) fn id(&self, name: &ShardName) -> Option<ShardId> {
        self.ids.get(name).copied()
    }

    /// All names, indexed by identifier.
    pub(super) fn all(&self) -> &Arc<Vec<ShardName>> {
        &self.all
    }
}
