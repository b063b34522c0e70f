//! The exchange of tunnel counts for a conflict.

use std::collections::{BTreeMap, BTreeSet};

use super::{CONFLICT_TTL, PINS_PER_MESSAGE};
use crate::{
    cluster::{Cluster, ClusterEvent, Lane, ReplicaId, message::Message},
    pin::Pin,
    room::RoomKey,
    shard::{ShardId, ShardName},
    time::Timestamp,
};

/// The tunnel counts of one room, by shard and replica. Each replica leaves out its tunnels to shards that have failed
/// from its own point of view.
#[derive(Debug, Default)]
pub(super) struct Census {
    tunnels: BTreeMap<(ShardName, ReplicaId), u32>,
    /// The replicas that have sent their counts in the current round.
    counted: BTreeSet<ReplicaId>,
}

impl Census {
    pub(super) fn start_round(&mut self) {
        self.counted.clear();
    }

    fn of(&self, replica: ReplicaId) -> impl Iterator<Item = (ShardName, u32)> {
        let counts = self.tunnels.iter().filter(move |((_, by), _)| *by == replica);
        counts.map(|((shard, _), tunnels)| (shard.clone(), *tunnels))
    }
}

impl Cluster {
    /// Handles another replica's tunnel counts for conflicting rooms.
    pub(in crate::cluster) fn on_census(
        &mut self,
        from: ReplicaId,
        counts: Vec<(RoomKey, ShardName, u32)>,
        now: Timestamp,
    ) {
        for (key, shard, tunnels) in counts {
            let is_elsewhere = tunnels > 0 && self.router.get(key, now).is_some_and(|(pin, ..)| pin.shard != shard);
            if self.conflicts.rooms.get(&key).is_none_or(|conflict| !conflict.is_open && is_elsewhere) {
                self.start_conflict(key, now);
            }

            if let Some(conflict) = self.conflicts.rooms.get_mut(&key) {
                conflict.census.tunnels.insert((shard, from), tunnels);
                conflict.census.counted.insert(from);
            }
            self.hold_if_split(key, now);
        }
    }

    /// Queues this replica's tunnel counts for broadcast, except those already sent with the same value in this round.
    /// The pinned shard is included even with a count of zero, so that the other replicas can distinguish a replica
    /// without tunnels from one that has not reported yet.
    pub(super) fn count_local_tunnels(&mut self, key: RoomKey, now: Timestamp) {
        let Some(conflict) = self.conflicts.rooms.get_mut(&key) else { return };
        let shards = self.router.shards();

        let pinned = self.router.get(key, now).map(|(pin, ..)| pin.shard);
        let reported = conflict.census.of(self.me.id).map(|(shard, _)| shard);
        let mut counts: BTreeMap<_, _> = reported.chain(pinned).map(|shard| (shard, 0)).collect();
        let calls = self.router.local_calls(key).into_iter();
        counts.extend(calls.filter_map(|(shard, tunnels)| Some((shards.name(shard)?.clone(), tunnels))));

        let is_first = conflict.census.counted.insert(self.me.id);
        for (shard, tunnels) in counts {
            let before = conflict.census.tunnels.insert((shard.clone(), self.me.id), tunnels);
            if is_first || before.unwrap_or(0) != tunnels {
                self.conflicts.counts.push((key, shard, tunnels));
            }
        }
        self.hold_if_split(key, now);
    }

    /// Delays the room's requests if its open conflict shows tunnels to a shard other than the pinned one, because the
    /// pin may then still change. Jitsi's client disconnects if another shard responds to its keep-alive request.
    fn hold_if_split(&self, key: RoomKey, now: Timestamp) {
        let Some((conflict, (pin, ..))) = self.conflicts.open(key).zip(self.router.get(key, now)) else { return };

        if conflict.census.tunnels.iter().any(|((shard, _), tunnels)| *tunnels > 0 && *shard != pin.shard) {
            self.router.hold_requests(key, conflict.started_at + CONFLICT_TTL);
        }
    }

    /// Sends the pins and the local counts of unresolved conflicts to a replica that may have missed them.
    pub(in crate::cluster) fn send_tunnel_counts(&mut self, to: ReplicaId, now: Timestamp) {
        let mut pins = Vec::new();
        let mut counts = Vec::new();
        for (&key, conflict) in self.conflicts.rooms.iter().filter(|(_, conflict)| conflict.is_open) {
            pins.extend(self.router.get(key, now).map(|(pin, ..)| (key, pin)));
            counts.extend(conflict.census.of(self.me.id).map(|(shard, tunnels)| (key, shard, tunnels)));
        }

        pins.chunks(PINS_PER_MESSAGE).for_each(|pins| self.send_urgent(to, Message::Pins(pins.to_vec())));
        counts.chunks(PINS_PER_MESSAGE).for_each(|counts| self.send_urgent(to, Message::Census(counts.to_vec())));
    }

    /// Broadcasts the tunnel counts recorded while handling the current input.
    pub(in crate::cluster) fn flush_counts(&mut self) {
        let counts = std::mem::take(&mut self.conflicts.counts);
        for counts in counts.chunks(PINS_PER_MESSAGE) {
            self.broadcast(Lane::Urgent, &Message::Census(counts.to_vec()));
        }
    }

    /// Returns whether all connected replicas have sent their tunnel counts.
    pub(super) fn is_complete(&self, census: &Census) -> bool {
        self.members.linked().all(|(id, _)| census.counted.contains(&id))
    }

    /// Returns the shard that has the most of the room's tunnels, if it has more of them than the shard of `pin`.
    pub(super) fn larger_part(&self, key: RoomKey, pin: &Pin) -> Option<ShardName> {
        let shards = self.router.shards();
        let mut totals: BTreeMap<&ShardName, u64> = BTreeMap::new();
        for ((shard, _), tunnels) in &self.conflicts.rooms.get(&key)?.census.tunnels {
            if !shards.by_name(shard.as_str()).is_some_and(|shard| shard.is_set_down) {
                *totals.entry(shard).or_default() += u64::from(*tunnels);
            }
        }

        let pinned = totals.get(&pin.shard).copied().unwrap_or(0);
        let (shard, _) = totals.into_iter().filter(|(_, total)| *total > pinned).max_by_key(|(_, total)| *total)?;
        Some(shard.clone())
    }

    /// Reports a move to `winner` from each other shard that has the room's tunnels or is `pinned`.
    pub(super) fn report_reunion(&mut self, key: RoomKey, pinned: &ShardName, winner: &ShardName) {
        let shards = self.router.shards();
        let id = |name: &ShardName| shards.by_name(name.as_str()).map(|shard| shard.id);
        let Some((conflict, to)) = self.conflicts.rooms.get(&key).zip(id(winner)) else { return };

        let in_use = conflict.census.tunnels.iter().filter(|(_, tunnels)| **tunnels > 0).map(|((shard, _), _)| shard);
        let losers: BTreeSet<_> = in_use.chain([pinned]).filter(|shard| *shard != winner).collect();
        let losers: Vec<_> = losers.into_iter().filter_map(id).collect();

        for from in losers {
            self.emit(ClusterEvent::Reunited { key, from, to });
        }
    }

    /// Updates the other replicas' tunnel counts after a conflict was resolved in favour of `shard`. Counts for other
    /// shards are discarded. Counts for `shard` are recorded as calls, which keep the room there even if this replica
    /// cannot reach that shard.
    pub(super) fn keep_winning_calls(&mut self, key: RoomKey, name: &ShardName, shard: ShardId, now: Timestamp) {
        let Some(conflict) = self.conflicts.rooms.get_mut(&key) else { return };
        conflict.census.tunnels.retain(|(at, by), tunnels| *by == self.me.id || at == name && *tunnels > 0);

        for (_, replica) in conflict.census.tunnels.keys().filter(|(_, by)| *by != self.me.id) {
            self.router.record_call(key, shard, *replica, now);
        }
    }
}
