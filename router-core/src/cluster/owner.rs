//! Chooses the replica that places a new room, by rendezvous hashing.

#[cfg(test)]
mod tests;

use super::ReplicaId;
use crate::{
    placement::mix,
    room::{RoomKey, low_u64},
};

/// Returns the replicas in ownership order for a room. The first places the room and the second confirms the placement.
///
/// Removing a replica does not change the order of the others, and each replica ranks first for an equal share of the
/// rooms. Only integer arithmetic is used, so that all replicas get the same result.
pub(super) fn order(key: RoomKey, replicas: impl Iterator<Item = ReplicaId>) -> Vec<ReplicaId> {
    let mut scored: Vec<_> = replicas.map(|replica| (score(key, replica), replica)).collect();
    scored.sort_unstable();
    scored.dedup();
    scored.into_iter().map(|(_, replica)| replica).collect()
}

/// Returns the rendezvous score. The lowest score ranks first.
fn score(key: RoomKey, replica: ReplicaId) -> u64 {
    // Hash the replica ID on its own before combining it with the key. Shards are also chosen by a hash of the room
    // key, so a replica whose ID is close to a shard's seed might otherwise tend to own the rooms of that shard.
    let seed = mix(replica.0);
    mix(mix(low_u64(key.0) ^ seed).wrapping_add(low_u64(key.0 >> 64)))
}
