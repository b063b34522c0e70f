//! Claims: requests to a room's owner to place an unknown room. A replica has at most one claim per room in flight.
//!
//! The owner chooses a shard and first proposes it to the second-ranked replica ([`Message::Propose`]). The replicas'
//! member lists may briefly differ by one member, so that two replicas both consider themselves the owner. These two
//! rank first and second in the union of their lists, so one proposes to the other before it responds to any request.
//! They therefore cannot send two participants to different shards, regardless of clock skew.
//!
//! Several replicas can become ready at once, so that the lists differ by more. For one claim timeout, such a replica is
//! therefore passed over as the second. The previous owner then takes part in every placement.
//!
//! The placement is not revealed to anyone else until the second replica has responded. That replica gets the proposal
//! even if it sent the claim. After its response two replicas know the placement, so a single crash cannot lose a
//! placement that a client has seen: if the owner fails, the second replica broadcasts the pin.
//!
//! A joining replica places no rooms. It becomes ready only when it can reach all members, because otherwise it could
//! not send proposals to the second-ranked replica.

mod pending;
mod response;

use std::{cmp::Reverse, time::Duration};

pub(super) use self::pending::{ClaimOptions, Claims};
use self::pending::{MAX_PENDING_ROOMS, MAX_WAITERS, PendingRoom, Step, Waiter, attempt_timeout, confirm_timeout};
use super::{
    ClaimOutcome, Cluster, ClusterEvent, ReplicaId, ReplicaState,
    message::{ClaimRefusal, Message},
    owner,
};
use crate::{
    pin::Pin,
    preference::Preference,
    room::RoomKey,
    router::{Decision, PinEffect, Refusal},
    time::Timestamp,
};

impl Cluster {
    /// Handles a local request for an unknown room.
    pub(super) fn on_room_request(
        &mut self,
        key: RoomKey,
        ticket: u64,
        preference: Option<Preference>,
        now: Timestamp,
    ) {
        self.add_waiter(key, Waiter::Request { ticket }, ClaimOptions { relayed: false, preference }, now);
    }

    /// Handles a claim from another replica.
    pub(super) fn on_claim(&mut self, from: ReplicaId, id: u32, key: RoomKey, options: ClaimOptions, now: Timestamp) {
        // A replica that cannot reach any shard does not know which shards can host a new meeting.
        let shards = self.router.shards();
        let is_isolated = shards.available_len() > 0 && !shards.is_any_reachable();
        let cannot_place = is_isolated && self.existing_decision(key, now).is_none();

        if self.members.state() == ReplicaState::Joining || cannot_place {
            return self.send_urgent(from, Message::Refused { id, why: ClaimRefusal::NotReady });
        }

        let is_mutual = self.claims.pending.get(&key).is_some_and(|pending| {
            let waits_for_sender = matches!(pending.step, Step::Claiming { replica, .. } if replica == from);
            waits_for_sender && owner::order(key, [self.me.id, from].into_iter()).first() == Some(&self.me.id)
        });

        self.add_waiter(key, Waiter::Claim { from, id }, options, now);
        if is_mutual {
            // This replica and the sender have each sent the other a claim for the room. The higher-ranked replica
            // breaks the deadlock by placing the room.
            self.decide(key, now);
        }
    }

    /// Handles a proposal from another replica: accepts it, or responds with the existing pin.
    pub(super) fn on_proposal(&mut self, from: ReplicaId, id: u32, key: RoomKey, pin: Pin, now: Timestamp) {
        if let Some(pin) = self.router.usable(key, now) {
            return self.send_urgent(from, Message::Existing { id, pin });
        }

        let outranks_sender = owner::order(key, [self.me.id, from].into_iter()).first() == Some(&self.me.id);
        if let Some(pending) = self.claims.pending.get_mut(&key)
            && let Step::Proposing { replica, .. } = pending.step
            && (replica != from || outranks_sender)
        {
            // Our own proposal is still unconfirmed, so defer the response. If two replicas propose to each other, the
            // lower-ranked one yields; otherwise both would wait until they time out.
            if pending.waiters.len() < MAX_WAITERS {
                pending.waiters.push(Waiter::Proposal { from, id });
            }
            return;
        }

        let inserted = self.router.insert(key, pin, now);
        if matches!(inserted, Err(Refusal::TableFull)) {
            // This replica's table is full, so its requests for the room would get 503. Refuse the proposal, so that no
            // replica admits the room.
            self.send_urgent(from, Message::Refused { id, why: ClaimRefusal::TableFull });
            return self.refuse(key, Refusal::TableFull, now);
        }

        self.claims.accepted.record(from, key, now);
        self.send_urgent(from, Message::Accepted { id });
        self.resolve(key, inserted, ClaimOutcome::Owner, now);
    }

    /// Handles a successful response to a claim.
    pub(super) fn on_granted(&mut self, from: ReplicaId, id: u32, pin: Pin, now: Timestamp) {
        if let Some(key) = self.claims.take_in_flight(id) {
            let inserted = self.router.insert(key, pin, now);
            let is_from_owner = self.ranking(key).first() == Some(&from);
            let outcome = if is_from_owner { ClaimOutcome::Owner } else { ClaimOutcome::Successor };
            self.resolve(key, inserted, outcome, now);
        }
    }

    /// Handles the refusal of a claim or proposal.
    pub(super) fn on_refused(&mut self, from: ReplicaId, id: u32, why: ClaimRefusal, now: Timestamp) {
        let Some(key) = self.claims.take_in_flight(id) else { return };
        let refusal = match why {
            // This replica knows shards that accept rooms, so it tries the next replica. The sender may be cut off from
            // those shards, or lack them in its configuration.
            ClaimRefusal::NoShard if self.router.shards().available_len() > 0 => {
                return self.try_next_replica(key, from, now);
            }
            ClaimRefusal::NoShard => Refusal::NoShard,
            ClaimRefusal::TableFull => Refusal::TableFull,
            ClaimRefusal::Awaited => Refusal::Awaited,
            ClaimRefusal::NotReady => return self.try_next_replica(key, from, now),
        };
        self.refuse(key, refusal, now);
    }

    /// Handles the second-ranked replica's confirmation of our proposal.
    pub(super) fn on_accepted(&mut self, id: u32, now: Timestamp) {
        let Some(key) = self.claims.take_in_flight(id) else { return };
        if let Some(pending) = self.claims.pending.get_mut(&key)
            && let Step::Proposing { replica, .. } = pending.step
        {
            // If the confirming replica also claimed the room, it needs no response to its claim, because the proposal
            // contained the pin.
            pending.waiters.retain(|waiter| !matches!(waiter, Waiter::Claim { from, .. } if *from == replica));
        }
        self.commit(key, now);
    }

    /// Handles a response to our proposal that carries an existing pin. The proposed pin is discarded; no client has
    /// seen it.
    pub(super) fn on_existing(&mut self, id: u32, pin: Pin, now: Timestamp) {
        if let Some(key) = self.claims.take_in_flight(id) {
            let inserted = self.router.insert(key, pin, now);
            self.push_pin(key, now);
            self.resolve(key, inserted, ClaimOutcome::Own, now);
        }
    }

    /// Stops waiting for responses from a replica that disconnected or is down.
    pub(super) fn on_peer_lost(&mut self, replica: ReplicaId, now: Timestamp) {
        for key in self.claims.waiting_for(replica) {
            self.try_next_replica(key, replica, now);
        }
        // The replica may have failed before broadcasting the proposals that we accepted from it.
        for key in self.claims.accepted.take(replica, now) {
            self.push_pin(key, now);
        }
    }

    /// Advances every claim whose current step has timed out.
    pub(super) fn handle_claim_timeouts(&mut self, now: Timestamp) {
        while let Some(key) = self.claims.next_due(now) {
            let Some(pending) = self.claims.pending.get(&key) else { continue };
            match pending.step {
                Step::Proposing { .. } => {
                    self.emit(ClusterEvent::Unconfirmed);
                    self.commit(key, now);
                }
                Step::Claiming { replica, .. } => self.try_next_replica(key, replica, now),
                Step::Idle => self.advance_claim(key, now),
            }
        }
    }

    /// Refuses all pending claims when this replica leaves. Its placements would no longer reach the remaining
    /// replicas, which could place the same rooms differently.
    pub(super) fn refuse_pending_claims(&mut self, now: Timestamp) {
        let pending: Vec<_> = self.claims.pending.keys().copied().collect();
        pending.into_iter().for_each(|key| self.refuse(key, Refusal::Joining, now));
    }

    fn add_waiter(&mut self, key: RoomKey, waiter: Waiter, options: ClaimOptions, now: Timestamp) {
        if let Some((pin, decision)) = self.existing_decision(key, now) {
            return self.respond(waiter, &pin, decision);
        }
        if self.members.has_left() {
            return self.respond_with_refusal(waiter, Refusal::Joining);
        }

        let claimed = matches!(waiter, Waiter::Claim { .. });
        if let Some(pending) = self.claims.pending.get_mut(&key) {
            if pending.waiters.len() < MAX_WAITERS {
                pending.claimed |= claimed;
                return pending.waiters.push(waiter);
            }
            return self.respond_with_refusal(waiter, Refusal::TableFull);
        }

        if self.claims.pending.len() >= MAX_PENDING_ROOMS {
            return self.respond_with_refusal(waiter, Refusal::TableFull);
        }

        let deadline = now + self.settings.claim_timeout;
        let pending = PendingRoom {
            waiters: vec![waiter],
            claimed,
            since: now,
            deadline,
            step_deadline: deadline,
            tried: Vec::new(),
            options,
            step: Step::Idle,
        };

        self.claims.pending.insert(key, pending);
        self.claims.set_timer(key, deadline);
        self.advance_claim(key, now);
    }

    /// Returns the room's existing usable pin and the corresponding decision.
    fn existing_decision(&self, key: RoomKey, now: Timestamp) -> Option<(Pin, Decision)> {
        let pin = self.router.usable(key, now)?;
        let shard = self.router.shards().by_name(pin.shard.as_str())?.id;
        Some((pin, Decision { shard, outcome: PinEffect::Found }))
    }

    /// Completes a pending claim early because the room's pin arrived in a message other than the claim's response.
    pub(super) fn on_pin_arrived(&mut self, key: RoomKey, now: Timestamp) {
        let is_claiming = |pending: &PendingRoom| !matches!(pending.step, Step::Proposing { .. });
        if self.claims.pending.get(&key).is_some_and(is_claiming)
            && let Some((pin, decision)) = self.existing_decision(key, now)
        {
            self.respond_to_all(key, &pin, decision, ClaimOutcome::Owner, now);
        }
    }

    /// Returns the ready replicas in ownership order for this room.
    fn ranking(&self, key: RoomKey) -> Vec<ReplicaId> {
        owner::order(key, self.members.ready())
    }

    /// After a membership change, retries the waiting rooms that have no claim in flight. Only a joining replica has
    /// such rooms, because it cannot place rooms itself.
    pub(super) fn retry_idle_claims(&mut self, now: Timestamp) {
        if self.members.state() == ReplicaState::Joining {
            for key in self.claims.idle() {
                self.advance_claim(key, now);
            }
        }
    }

    /// Sends a claim to the highest-ranked untried replica, or places the room locally. A joining replica with no peer
    /// to query keeps waiting: its table is incomplete, so the room may already exist.
    pub(super) fn advance_claim(&mut self, key: RoomKey, now: Timestamp) {
        let ranking = self.ranking(key);
        let Some(pending) = self.claims.pending.get_mut(&key) else { return };
        let joining = self.members.state() == ReplicaState::Joining;

        if pending.deadline <= now && joining {
            return self.refuse(key, Refusal::Joining, now);
        }
        if pending.deadline <= now || pending.options.relayed {
            return self.decide(key, now);
        }

        let is_waiting_for_us = |replica: ReplicaId| {
            let claims = |waiter: &Waiter| matches!(*waiter, Waiter::Claim { from, .. } if from == replica);
            pending.waiters.iter().any(claims)
        };
        let is_candidate = |replica: &&ReplicaId| !pending.tried.contains(replica) && self.members.is_linked(**replica);
        match ranking.iter().find(|replica| **replica == self.me.id || is_candidate(replica)) {
            Some(&replica) if replica != self.me.id && !is_waiting_for_us(replica) => {
                let id = self.claims.allocate_id(key);
                let until = self.step_deadline(key, replica, attempt_timeout(self.settings.claim_timeout), now);
                let Some(pending) = self.claims.pending.get_mut(&key) else { return };

                // Another replica's claim is forwarded at most once, so that claims cannot loop.
                let relayed = pending.waiters.iter().any(|waiter| matches!(waiter, Waiter::Claim { .. }));
                pending.step = Step::Claiming { replica, id };
                pending.step_deadline = until;

                let preference = pending.options.preference.clone();
                self.claims.set_timer(key, until);
                self.send_urgent(replica, Message::Claim { id, key, relayed, preference });
            }
            _ if joining => pending.step_deadline = pending.deadline,
            _ => self.decide(key, now),
        }
    }

    /// Returns the deadline for a replica's response. If another replica can be tried next, the deadline is `timeout`
    /// from now, but no later than the claim's overall deadline. Otherwise it is the overall deadline, because the only
    /// alternative is an unconfirmed placement, and the replica is more likely slow than dead.
    fn step_deadline(&self, key: RoomKey, replica: ReplicaId, timeout: Duration, now: Timestamp) -> Timestamp {
        let Some(pending) = self.claims.pending.get(&key) else { return now };
        let is_candidate = |other: ReplicaId| !pending.tried.contains(&other) && self.members.is_linked(other);
        let has_alternative =
            self.members.ready().any(|other| other != self.me.id && other != replica && is_candidate(other));
        if has_alternative { pending.deadline.min(now + timeout) } else { pending.deadline }
    }

    /// Gives up on `replica` and tries the next in rank.
    fn try_next_replica(&mut self, key: RoomKey, replica: ReplicaId, now: Timestamp) {
        let Some(pending) = self.claims.pending.get_mut(&key) else { return };
        pending.tried.push(replica);
        let step = std::mem::replace(&mut pending.step, Step::Idle);
        self.claims.cancel_in_flight(&step);
        match step {
            // Keep the placement and propose it to another replica.
            Step::Proposing { pin, .. } => self.propose(key, pin, now),
            Step::Claiming { .. } | Step::Idle => self.advance_claim(key, now),
        }
    }

    /// Chooses a shard for the room and proposes it.
    fn decide(&mut self, key: RoomKey, now: Timestamp) {
        if let Some((pin, decision)) = self.existing_decision(key, now) {
            // The room's pin arrived in another message in the meantime.
            return self.respond_to_all(key, &pin, decision, ClaimOutcome::Own, now);
        }

        let mut preference = None;
        if let Some(pending) = self.claims.pending.get(&key) {
            preference.clone_from(&pending.options.preference);
            let step = pending.step.clone();
            self.claims.cancel_in_flight(&step);
        }

        match self.router.choose(key, now, preference.as_ref()) {
            Ok(pin) => self.propose(key, pin, now),
            Err(refusal) => self.refuse(key, refusal, now),
        }
    }

    /// Proposes a placement to the next replica in rank, or commits it if there is none. If that replica has sent a
    /// claim for the room, the proposal also serves as the response to the claim. That replica must still confirm or
    /// reject the proposal, because it may have accepted another replica's placement since sending its claim.
    fn propose(&mut self, key: RoomKey, pin: Pin, now: Timestamp) {
        let ranking = self.ranking(key);
        let Some(pending) = self.claims.pending.get_mut(&key) else { return };
        let candidates = ranking.into_iter().filter(|replica| {
            *replica != self.me.id && !pending.tried.contains(replica) && self.members.is_linked(*replica)
        });
        let ready_for = |replica| now.since(self.members.changed_at(replica)).min(self.settings.claim_timeout);
        let second = candidates.min_by_key(|replica| Reverse(ready_for(*replica)));

        match second {
            Some(replica) if now < pending.deadline => {
                let id = self.claims.allocate_id(key);
                let until = self.step_deadline(key, replica, confirm_timeout(self.settings.claim_timeout), now);
                let Some(pending) = self.claims.pending.get_mut(&key) else { return };
                pending.step_deadline = until;
                pending.step = Step::Proposing { replica, id, pin: pin.clone() };
                self.claims.set_timer(key, until);
                self.send_urgent(replica, Message::Propose { id, key, pin });
            }
            _ => {
                pending.step = Step::Proposing { replica: self.me.id, id: 0, pin };
                self.commit(key, now);
            }
        }
    }

    /// Commits a placement: inserts the pin, responds to all waiters and broadcasts the pin.
    fn commit(&mut self, key: RoomKey, now: Timestamp) {
        let Some(pending) = self.claims.pending.get(&key) else { return };
        let Step::Proposing { pin, .. } = pending.step.clone() else { return };
        let fallback = self.ranking(key).first() != Some(&self.me.id);
        let step = pending.step.clone();
        let preference = pending.options.preference.clone();
        self.claims.cancel_in_flight(&step);

        let inserted = match self.router.insert(key, pin, now) {
            Ok(inserted) => inserted,
            Err(refusal) => return self.refuse(key, refusal, now),
        };

        self.push_pin(key, now);
        let missed = self.router.missed(inserted.decision, preference.as_ref());
        self.emit(ClusterEvent::Decided { key, decision: inserted.decision, missed });
        let outcome = if fallback { ClaimOutcome::Fallback } else { ClaimOutcome::Own };
        self.resolve(key, Ok(inserted), outcome, now);
    }
}
