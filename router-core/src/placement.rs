//! Placement of new rooms by weighted rendezvous hashing with bounded loads.
//!
//! - Rendezvous (highest random weight) hashing: Thaler and Ravishankar, "Using name-based mappings to increase hit
//!   rates", IEEE/ACM ToN 6(1), 1998. Adding or removing a shard moves only the rooms it gains or loses.
//! - Weights: the score `-ln(u) / w` gives each shard a share proportional to its weight (Schindelhauer and
//!   Schomaker, "Weighted distributed hash tables", SPAA 2005). A weight change moves no room between other shards.
//! - Bounded loads: Mirrokni, Thorup and Zadimoghaddam, "Consistent hashing with bounded loads", SODA 2018; here the
//!   bound is 1.1 × the mean load, scaled by each shard's weight. Loads are measured in participants.
//!
//! Two processes with the same view choose the same shard: scores depend only on names, weights and keys. The
//! logarithm uses only operations that IEEE 754 defines exactly, because `f64::ln` may differ between platforms.

mod score;
#[cfg(test)]
mod tests;

pub(crate) use self::score::mix;
use crate::{
    preference::Preference,
    room::RoomKey,
    shard::{ShardId, ShardName},
    shard_set::{Shard, ShardSet},
};

/// The load bound as a fraction of the mean: 11/10. Two shards then stay within 25 % of each other.
const LOAD_BOUND: (u128, u128) = (11, 10);
/// The load of a room whose participants have not arrived.
pub(crate) const ROOM_LOAD: u32 = 3;

/// Hashes a shard's name for rendezvous hashing. The result is the same in every process, unlike a [`ShardId`].
pub(crate) fn seed(name: &ShardName) -> u64 {
    let hash = blake3::hash(name.as_str().as_bytes());
    let bytes = hash.as_bytes();
    bytes.iter().take(8).fold(0, |n, &byte| (n << 8) | u64::from(byte))
}

/// Returns the shards that accept new rooms, best first: sorted by preference, then by rendezvous score.
pub fn order(key: RoomKey, shards: &ShardSet, preference: Option<&Preference>) -> impl Iterator<Item = ShardId> {
    ranked(key, shards, &[], preference).into_iter().map(|(_, shard)| shard.id)
}

/// A shard that could receive a new room, with its load and load bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The shard.
    pub shard: ShardId,
    /// The shard's load, in participants.
    pub load: u32,
    /// The load at which it gets no more rooms: 1.1 × the mean load of the equally preferred shards, counting the new room and scaled
    /// by this shard's weight.
    pub bound: u64,
}

impl Candidate {
    /// Returns whether the shard is below its bound.
    #[must_use]
    pub fn fits(&self) -> bool {
        u64::from(self.load) < self.bound
    }
}

/// Returns the shards that accept new rooms, except those in `avoid`, with their load bounds and best first.
pub fn candidates(
    key: RoomKey,
    shards: &ShardSet,
    load: impl Fn(ShardId) -> u32,
    avoid: &[ShardId],
    preference: Option<&Preference>,
) -> Vec<Candidate> {
    let ranked = ranked(key, shards, avoid, preference);
    ranked.chunk_by(|a, b| a.0 == b.0).flat_map(|group| with_bounds(group, &load)).collect()
}

/// Computes the load bounds of a group of equally preferred shards. Other shards are excluded from the mean, so that
/// their spare capacity does not override the preference.
fn with_bounds(group: &[(u8, &Shard)], load: impl Fn(ShardId) -> u32) -> Vec<Candidate> {
    let weights: u128 = group.iter().map(|(_, shard)| u128::from(shard.weight)).sum();
    let loads: Vec<_> = group.iter().map(|(_, shard)| load(shard.id)).collect();
    let total: u128 = loads.iter().copied().map(u128::from).sum();

    let with_load = |((_, shard), own): (&(u8, &Shard), u32)| candidate(shard, own, total, weights);
    group.iter().zip(loads).map(with_load).collect()
}

/// Computes a shard's load bound from the `total` load and the `weights` of its group.
fn candidate(shard: &Shard, load: u32, total: u128, weights: u128) -> Candidate {
    let share = LOAD_BOUND.0 * (total + u128::from(ROOM_LOAD)) * u128::from(shard.weight);
    let bound = u64::try_from(share.div_ceil(LOAD_BOUND.1 * weights)).unwrap_or(u64::MAX);
    Candidate { shard: shard.id, load, bound }
}

/// Chooses the shard for a new room: the first of the [`candidates`] that is below its bound. Returns `None` if no
/// shard outside `avoid` accepts rooms.
///
/// Loads may change concurrently. The bound then holds for the values that were read.
pub fn place(
    key: RoomKey,
    shards: &ShardSet,
    load: impl Fn(ShardId) -> u32,
    avoid: &[ShardId],
    preference: Option<&Preference>,
) -> Option<ShardId> {
    // The load bounds of equally preferred shards add up to more than their total load. One of the most
    // preferred shards is therefore always below its bound, and the other shards need not be considered.
    best_below_bound(key, most_preferred(shards, avoid, preference), load)
}

/// Like [`place`], for a room that an evacuation has moved. Among equally preferred shards, it avoids those that await
/// their replacement, so that it moves only once.
///
/// New rooms and those of a failed shard use all shards, because the few that a rollout has replaced so far could not
/// carry them. In contrast, each evacuated shard already has its replacement.
pub(crate) fn place_evacuated(
    key: RoomKey,
    shards: &ShardSet,
    load: impl Fn(ShardId) -> u32,
    avoid: &[ShardId],
    preference: Option<&Preference>,
) -> Option<ShardId> {
    let mut group = most_preferred(shards, avoid, preference);
    if group.iter().any(|shard| !shard.labels.awaits_replacement && shard.can_start_meetings()) {
        group.retain(|shard| !shard.labels.awaits_replacement);
    }
    best_below_bound(key, group, load)
}

fn best_below_bound(key: RoomKey, group: Vec<&Shard>, load: impl Fn(ShardId) -> u32) -> Option<ShardId> {
    let loads: Vec<_> = group.iter().map(|shard| load(shard.id)).collect();
    let weights: u128 = group.iter().map(|shard| u128::from(shard.weight)).sum();
    let total: u128 = loads.iter().copied().map(u128::from).sum();

    let mut best = None;
    let mut best_score = f64::INFINITY;
    for (shard, own) in group.into_iter().zip(loads) {
        // If scores are equal, the shard whose name sorts first wins, as in `ranked`.
        if let Some(score) = score::score_below(best_score, key, shard.seed, shard.weight)
            && candidate(shard, own, total, weights).fits()
        {
            best = Some(shard.id);
            best_score = score;
        }
    }

    best
}

/// Picks one of the most preferred shards at random, in proportion to the weights. The same nonce gives the same shard.
pub(crate) fn pick_random(nonce: u64, shards: &ShardSet, preference: Option<&Preference>) -> Option<ShardId> {
    if preference.is_none() {
        return shards.pick_by_weight(mix(nonce));
    }

    let group = most_preferred(shards, &[], preference);
    let weights: u64 = group.iter().map(|s| u64::from(s.weight)).sum();
    let mut point = mix(nonce).checked_rem(weights)?;

    let hit = group.into_iter().find(|s| {
        let width = u64::from(s.weight);
        let inside = point < width;
        point = point.saturating_sub(width);
        inside
    });
    hit.map(|s| s.id)
}

/// Returns the eligible shards that are closest to the preference, sorted by name.
fn most_preferred<'a>(shards: &'a ShardSet, avoid: &[ShardId], preference: Option<&Preference>) -> Vec<&'a Shard> {
    let mut group = Vec::with_capacity(shards.accepting_len());
    let mut min_distance = u8::MAX;
    for shard in shards.iter().filter(|s| s.takes_rooms() && !avoid.contains(&s.id)) {
        let distance = preference.map_or(0, |preference| preference.distance(shard));
        if distance < min_distance {
            min_distance = distance;
            group.clear();
        }
        if distance == min_distance {
            group.push(shard);
        }
    }
    group
}

/// Returns the eligible shards, best first, each with its distance from the preference. The distance is 0 if there is
/// no preference.
fn ranked<'a>(
    key: RoomKey,
    shards: &'a ShardSet,
    avoid: &[ShardId],
    preference: Option<&Preference>,
) -> Vec<(u8, &'a Shard)> {
    let eligible = shards.iter().filter(|s| s.takes_rooms() && !avoid.contains(&s.id));
    let distance = |s: &Shard| preference.map_or(0, |preference| preference.distance(s));
    let mut scored: Vec<_> = eligible.map(|s| (distance(s), score::score(key, s.seed, s.weight), s)).collect();
    // The sort is stable and shards are ordered by name, so every process breaks ties in the same way.
    scored.sort_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
    scored.into_iter().map(|(distance, _, shard)| (distance, shard)).collect()
}
