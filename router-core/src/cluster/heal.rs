//! Healing: chooses one shard for a room whose participants are on several, for example after a partition.
//!
//! Pin ranking makes all replicas agree immediately, but it ignores where the participants are. So before a tunnel to a
//! working shard is closed without an operator's action, every replica broadcasts its tunnel counts for the room. The
//! replica that ranks first for the room then adds up (tallies) the counts and chooses the shard with the most tunnels.
//! The counts go to all replicas because, right after a partition, they do not yet agree on which of them ranks first.

mod census;

use std::{collections::BTreeMap, time::Duration};

use self::census::Census;
use super::{Cluster, ClusterEvent, Lane, Output, ReplicaState, gossip::PINS_PER_MESSAGE, message::Message, owner};
use crate::{
    pin::{DeciderId, Pin},
    room::RoomKey,
    shard::{ShardId, ShardName},
    time::Timestamp,
};

/// Time from the start of a conflict until the room's owner adds up the tunnel counts and chooses a shard. It allows a
/// few round trips for the counts to arrive.
const TALLY_DELAY: Duration = Duration::from_millis(300);
/// Time from the start of a conflict after which any replica that is connected to all members resolves the conflict
/// with the tunnel counts that it has, even if it is not the room's owner.
const MAX_TALLY_DELAY: Duration = Duration::from_secs(1);
/// Interval between checks whether this replica can resolve an open conflict yet.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Time from the start of a conflict after which a replica that has received no resolution resolves the conflict
/// itself, even if it is not connected to all members.
const RESOLUTION_TIMEOUT: Duration = Duration::from_millis(1_200);
/// Time for which a conflict is remembered, so that late messages do not reopen it after it has been resolved.
const CONFLICT_TTL: Duration = Duration::from_secs(5);
/// Maximum number of tracked conflicts. Further conflicts are resolved by pin rank alone.
const MAX_CONFLICTS: usize = 100_000;

/// Rooms with conflicting pins or tunnels.
#[derive(Debug, Default)]
pub(super) struct Conflicts {
    rooms: BTreeMap<RoomKey, Conflict>,
    /// Rooms to check again, by due time.
    timers: BTreeMap<Timestamp, Vec<RoomKey>>,
    /// Local tunnel counts that have not been broadcast yet.
    counts: Vec<(RoomKey, ShardName, u32)>,
    /// Time at which a connection to another replica last opened or closed.
    last_link_change: Timestamp,
}

#[derive(Debug, Default)]
struct Conflict {
    started_at: Timestamp,
    /// Epoch of the room's pin at the start of the conflict.
    epoch: u32,
    census: Census,
    is_open: bool,
    /// Whether this replica has already rejected another replica's resolution because it contradicted the tunnel counts
    /// known here. The resolution that answers this objection is accepted, because its sender may know of tunnels that
    /// this replica does not.
    has_objected: bool,
}

impl Conflicts {
    pub(super) fn count(&self) -> usize {
        self.rooms.len()
    }

    fn open(&self, key: RoomKey) -> Option<&Conflict> {
        self.rooms.get(&key).filter(|conflict| conflict.is_open)
    }

    fn set_timer(&mut self, key: RoomKey, at: Timestamp) {
        self.timers.entry(at).or_default().push(key);
    }
}

impl Cluster {
    /// Handles the room's tunnels to shards other than the pinned one. If they carry a call, starts tracking a conflict
    /// so that the replicas choose a shard together, and otherwise closes them. `is_concurrent` means that the room has
    /// another live pin with the same epoch, which also counts as a conflict.
    pub(super) fn reconcile_tunnels(&mut self, key: RoomKey, is_concurrent: bool, now: Timestamp) {
        let Some((pin, shard, _)) = self.router.get(key, now) else { return };
        if !is_concurrent && self.is_binding(key, &pin) {
            return self.finish_conflict(key, now);
        }
        if self.conflicts.open(key).is_some() {
            return self.count_local_tunnels(key, now);
        }

        let is_new = !self.conflicts.rooms.contains_key(&key);
        let is_disputed = self.has_call_elsewhere(key, shard) || is_concurrent && is_new;
        if is_disputed && self.start_conflict(key, now) {
            self.emit(ClusterEvent::Conflict { key });
            self.push_pin(key, now);
        } else {
            self.finish_conflict(key, now);
        }
    }

    /// Broadcasts a pin that an operator has changed on this replica. The caller closes the local tunnels.
    pub(super) fn on_local_change(&mut self, key: RoomKey, now: Timestamp) {
        self.push_pin(key, now);
        self.router.dismiss_tunnels(key, self.router.lookup(key, now).map(|view| view.shard));
    }

    /// Returns whether a pin applies even if another shard has more of the room's participants. An ended pin always
    /// does. A pin that an operator has ordered does too, but during an open conflict only if it is newer than the pin
    /// with which the conflict started.
    fn is_binding(&self, key: RoomKey, pin: &Pin) -> bool {
        let is_in_dispute = self.conflicts.open(key).is_some_and(|conflict| pin.epoch <= conflict.epoch);
        pin.ended || !pin.decider.is_automatic() && !is_in_dispute
    }

    fn has_call_elsewhere(&self, key: RoomKey, shard: ShardId) -> bool {
        self.router.local_calls(key).iter().any(|(at, _)| *at != shard)
    }

    /// Records that a connection to another replica opened or closed. This delays the resolution of conflicts, because
    /// tunnel counts may be missing.
    pub(super) fn links_changed(&mut self, now: Timestamp) {
        self.conflicts.last_link_change = now;
    }

    /// Merges the pins with which another replica has resolved conflicts. If a resolution appears to have overlooked
    /// local calls on another shard, this replica rejects it once and starts a new round of counting.
    pub(super) fn on_settled(&mut self, pins: Vec<(RoomKey, Pin)>, now: Timestamp) {
        for (key, settled) in pins {
            let was_counted = self.conflicts.open(key).is_some();
            self.merge(key, &settled, now);

            let Some((pin, shard, _)) = self.router.get(key, now) else { continue };
            let Some(conflict) = self.conflicts.open(key).filter(|_| pin.shard == settled.shard) else { continue };
            let is_doubtful = !was_counted || self.larger_part(key, &pin).is_some();

            // A new tally takes time, so an earlier resolution was sent before the objection, as during a partition.
            let answers_objection = conflict.has_objected && now.since(conflict.started_at) >= TALLY_DELAY;

            if !is_doubtful || answers_objection || !self.has_call_elsewhere(key, shard) {
                self.finish_conflict(key, now);
            } else if !conflict.has_objected {
                self.start_conflict(key, now);
            }
        }
    }

    /// Checks for a conflict in each room that has a new tunnel to a shard other than the pinned one. Then handles the
    /// timers that are due: resolves open conflicts if possible, and forgets resolved ones that have expired.
    pub(super) fn advance_healing(&mut self, now: Timestamp) {
        for key in self.router.take_displaced() {
            self.reconcile_tunnels(key, false, now);
        }

        let later = self.conflicts.timers.split_off(&(now + Duration::from_millis(1)));
        let due = std::mem::replace(&mut self.conflicts.timers, later);

        let mut resolutions = Vec::new();
        for key in due.into_values().flatten() {
            let Some(conflict) = self.conflicts.rooms.get(&key) else { continue };
            let expiry = conflict.started_at + CONFLICT_TTL;

            if conflict.is_open {
                if self.can_tally(key, conflict, now) {
                    resolutions.extend(self.settle(key, now));
                }
                self.conflicts.set_timer(key, now + RECHECK_INTERVAL);
            } else if now < expiry {
                self.conflicts.set_timer(key, expiry);
            } else {
                self.conflicts.rooms.remove(&key);
            }
        }

        for pins in resolutions.chunks(PINS_PER_MESSAGE) {
            self.broadcast(Lane::Urgent, &Message::Settled(pins.to_vec()));
        }
    }

    /// Returns whether this replica should resolve the conflict now. The more likely it is to lack some tunnel counts,
    /// the longer it waits, so that a better informed replica can decide first.
    fn can_tally(&self, key: RoomKey, conflict: &Conflict, now: Timestamp) -> bool {
        let all_linked = self.members.live().all(|(node, _)| node.id == self.me.id || self.members.is_linked(node.id));
        let is_stable = now.since(self.conflicts.last_link_change) >= TALLY_DELAY;

        let delay = match all_linked {
            true if is_stable && self.is_complete(&conflict.census) && self.is_conflict_owner(key) => TALLY_DELAY,
            true => MAX_TALLY_DELAY,
            false => RESOLUTION_TIMEOUT,
        };
        now.since(conflict.started_at) >= delay
    }

    /// Opens or reopens the room's conflict, and starts a round in which the replicas exchange their tunnel counts.
    /// Returns `false` if too many conflicts are tracked already.
    fn start_conflict(&mut self, key: RoomKey, now: Timestamp) -> bool {
        if self.conflicts.rooms.len() >= MAX_CONFLICTS && !self.conflicts.rooms.contains_key(&key) {
            return false;
        }

        let conflict = self.conflicts.rooms.entry(key).or_default();
        conflict.started_at = now;
        conflict.epoch = self.router.get(key, now).map_or(0, |(pin, ..)| pin.epoch);
        conflict.has_objected = conflict.is_open;
        conflict.is_open = true;
        conflict.census.start_round();

        self.conflicts.set_timer(key, now + TALLY_DELAY);
        self.count_local_tunnels(key, now);
        true
    }

    /// Resolves a conflict in favour of the shard with the most tunnels.
    fn settle(&mut self, key: RoomKey, now: Timestamp) -> Option<(RoomKey, Pin)> {
        if let Some((ranked, ..)) = self.router.get(key, now)
            && !self.is_binding(key, &ranked)
        {
            let larger = self.larger_part(key, &ranked);
            self.report_reunion(key, &ranked.shard, larger.as_ref().unwrap_or(&ranked.shard));

            if let Some(shard) = larger {
                let epoch = ranked.epoch.saturating_add(1);
                let decider = DeciderId(self.me.id.0).automatic();
                self.router.merge(key, Pin { shard, epoch, created: now, decider, last_seen: now, ended: false }, now);
            }
        }

        self.finish_conflict(key, now);
        Some((key, self.router.get(key, now)?.0))
    }

    /// Closes the room's tunnels to shards other than the pinned one, and ends its conflict if it has one.
    fn finish_conflict(&mut self, key: RoomKey, now: Timestamp) {
        let pinned = self.router.get(key, now).filter(|(pin, ..)| !pin.ended);
        let except = pinned.as_ref().map(|(_, shard, _)| *shard);
        let was_open = self.conflicts.rooms.get_mut(&key).is_some_and(|it| std::mem::take(&mut it.is_open));

        if let Some((pin, shard, _)) = pinned
            && was_open
        {
            self.keep_winning_calls(key, &pin.shard, shard, now);
            self.emit(ClusterEvent::Settled { key, shard });
        }

        self.router.dismiss_tunnels(key, except);
        self.out.push(Output::CloseTunnels { key, except });
        if was_open {
            // Broadcast the updated local counts, so that a replica that receives the earlier counts late does not act
            // on tunnels that are now closed.
            self.count_local_tunnels(key, now);
        }
    }

    /// Returns whether this replica must resolve the room's conflict, which is the case if it ranks first among the
    /// connected replicas. Connections are used because, after a partition, they recover sooner than the membership
    /// view.
    fn is_conflict_owner(&self, key: RoomKey) -> bool {
        let ready = |(id, state)| (state == ReplicaState::Ready).then_some(id);
        let me = (self.me.id, self.members.state());
        let candidates = self.members.linked().chain([me]).filter_map(ready);
        owner::order(key, candidates).first() == Some(&self.me.id)
    }
}
