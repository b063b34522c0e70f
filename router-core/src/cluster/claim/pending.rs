//! Rooms that are waiting for placement, and the claims and proposals in flight for them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap, VecDeque},
    time::Duration,
};

use crate::{cluster::ReplicaId, pin::Pin, preference::Preference, room::RoomKey, time::Timestamp};

/// Maximum number of rooms waiting for placement. Requests for further rooms are refused.
pub(in crate::cluster) const MAX_PENDING_ROOMS: usize = 10_000;
/// Maximum number of waiters for one room.
pub(in crate::cluster) const MAX_WAITERS: usize = 1_000;

/// Returns how long a room's owner waits for another replica to confirm a proposal. This timeout plus one tick and one
/// round trip is shorter than [`attempt_timeout`], so that no replica gives up on an owner that is about to respond.
pub(in crate::cluster) fn confirm_timeout(claim_timeout: Duration) -> Duration {
    (claim_timeout / 6).max(Duration::from_millis(25))
}

/// Returns the time to wait for one replica before trying the next, for example 50 ms if the claim timeout is 150 ms.
/// It scales with the claim timeout, because operators raise the claim timeout when replicas are far apart.
pub(in crate::cluster) fn attempt_timeout(claim_timeout: Duration) -> Duration {
    (claim_timeout / 3).max(Duration::from_millis(50))
}

/// Time for which accepted proposals are remembered. It exceeds the time needed to detect a dead replica, so that the
/// proposals are still known when their proposer turns out to have failed.
const ACCEPTED_TTL: Duration = Duration::from_secs(5);

/// A request or message that waits for a room's placement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cluster) enum Waiter {
    /// A local request.
    Request { ticket: u64 },
    /// A claim from another replica.
    Claim { from: ReplicaId, id: u32 },
    /// A proposal from another replica that awaits our confirmation.
    Proposal { from: ReplicaId, id: u32 },
}

/// The current step in placing a room. Replicas are ranked for each room: the first (the owner) chooses the shard, and
/// the second confirms that choice.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::cluster) enum Step {
    /// No claim or proposal is in flight.
    Idle,
    /// A claim was sent to `replica`.
    Claiming { replica: ReplicaId, id: u32 },
    /// This replica chose a shard and is waiting for the second-ranked replica to confirm it.
    Proposing { replica: ReplicaId, id: u32, pin: Pin },
}

/// Options that accompany a claim.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct ClaimOptions {
    /// The claim was already forwarded once, so this replica must place the room.
    pub(in crate::cluster) relayed: bool,
    /// Placement preference of the first request for the room.
    pub(in crate::cluster) preference: Option<Preference>,
}

/// A room that is waiting for placement.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct PendingRoom {
    pub(in crate::cluster) waiters: Vec<Waiter>,
    /// Whether another replica also claimed the room, even if that replica is no longer waiting for a response.
    pub(in crate::cluster) claimed: bool,
    pub(in crate::cluster) since: Timestamp,
    /// Time at which this replica places the room itself, regardless of the owner.
    pub(in crate::cluster) deadline: Timestamp,
    /// Deadline of the current step.
    pub(in crate::cluster) step_deadline: Timestamp,
    pub(in crate::cluster) tried: Vec<ReplicaId>,
    pub(in crate::cluster) options: ClaimOptions,
    pub(in crate::cluster) step: Step,
}

/// Recently accepted proposals. They are kept in case the proposer fails before it broadcasts the pins.
#[derive(Debug, Default)]
pub(in crate::cluster) struct AcceptedProposals(VecDeque<(Timestamp, ReplicaId, RoomKey)>);

impl AcceptedProposals {
    pub(in crate::cluster) fn record(&mut self, from: ReplicaId, key: RoomKey, now: Timestamp) {
        let old = |&(at, ..): &(Timestamp, ReplicaId, RoomKey)| now.since(at) >= ACCEPTED_TTL;
        while self.0.len() >= MAX_PENDING_ROOMS || self.0.front().is_some_and(old) {
            self.0.pop_front();
        }
        self.0.push_back((now, from, key));
    }

    /// Removes and returns the rooms recently proposed by a replica that has been lost.
    pub(in crate::cluster) fn take(&mut self, from: ReplicaId, now: Timestamp) -> Vec<RoomKey> {
        let fresh = |&(at, proposer, key): &(Timestamp, ReplicaId, RoomKey)| {
            (proposer == from && now.since(at) < ACCEPTED_TTL).then_some(key)
        };
        let keys = self.0.iter().filter_map(fresh).collect();
        self.0.retain(|(_, proposer, _)| *proposer != from);
        keys
    }
}

/// All rooms that are waiting for placement.
#[derive(Debug, Default)]
pub(in crate::cluster) struct Claims {
    pub(in crate::cluster) pending: BTreeMap<RoomKey, PendingRoom>,
    pub(in crate::cluster) accepted: AcceptedProposals,
    /// Claims and proposals in flight, by message ID.
    in_flight: BTreeMap<u32, RoomKey>,
    timers: BinaryHeap<Reverse<(Timestamp, RoomKey)>>,
    last_id: u32,
}

impl Claims {
    /// Returns the numbers of pending rooms and of messages in flight.
    pub(in crate::cluster) fn counts(&self) -> (usize, usize) {
        (self.pending.len(), self.in_flight.len())
    }

    /// Allocates a message ID for a claim or proposal about `key`.
    pub(in crate::cluster) fn allocate_id(&mut self, key: RoomKey) -> u32 {
        self.last_id = self.last_id.wrapping_add(1);
        self.in_flight.insert(self.last_id, key);
        self.last_id
    }

    /// Returns the room that a response refers to, if the response is still expected.
    pub(in crate::cluster) fn take_in_flight(&mut self, id: u32) -> Option<RoomKey> {
        let key = self.in_flight.remove(&id)?;
        let expected_id = match &self.pending.get(&key)?.step {
            Step::Idle => None,
            Step::Claiming { id, .. } | Step::Proposing { id, .. } => Some(*id),
        };
        (expected_id == Some(id)).then_some(key)
    }

    /// Stops expecting a response to the step's claim or proposal.
    pub(in crate::cluster) fn cancel_in_flight(&mut self, step: &Step) {
        if let Step::Claiming { id, .. } | Step::Proposing { id, .. } = step {
            self.in_flight.remove(id);
        }
    }

    /// Sets a timer for `key` at `at`.
    pub(in crate::cluster) fn set_timer(&mut self, key: RoomKey, at: Timestamp) {
        self.timers.push(Reverse((at, key)));
    }

    /// Returns the next room whose deadline has passed.
    pub(in crate::cluster) fn next_due(&mut self, now: Timestamp) -> Option<RoomKey> {
        while let Some(&Reverse((at, key))) = self.timers.peek() {
            if at > now {
                return None;
            }
            self.timers.pop();

            // Skip stale timers: the room may have been placed, or its deadline extended.
            if self.pending.get(&key).is_some_and(|pending| pending.step_deadline <= now || pending.deadline <= now) {
                return Some(key);
            }
        }
        None
    }

    /// Returns the rooms with no claim or proposal in flight.
    pub(in crate::cluster) fn idle(&self) -> Vec<RoomKey> {
        let idle = |pending: &PendingRoom| pending.step == Step::Idle;
        self.pending.iter().filter(|(_, pending)| idle(pending)).map(|(&key, _)| key).collect()
    }

    /// Returns the rooms that are waiting for a response from `replica`.
    pub(in crate::cluster) fn waiting_for(&self, replica: ReplicaId) -> Vec<RoomKey> {
        let waits = |pending: &PendingRoom| match &pending.step {
            Step::Idle => false,
            Step::Claiming { replica: other, .. } | Step::Proposing { replica: other, .. } => *other == replica,
        };
        self.pending.iter().filter(|(_, pending)| waits(pending)).map(|(&key, _)| key).collect()
    }
}
