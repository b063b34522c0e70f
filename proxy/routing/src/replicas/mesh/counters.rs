//! Counters for the mesh's handshakes and traffic.

use std::sync::atomic::{AtomicU64, Ordering};

use common::{label, metrics::Label};
use router_core::cluster::Lane;

label! {
    /// Result of an attempt to establish a link, on either side.
    pub enum LinkOutcome {
        /// The link was established.
        Linked = "linked",
        /// A link already exists, so this connection is redundant.
        Duplicate = "duplicate",
        /// Both ends are the same process.
        Itself = "itself",
        /// The peer hashes room names with a different key, so its pins are incompatible.
        RoomKey = "room_key",
        /// The two sides have no protocol version in common.
        Version = "version",
        /// Both sides advertise the same address, so they cannot be members of the same cluster.
        SameAddress = "same_address",
        /// One side has reached its maximum number of links.
        Full = "full",
        /// One side is shutting down.
        Leaving = "leaving",
        /// The connection does not start with the mesh preface.
        NotMesh = "not_mesh",
        /// The peer does not have the pre-shared key, or is replaying a recorded handshake. The dialling side reports this
        /// outcome if the peer waited for the whole first handshake message and then closed the connection.
        WrongKey = "wrong_key",
        /// The first handshake message was a replay.
        Replayed = "replayed",
        /// The peer has the right key but sent an invalid message.
        Malformed = "malformed",
        /// The handshake timed out.
        Timeout = "timeout",
        /// The peer closed the connection during the handshake. The dialling side cannot tell this from a wrong key on its
        /// first attempt, and reports `WrongKey` only from the second attempt on.
        Closed = "closed",
        /// There were too many unauthenticated connections, and this one was the oldest.
        Evicted = "evicted",
        /// The TCP connection could not be established.
        Unreachable = "unreachable",
    }
}

impl LinkOutcome {
    /// All variants, in declaration order.
    pub const ALL: &[Self] = <Self as Label>::ALL;

    /// Returns an explanation for operators if the rejection persists until the configuration changes, or `None` for
    /// transient outcomes.
    #[must_use]
    pub fn refusal(self) -> Option<&'static str> {
        match self {
            Self::WrongKey => Some("its cluster.key_file differs from ours"),
            Self::RoomKey => Some("its rooms.key_file or rooms.tenant_in_key differs from ours"),
            Self::Version => Some("it has no protocol version in common with us; upgrade one release at a time"),
            Self::SameAddress => Some("it advertises our address; set cluster.advertise on both"),
            _ => None,
        }
    }

    /// Returns the value for a metric label.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        Label::as_str(self)
    }
}

/// Side that opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Side {
    /// The peer opened the connection.
    Accepted,
    /// This replica opened the connection.
    Dialled,
}

/// Direction of traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    /// Received from a peer.
    In,
    /// Sent to a peer.
    Out,
}

/// Atomic counters since the mesh started. They are cheap to share and to read.
#[derive(Debug, Default)]
pub struct Counters {
    handshakes: [[AtomicU64; LinkOutcome::ALL.len()]; 2],
    frames: [[AtomicU64; 2]; 2],
    bytes: [[AtomicU64; 2]; 2],
    dropped: [AtomicU64; 2],
    protocol_errors: AtomicU64,
    links: AtomicU64,
}

impl Counters {
    /// Returns the number of link attempts with this outcome.
    #[must_use]
    pub fn handshakes(&self, side: Side, outcome: LinkOutcome) -> u64 {
        self.handshakes[side as usize][outcome as usize].load(Ordering::Relaxed)
    }

    /// Returns the number of frames transferred.
    #[must_use]
    pub fn frames(&self, lane: Lane, direction: Direction) -> u64 {
        self.frames[lane as usize][direction as usize].load(Ordering::Relaxed)
    }

    /// Returns the total size of the transferred frame bodies, in bytes.
    #[must_use]
    pub fn bytes(&self, lane: Lane, direction: Direction) -> u64 {
        self.bytes[lane as usize][direction as usize].load(Ordering::Relaxed)
    }

    /// Frames dropped because their lane was full.
    #[must_use]
    pub fn dropped(&self, lane: Lane) -> u64 {
        self.dropped[lane as usize].load(Ordering::Relaxed)
    }

    /// Returns the number of links closed because of a protocol violation.
    #[must_use]
    pub(crate) fn protocol_errors(&self) -> u64 {
        self.protocol_errors.load(Ordering::Relaxed)
    }

    /// Returns the current number of links.
    #[must_use]
    pub fn links(&self) -> u64 {
        self.links.load(Ordering::Relaxed)
    }

    pub(super) fn count(&self, side: Side, outcome: LinkOutcome) {
        self.handshakes[side as usize][outcome as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn frame(&self, lane: Lane, direction: Direction, count: u64, bytes: usize) {
        self.frames[lane as usize][direction as usize].fetch_add(count, Ordering::Relaxed);
        self.bytes[lane as usize][direction as usize].fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn drop_frame(&self, lane: Lane) {
        self.dropped[lane as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn protocol_error(&self) {
        self.protocol_errors.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn set_links(&self, links: usize) {
        self.links.store(links as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_outcome_has_its_own_counter_and_label() {
        let counters = Counters::default();
        let mut labels = std::collections::HashSet::new();
        for (n, outcome) in LinkOutcome::ALL.iter().copied().enumerate() {
            assert_eq!(outcome as usize, n);
            assert!(labels.insert(outcome.as_str()));
            counters.count(Side::Dialled, outcome);
            assert_eq!(
                (counters.handshakes(Side::Dialled, outcome), counters.handshakes(Side::Accepted, outcome)),
                (1, 0)
            );
        }
    }
}
