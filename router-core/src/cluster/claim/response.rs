//! Responses to everything that waits for a room: local requests, and other replicas' claims and proposals.

use super::pending::{PendingRoom, Waiter};
use crate::{
    cluster::{
        ClaimOutcome, Cluster, ClusterEvent, Output,
        message::{ClaimRefusal, Message},
    },
    pin::Pin,
    room::RoomKey,
    router::{Decision, Inserted, Merged, PinEffect, Refusal},
    time::Timestamp,
};

impl Cluster {
    /// Reports the result of inserting the room's pin to all waiters.
    pub(super) fn resolve(
        &mut self,
        key: RoomKey,
        inserted: Result<Inserted, Refusal>,
        outcome: ClaimOutcome,
        now: Timestamp,
    ) {
        let Inserted { decision, pin, merged } = match inserted {
            Ok(inserted) => inserted,
            Err(refusal) => return self.refuse(key, refusal, now),
        };

        if matches!(merged, Merged::Moved { .. }) {
            self.reconcile_tunnels(key, false, now);
        }
        self.respond_to_all(key, &pin, decision, outcome, now);
    }

    pub(super) fn respond_to_all(
        &mut self,
        key: RoomKey,
        pin: &Pin,
        decision: Decision,
        outcome: ClaimOutcome,
        now: Timestamp,
    ) {
        let Some(pending) = self.claims.pending.remove(&key) else { return };
        self.claims.cancel_in_flight(&pending.step);
        self.record_claim_outcome(&pending, outcome, now);

        // Only one request should be reported as having created the pin, and the others as having found it. Normally
        // that is the first local request. If another replica also claimed the room, it cannot know about the local
        // requests and reports its own request as the creator, so all local requests are reported as having found it.
        let mut decision = if pending.claimed { Decision { outcome: PinEffect::Found, ..decision } } else { decision };
        for waiter in pending.waiters {
            self.respond(waiter, pin, decision);
            if matches!(waiter, Waiter::Request { .. }) {
                decision.outcome = PinEffect::Found;
            }
        }
    }

    pub(super) fn refuse(&mut self, key: RoomKey, refusal: Refusal, now: Timestamp) {
        let Some(pending) = self.claims.pending.remove(&key) else { return };
        self.claims.cancel_in_flight(&pending.step);
        self.record_claim_outcome(&pending, ClaimOutcome::Refused, now);

        for waiter in pending.waiters {
            self.respond_with_refusal(waiter, refusal);
        }
    }

    fn record_claim_outcome(&mut self, pending: &PendingRoom, outcome: ClaimOutcome, now: Timestamp) {
        if pending.waiters.iter().any(|waiter| matches!(waiter, Waiter::Request { .. })) {
            let waited = now.since(pending.since);
            self.emit(ClusterEvent::Claimed { outcome, waited });
        }
    }

    pub(super) fn respond(&mut self, waiter: Waiter, pin: &Pin, decision: Decision) {
        match waiter {
            Waiter::Request { ticket } => self.out.push(Output::Answer { ticket, result: Ok(decision) }),
            Waiter::Claim { from, id } => self.send_urgent(from, Message::Granted { id, pin: pin.clone() }),
            Waiter::Proposal { from, id } => self.send_urgent(from, Message::Existing { id, pin: pin.clone() }),
        }
    }

    pub(super) fn respond_with_refusal(&mut self, waiter: Waiter, refusal: Refusal) {
        match waiter {
            Waiter::Request { ticket } => self.out.push(Output::Answer { ticket, result: Err(refusal) }),
            // A proposal is refused in the same way as a claim. Accepting it would promise that this replica has stored
            // the pin, which it has not.
            Waiter::Claim { from, id } | Waiter::Proposal { from, id } => {
                let why = match refusal {
                    Refusal::NoShard => ClaimRefusal::NoShard,
                    Refusal::TableFull => ClaimRefusal::TableFull,
                    Refusal::Awaited => ClaimRefusal::Awaited,
                    Refusal::Joining => ClaimRefusal::NotReady,
                };
                self.send_urgent(from, Message::Refused { id, why });
            }
        }
    }
}
