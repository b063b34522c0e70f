//! Decides what a new shard takes over from the shards that it replaces: their size and, while an upgrade is stuck,
//! their spec.

use std::{cmp::Reverse, collections::BTreeMap, iter};

use controller_api::GroupKind;

use super::{DesiredShards, Health, Shard};

/// The origin of a new shard's spec, and its initial size.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewShard {
    /// The shard whose spec to copy, instead of using the Jitsi's template.
    pub copy_of: Option<String>,
    /// The sizes with which its scaling groups start, within their bounds.
    pub sizes: BTreeMap<GroupKind, i32>,
}

/// Describes the new shards: a copy of each of `to_copy`, and `to_create` with the current template.
pub(super) fn new_shards(
    desired: DesiredShards,
    shards: &[Shard],
    to_copy: &[&Shard],
    to_create: usize,
) -> Vec<NewShard> {
    // Which shard drains for a new one is decided only once that serves, so the largest are provided for first.
    let is_replaced = |shard: &&Shard| !shard.standby && (shard.is_leaving() || shard.needs_replacement(desired));
    let mut replaced: Vec<_> = shards.iter().filter(is_replaced).collect();
    replaced.sort_by_key(|shard| Reverse(shard.bridges()));

    let mut sizes = replaced.into_iter().map(|shard| shard.sizes.clone());
    let originals = to_copy.iter().map(|original| Some(original.name.clone()));
    let originals = originals.chain(iter::repeat_n(None, to_create));

    originals.map(|copy_of| NewShard { copy_of, sizes: sizes.next().unwrap_or_default() }).collect()
}

/// Returns the outdated shard whose spec last worked, if an upgrade is stuck: no shard with the current template works,
/// and one of them has stalled or is refused by the proxies.
pub(super) fn original(desired: DesiredShards, shards: &[Shard]) -> Option<&Shard> {
    let current = || shards.iter().filter(|shard| shard.current && !shard.is_leaving());
    let has_failed = |shard: &Shard| shard.is_refused || (shard.is_stalled && shard.health == Health::Starting);
    let is_stuck = current().any(has_failed) && !current().any(|shard| shard.health.works());
    if desired.at_once || !is_stuck {
        return None;
    }

    // A login that has been withdrawn does not return to service, in a copy either.
    let has_withdrawn_login = |shard: &Shard| shard.has_outdated_login && shard.is_leaving();
    let has_worked = |shard: &&Shard| shard.can_be_copied && shard.announced && !shard.is_refused;

    let candidates = shards.iter().filter(has_worked).filter(|shard| !has_withdrawn_login(shard));
    candidates.min_by_key(|shard| (shard.has_changed_login, shard.health, Reverse(shard.created)))
}
