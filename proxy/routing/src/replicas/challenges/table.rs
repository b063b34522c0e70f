//! Tracks the challenges that replicas have offered, and allows only one per domain at a time. Performs no I/O.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use router_core::cluster::ReplicaId;
use serde::{Deserialize, Serialize};

/// Time after which a challenge is forgotten if its withdrawal is lost. It is longer than any validation.
const LIFETIME: Duration = Duration::from_secs(600);

/// A TLS-ALPN-01 challenge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    pub domain: String,
    /// SHA-256 of the key authorisation.
    pub digest: [u8; 32],
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Message {
    Offer { id: u64, challenge: Challenge },
    Reply { id: u64, accepted: bool },
    Withdraw,
}

/// The active challenges: this replica's own, and at most one that it has accepted from each other replica.
#[derive(Default)]
pub(super) struct Table {
    own: Option<Challenge>,
    /// The ID of this replica's latest offer. `replies` records whether each peer has accepted that offer.
    id: u64,
    replies: HashMap<ReplicaId, bool>,
    accepted: HashMap<ReplicaId, (Challenge, Instant)>,
}

impl Table {
    pub(super) fn active(&self, now: Instant) -> impl Iterator<Item = &Challenge> {
        let accepted = self.accepted.values().filter(move |(_, expiry)| *expiry > now);
        self.own.iter().chain(accepted.map(|(challenge, _)| challenge))
    }

    /// Returns whether a different challenge is active for the same domain. An identical one is no conflict, because a
    /// certificate authority may give the same challenge to several replicas.
    fn conflicts(&self, new: &Challenge, now: Instant) -> bool {
        self.active(now).any(|old| old.domain == new.domain && old != new)
    }

    /// Sets this replica's challenge, and returns the offer to send to the other replicas. Returns `None` if a
    /// different challenge is active for the same domain.
    pub(super) fn offer(&mut self, challenge: &Challenge, now: Instant) -> Option<Message> {
        self.own = (!self.conflicts(challenge, now)).then(|| challenge.clone());
        self.id += 1;
        self.replies.clear();
        self.own_offer()
    }

    pub(super) fn own_offer(&self) -> Option<Message> {
        self.own.clone().map(|challenge| Message::Offer { id: self.id, challenge })
    }

    pub(super) fn withdraw(&mut self) -> Option<Message> {
        self.own.take().map(|_| Message::Withdraw)
    }

    /// Returns whether all peers have accepted the offer, or `None` while a reply is missing.
    pub(super) fn verdict(&self, peers: impl IntoIterator<Item = ReplicaId>) -> Option<bool> {
        peers.into_iter().try_fold(true, |all, peer| Some(all & self.replies.get(&peer)?))
    }

    /// Processes a message and returns the reply.
    pub(super) fn receive(&mut self, from: ReplicaId, message: Message, now: Instant) -> Option<Message> {
        match message {
            Message::Offer { id, challenge } => {
                self.accepted.remove(&from);
                let accepted = !self.conflicts(&challenge, now);
                if accepted {
                    self.accepted.insert(from, (challenge, now + LIFETIME));
                }
                return Some(Message::Reply { id, accepted });
            }
            Message::Reply { id, accepted } => self.replies.extend((id == self.id).then_some((from, accepted))),
            Message::Withdraw => drop(self.accepted.remove(&from)),
        }

        None
    }

    /// Removes the challenge and the reply of a peer whose link is down. The peer repeats its offer when it reconnects.
    pub(super) fn forget(&mut self, peer: ReplicaId) {
        self.accepted.remove(&peer);
        self.replies.remove(&peer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domain_has_one_challenge_at_a_time() {
        let (mut a, mut b, peer, now) = (Table::default(), Table::default(), ReplicaId(1), Instant::now());
        let [first, second] = [1, 2].map(|n| Challenge { domain: "meet.example".into(), digest: [n; 32] });
        let (from_a, from_b) = (a.offer(&first, now).unwrap(), b.offer(&second, now).unwrap());
        let (to_a, to_b) = (b.receive(peer, from_a, now).unwrap(), a.receive(peer, from_b, now).unwrap());
        a.receive(peer, to_a.clone(), now);
        b.receive(peer, to_b, now);
        assert_eq!([a.verdict([peer]), b.verdict([peer])], [Some(false); 2], "offers that cross are refused");

        assert!(a.withdraw().is_some() && b.withdraw().is_some());
        let again = a.offer(&first, now).unwrap();
        a.receive(peer, to_a, now);
        assert_eq!(a.verdict([peer]), None, "a reply to an earlier offer is ignored");
        a.receive(peer, b.receive(peer, again, now).unwrap(), now);
        assert_eq!(a.verdict([peer]), Some(true));

        assert!(b.offer(&second, now).is_none());
        assert!(!b.conflicts(&first, now) && !b.conflicts(&second, now + LIFETIME));
        assert!(!b.conflicts(&Challenge { domain: "pad.example".into(), ..second.clone() }, now));
        b.forget(peer);
        assert!(b.offer(&second, now).is_some());
    }
}
