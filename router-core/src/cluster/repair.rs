//! Repair (anti-entropy): two replicas find the rooms in which their tables differ and exchange those pins.
//!
//! The initiator sends a fingerprint for each of the 256 groups of its table ([`Message::Digest`]). The responder sends
//! the leaf fingerprints of each group that differs ([`Message::Leaves`]); usually no group does. The initiator sends
//! its pins for each leaf that differs ([`Message::LeafPins`]), and the responder returns the pins that the initiator
//! lacks or that outrank the initiator's. The responder keeps no state, and equal tables cost one 2 KiB message.

mod exchange;
#[cfg(test)]
mod simulation;
#[cfg(test)]
pub(super) mod testing;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::SmallRng};

pub(super) use self::exchange::max_encoded_len;
use self::exchange::{Exchange, GROUPS, leaf_response};
use super::{ReplicaId, message::Message};
use crate::{pin::Pin, room::RoomKey, router::Router, time::Timestamp};

/// Interval between repairs with a random peer, in milliseconds: 5 s ± 20 %.
const REPAIR_INTERVAL_MS: std::ops::Range<u64> = 4_000..6_000;
/// Maximum number of groups in the response to one digest. Their leaf fingerprints take 64 KiB, which is a quarter of
/// the send queue for bulk messages. The initiator sends another digest to get more groups.
const GROUPS_PER_ROUND: usize = 32;
/// Maximum number of repair exchanges that send pins concurrently. Further exchanges compare the tables later, when
/// fewer differences remain.
const MAX_SENDING: usize = 4;
/// Maximum number of peers with a repair scheduled.
const MAX_SCHEDULED: usize = 256;

/// A view of the table at the current time, for repair and snapshots.
#[derive(Clone, Copy)]
pub(super) struct Table<'a>(pub(super) &'a Router, pub(super) Timestamp);

impl Table<'_> {
    /// Returns all pins of a group, or of one of its leaves.
    pub(super) fn pins(self, group: u8, leaf: Option<u8>) -> Vec<(RoomKey, Pin)> {
        self.0.pins_of_group(group, leaf, self.1)
    }
}

/// An action or notification produced by repair.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum RepairEffect {
    /// Send a message in the bulk lane.
    Send {
        /// The recipient.
        to: ReplicaId,
        /// The message to send.
        message: Message,
    },
    /// A received digest differs from the local table.
    Different {
        /// The sender of the digest.
        with: ReplicaId,
        /// Number of differing groups, from 1 to 256.
        groups: u32,
    },
}

/// The result of handling a repair message.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RepairOutput {
    /// Actions to perform.
    pub(super) effects: Vec<RepairEffect>,
    /// Pins to merge into the table.
    pub(super) pins: Vec<(RoomKey, Pin)>,
}

/// The repairs that this replica initiated, and the schedule for the next ones.
#[derive(Debug)]
pub(super) struct Repair {
    me: ReplicaId,
    rng: SmallRng,
    next: Timestamp,
    /// Peers to repair with as soon as possible.
    scheduled: BTreeSet<ReplicaId>,
    exchanges: BTreeMap<ReplicaId, Exchange>,
}

impl Repair {
    /// Creates the state with no repair in progress.
    pub(super) fn new(me: ReplicaId, seed: u64, now: Timestamp) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let next = now + Duration::from_millis(rng.random_range(REPAIR_INTERVAL_MS));
        Self { me, rng, next, scheduled: BTreeSet::new(), exchanges: BTreeMap::new() }
    }

    /// Schedules a repair with a newly connected peer, because broadcasts were missed while the two replicas were
    /// disconnected. Only the replica with the lower ID initiates the repair.
    pub(super) fn link_up(&mut self, peer: ReplicaId) {
        if self.me < peer {
            self.overflowed(peer);
        }
    }

    /// Cancels repairs with a disconnected peer.
    pub(super) fn link_down(&mut self, peer: ReplicaId) {
        self.scheduled.remove(&peer);
        self.exchanges.remove(&peer);
    }

    /// Schedules a repair because messages to the peer were dropped.
    pub(super) fn overflowed(&mut self, peer: ReplicaId) {
        if self.scheduled.len() < MAX_SCHEDULED {
            self.scheduled.insert(peer);
        }
    }

    /// Advances running repairs and starts those that are due. `peers` lists the connected replicas that are not
    /// joining, and is empty while this replica is joining.
    pub(super) fn tick(
        &mut self,
        peers: impl Iterator<Item = ReplicaId>,
        table: Table<'_>,
        now: Timestamp,
    ) -> Vec<RepairEffect> {
        let mut out = Vec::new();
        let stalled = self.exchanges.iter().filter(|(_, exchange)| exchange.is_stalled(now));
        self.scheduled.extend(stalled.map(|(peer, _)| *peer));
        self.exchanges.retain(|_, exchange| !exchange.is_over(now));
        self.send_pending(table, now, &mut out);

        let free: Vec<_> = peers.filter(|peer| !self.exchanges.contains_key(peer)).collect();
        let mut targets: Vec<_> = free.iter().copied().filter(|peer| self.scheduled.remove(peer)).collect();
        if self.next <= now {
            self.next = now + Duration::from_millis(self.rng.random_range(REPAIR_INTERVAL_MS));
            if targets.is_empty() && !free.is_empty() {
                targets.push(free[self.rng.random_range(0..free.len())]);
            }
        }

        for to in targets {
            self.exchanges.insert(to, Exchange::new(now));
            out.push(RepairEffect::Send { to, message: Message::Digest(table.0.digest()) });
        }
        out
    }

    /// Handles a repair message and ignores other messages. `table` is the local table; the caller merges the returned
    /// pins into it afterwards.
    pub(super) fn received(
        &mut self,
        from: ReplicaId,
        message: Message,
        table: Table<'_>,
        now: Timestamp,
    ) -> RepairOutput {
        let mut out = RepairOutput::default();
        match message {
            Message::Digest(theirs) => out.effects = self.compare(from, &theirs, table),
            Message::Leaves { group, leaves } => {
                if let Some(exchange) = self.exchanges.get_mut(&from) {
                    exchange.on_differing_group(group, leaves, now);
                    self.send_pending(table, now, &mut out.effects);
                }
            }
            Message::LeafPins { group, leaf, pins, answer: true } => {
                let ours = table.pins(group, Some(leaf));
                let send = |message| RepairEffect::Send { to: from, message };
                out.effects.extend(leaf_response(group, leaf, ours, &pins).map(send));
                out.pins = pins;
            }
            Message::LeafPins { group, leaf, pins, answer: false } => {
                if let Some(exchange) = self.exchanges.get_mut(&from) {
                    exchange.on_response(group, leaf, &pins, now);
                    self.send_pending(table, now, &mut out.effects);
                }
                out.pins = pins;
            }
            _ => {}
        }
        out
    }

    /// Compares a received digest with the local table and responds with the leaves of differing groups.
    fn compare(&mut self, from: ReplicaId, theirs: &[u64], table: Table<'_>) -> Vec<RepairEffect> {
        let ours = table.0.digest();
        if theirs.len() != GROUPS || ours.len() != GROUPS {
            return Vec::new();
        }

        let all = 0..=u8::MAX;
        let mut groups: Vec<u8> = all.filter(|g| ours[usize::from(*g)] != theirs[usize::from(*g)]).collect();
        if groups.is_empty() {
            return Vec::new();
        }

        let count = u32::try_from(groups.len()).unwrap_or(u32::MAX);
        let mut out = vec![RepairEffect::Different { with: from, groups: count }];

        // The response has room for only some groups, so start at a random one. Some groups always differ while pins
        // are in flight, and with a fixed start they could keep the other groups from ever being repaired.
        let start = self.rng.random_range(0..groups.len());
        groups.rotate_left(start);
        groups.truncate(GROUPS_PER_ROUND);

        let leaves = groups.into_iter().map(|group| Message::Leaves { group, leaves: table.0.leaves(group) });
        out.extend(leaves.map(|message| RepairEffect::Send { to: from, message }));
        out
    }

    /// Sends the next messages of each exchange, up to that exchange's limit on data in flight.
    fn send_pending(&mut self, table: Table<'_>, now: Timestamp, out: &mut Vec<RepairEffect>) {
        let mut sending = self.exchanges.values().filter(|exchange| exchange.is_sending()).count();
        for (&to, exchange) in &mut self.exchanges {
            let was_sending = exchange.is_sending();
            if !was_sending && sending >= MAX_SENDING {
                continue;
            }

            let messages = exchange.next_messages(table, now);
            out.extend(messages.into_iter().map(|message| RepairEffect::Send { to, message }));
            sending = sending - usize::from(was_sending) + usize::from(exchange.is_sending());
        }
    }
}
