//! The initiator's state of a repair with one peer.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use super::{GROUPS_PER_ROUND, Table};
use crate::{cluster::message::Message, pin::Pin, room::RoomKey, time::Timestamp};

/// Number of groups in the table, and of leaves in a group.
pub(super) const GROUPS: usize = 256;
/// Maximum bytes of pins in one message. The bulk lane limits frames to 32 KiB.
const MAX_BYTES: usize = 31 * 1024;
/// Maximum number of bytes in flight, measured as the size of the leaves sent or of their expected responses, whichever
/// is larger. The limit is only a quarter of the send queue for bulk messages, because that queue also carries
/// snapshots and the repairs that the peer initiates. It allows 20 MB/s at a round-trip time of 3 ms.
const WINDOW_BYTES: usize = 64 * 1024;
/// Initial number of leaves in flight, while the size of responses is unknown. It grows to `MAX_WINDOW_LEAVES`.
const INITIAL_WINDOW_LEAVES: usize = 16;
const MAX_WINDOW_LEAVES: usize = 256;
/// Bytes that a queued message takes in addition to its pins.
const OVERHEAD: usize = 80;
/// Maximum number of rounds in one exchange. In each round, the initiator sends a digest and the peer reports up to
/// `GROUPS_PER_ROUND` differing groups. This many rounds cover all groups, even if many are reported more than once.
const MAX_ROUNDS: u32 = 24;
/// Idle time after which an exchange with no outstanding responses ends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// Idle time after which an exchange with outstanding responses is abandoned.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// A leaf of the local table: its group, its index in the group, and its pins.
type Leaf = (u8, u8, Vec<(RoomKey, Pin)>);

/// Returns an upper bound for the encoded size of a pin and its key.
pub(in crate::cluster) fn max_encoded_len(pin: &Pin) -> usize {
    // 16 bytes for the key, 8 for the decider, 8 for each of two timestamps, 4 for the epoch, plus the flag and the
    // name's length.
    48 + pin.shard.as_str().len()
}

/// Returns the queued size in bytes of a message with these pins.
fn bytes(pins: &[(RoomKey, Pin)]) -> usize {
    OVERHEAD + pins.iter().map(|(_, pin)| max_encoded_len(pin)).sum::<usize>()
}

#[derive(Debug)]
pub(super) struct Exchange {
    last_activity: Timestamp,
    /// Differing groups that remain to be compared, with the peer's leaf fingerprints.
    groups: VecDeque<(u8, Vec<u64>)>,
    /// Leaves of the last compared group that remain to be sent.
    leaves: VecDeque<Leaf>,
    /// Leaves awaiting a response, with their sizes in bytes.
    in_flight: BTreeMap<(u8, u8), usize>,
    /// Number of leaves allowed in flight. It grows by one with every response.
    window: usize,
    /// Size in bytes of the largest response so far.
    max_response_bytes: usize,
    /// Groups already handled in this exchange. Each is compared only once, because a group that the peer reports again
    /// differs only by pins that are already in flight.
    seen: BTreeSet<u8>,
    /// Number of groups that the peer reported as different in this round. `new` counts the groups among them that no
    /// earlier round reported.
    reported_groups: usize,
    new: usize,
    rounds: u32,
}

impl Exchange {
    /// Starts an exchange whose first digest is sent at `now`.
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            last_activity: now,
            groups: VecDeque::new(),
            leaves: VecDeque::new(),
            in_flight: BTreeMap::new(),
            window: INITIAL_WINDOW_LEAVES,
            max_response_bytes: OVERHEAD,
            seen: BTreeSet::new(),
            reported_groups: 0,
            new: 0,
            rounds: 1,
        }
    }

    pub(super) fn is_over(&self, now: Timestamp) -> bool {
        let done = self.groups.is_empty() && !self.is_sending();
        (done && now.since(self.last_activity) >= IDLE_TIMEOUT) || self.is_stalled(now)
    }

    /// Returns whether a response is overdue, which means that the connection is dead or its queue overflowed.
    pub(super) fn is_stalled(&self, now: Timestamp) -> bool {
        !self.in_flight.is_empty() && now.since(self.last_activity) >= STALL_TIMEOUT
    }

    /// Returns whether there are leaves to send or leaves awaiting a response.
    pub(super) fn is_sending(&self) -> bool {
        !self.leaves.is_empty() || !self.in_flight.is_empty()
    }

    /// Records a group that the peer reported as different.
    pub(super) fn on_differing_group(&mut self, group: u8, leaves: Vec<u64>, now: Timestamp) {
        if leaves.len() != GROUPS || self.reported_groups >= GROUPS_PER_ROUND {
            return;
        }

        self.last_activity = now;
        self.reported_groups += 1;
        if self.seen.insert(group) {
            self.new += 1;
            self.groups.push_back((group, leaves));
        }
    }

    /// Records the peer's response for a leaf.
    pub(super) fn on_response(&mut self, group: u8, leaf: u8, pins: &[(RoomKey, Pin)], now: Timestamp) {
        if self.in_flight.remove(&(group, leaf)).is_some() {
            self.last_activity = now;
            self.window = MAX_WINDOW_LEAVES.min(self.window + 1);
            self.max_response_bytes = self.max_response_bytes.max(bytes(pins));
        }
    }

    /// Returns the next messages to send, as far as the limits on leaves and bytes in flight allow.
    pub(super) fn next_messages(&mut self, table: Table<'_>, now: Timestamp) -> Vec<Message> {
        let mut out = Vec::new();
        let mut sent: usize = self.in_flight.values().sum();
        while self.in_flight.len() < self.window
            && sent.max(self.in_flight.len() * self.max_response_bytes) < WINDOW_BYTES
        {
            if let Some((group, leaf, pins)) = self.leaves.pop_front() {
                let size = bytes(&pins);
                self.in_flight.insert((group, leaf), size);
                sent += size;
                self.last_activity = now;
                out.extend(leaf_pins(group, leaf, pins, true));
            } else if let Some((group, theirs)) = self.groups.pop_front() {
                self.leaves.extend(differing_leaves(group, &theirs, table));
            } else {
                break;
            }
        }

        let round_is_over = self.groups.is_empty() && !self.is_sending() && self.reported_groups == GROUPS_PER_ROUND;
        if round_is_over && self.new > 0 && self.rounds < MAX_ROUNDS {
            self.rounds += 1;
            self.reported_groups = 0;
            self.new = 0;
            self.last_activity = now;
            out.push(Message::Digest(table.0.digest()));
        }
        out
    }
}

/// Returns the leaves of a group that differ from the peer's, with the local pins.
fn differing_leaves(group: u8, theirs: &[u64], table: Table<'_>) -> Vec<Leaf> {
    let ours = table.0.leaves(group);
    let differs = |leaf: u8| ours.get(usize::from(leaf)) != theirs.get(usize::from(leaf));
    let mut pins: BTreeMap<u8, Vec<_>> = (0..=u8::MAX).filter(|l| differs(*l)).map(|l| (l, Vec::new())).collect();
    if pins.is_empty() {
        return Vec::new();
    }

    for (key, pin) in table.pins(group, None) {
        if let Some(leaf_entries) = pins.get_mut(&key.leaf()) {
            leaf_entries.push((key, pin));
        }
    }
    pins.into_iter().map(|(leaf, pins)| (group, leaf, pins)).collect()
}

/// Builds the response for a leaf: the local pins that the peer lacks or that outrank the peer's.
pub(super) fn leaf_response(
    group: u8,
    leaf: u8,
    ours: Vec<(RoomKey, Pin)>,
    theirs: &[(RoomKey, Pin)],
) -> impl Iterator<Item = Message> {
    let theirs: BTreeMap<_, _> = theirs.iter().map(|(key, pin)| (*key, pin)).collect();
    let mut better = ours;
    better.retain(|(key, ours)| theirs.get(key).is_none_or(|theirs| wins(ours, theirs)));
    leaf_pins(group, leaf, better, false)
}

/// Returns whether `ours` outranks `theirs`, ignoring the time of last use. That time is not part of the digest and is
/// replicated separately.
fn wins(ours: &Pin, theirs: &Pin) -> bool {
    ours.rank(&Pin { last_seen: ours.last_seen, ..theirs.clone() }).is_gt()
}

/// Builds the messages for a leaf, splitting it if it is too large for one. Only the last message requests a response.
fn leaf_pins(group: u8, leaf: u8, pins: Vec<(RoomKey, Pin)>, wants_response: bool) -> impl Iterator<Item = Message> {
    let mut parts = vec![Vec::new()];
    let mut bytes = 0;
    for (key, pin) in pins {
        bytes += max_encoded_len(&pin);
        if bytes > MAX_BYTES {
            bytes = max_encoded_len(&pin);
            parts.push(Vec::new());
        }
        if let Some(part) = parts.last_mut() {
            part.push((key, pin));
        }
    }

    let last = parts.len() - 1;
    let message = move |(n, pins)| Message::LeafPins { group, leaf, pins, answer: wants_response && n == last };
    parts.into_iter().enumerate().map(message)
}
