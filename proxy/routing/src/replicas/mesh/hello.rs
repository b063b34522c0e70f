//! The hello and verdict messages, which two authenticated replicas exchange before any frames.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::RangeInclusive,
};

use bytes::{Buf, BufMut};
use router_core::{
    cluster::{Node, ReplicaId},
    time::Timestamp,
};

use super::counters::LinkOutcome;

/// Maximum accepted size of a hello. The current one is under 70 bytes, but later releases may append fields.
pub(super) const MAX_HELLO: usize = 512;

/// Identity and capabilities of one side of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    /// Protocol versions that the sender supports.
    pub(super) versions: RangeInclusive<u16>,
    pub(super) node: Node,
    /// Fingerprint of the key with which room names are hashed.
    pub(super) room_key: u64,
    /// Tag (connection identifier) of an earlier link that the sender has lost but the receiver may still hold, or 0
    /// for none. The receiver replaces a link with this tag.
    pub(super) lost: u64,
}

impl Hello {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(80);
        out.put_u16(*self.versions.start());
        out.put_u16(*self.versions.end());
        out.put_u64(self.node.id.0);

        match self.node.address.ip() {
            IpAddr::V4(ip) => {
                out.put_u8(4);
                out.put_slice(&ip.octets());
            }
            IpAddr::V6(ip) => {
                out.put_u8(6);
                out.put_slice(&ip.octets());
            }
        }

        out.put_u16(self.node.address.port());
        out.put_u64(self.node.started.0);
        out.put_u64(self.room_key);
        out.put_u64(self.lost);
        out
    }

    /// Decodes the output of [`Self::encode`]. Trailing bytes are ignored, because later releases may append fields.
    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let oldest = bytes.try_get_u16().ok()?;
        let newest = bytes.try_get_u16().ok()?;
        let id = ReplicaId(bytes.try_get_u64().ok()?);

        let ip: IpAddr = match bytes.try_get_u8().ok()? {
            4 => Ipv4Addr::from_bits(bytes.try_get_u32().ok()?).into(),
            6 => Ipv6Addr::from_bits(bytes.try_get_u128().ok()?).into(),
            _ => return None,
        };
        let address = SocketAddr::new(ip, bytes.try_get_u16().ok()?);

        let started = Timestamp(bytes.try_get_u64().ok()?);
        let room_key = bytes.try_get_u64().ok()?;
        let lost = bytes.try_get_u64().ok()?;

        let node = Node { id, address, started };
        (oldest <= newest).then_some(Self { versions: oldest..=newest, node, room_key, lost })
    }

    /// Returns the protocol version to use, or the reason why the replicas are incompatible. Both sides get the same
    /// result.
    pub(super) fn negotiate(&self, other: &Self) -> Result<u16, LinkOutcome> {
        if self.node.id == other.node.id {
            return Err(LinkOutcome::Itself);
        }
        if self.room_key != other.room_key {
            return Err(LinkOutcome::RoomKey);
        }
        let advertised = |hello: &Self| (hello.node.address.ip(), hello.node.address.port());
        if advertised(self) == advertised(other) {
            return Err(LinkOutcome::SameAddress);
        }

        let newest = *self.versions.end().min(other.versions.end());
        let oldest = *self.versions.start().max(other.versions.start());
        if oldest <= newest { Ok(newest) } else { Err(LinkOutcome::Version) }
    }
}

/// The acceptor's decision, which is the final handshake message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkVerdict {
    /// The connection is accepted as the link between the two replicas.
    Accepted,
    /// The acceptor already has a link to the dialler. The value is that link's tag (connection identifier).
    Duplicate(u64),
    /// The connection is rejected for this reason.
    Rejected(LinkOutcome),
}

/// Maximum accepted size of a verdict.
pub(super) const MAX_VERDICT: usize = 64;

const REASONS: [(u8, LinkOutcome); 6] = [
    (2, LinkOutcome::Itself),
    (3, LinkOutcome::RoomKey),
    (4, LinkOutcome::Version),
    (5, LinkOutcome::Full),
    (6, LinkOutcome::Leaving),
    (7, LinkOutcome::SameAddress),
];

impl LinkVerdict {
    pub(super) fn encode(self) -> Vec<u8> {
        match self {
            Self::Accepted => vec![0],
            Self::Duplicate(tag) => [&[1], tag.to_be_bytes().as_slice()].concat(),
            Self::Rejected(reason) => {
                let code = REASONS.iter().find(|(_, outcome)| *outcome == reason);
                vec![code.map_or(u8::MAX, |(code, _)| *code)]
            }
        }
    }

    /// Decodes a verdict, or returns `None` if it is truncated. An unknown reason from a later release becomes
    /// [`LinkOutcome::Malformed`].
    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        Some(match bytes.try_get_u8().ok()? {
            0 => Self::Accepted,
            1 => Self::Duplicate(bytes.try_get_u64().ok()?),
            code => {
                let reason = REASONS.iter().find(|(known, _)| *known == code);
                Self::Rejected(reason.map_or(LinkOutcome::Malformed, |(_, outcome)| *outcome))
            }
        })
    }

    pub(super) fn outcome(self) -> LinkOutcome {
        match self {
            Self::Accepted => LinkOutcome::Linked,
            Self::Duplicate(_) => LinkOutcome::Duplicate,
            Self::Rejected(reason) => reason,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(id: u64, versions: RangeInclusive<u16>, room_key: u64) -> Hello {
        let address = SocketAddr::from(([10, 0, 0, u8::try_from(id).unwrap()], 7946));
        let node = Node { id: ReplicaId(id), address, started: Timestamp(5) };
        Hello { versions, node, room_key, lost: 9 }
    }

    #[test]
    fn hello_round_trips_and_ignores_trailing_bytes() {
        for address in ["10.0.0.1:7946", "[2001:db8::7]:1"] {
            let mut hello = hello(1, 1..=2, 0);
            hello.node.address = address.parse().unwrap();
            let mut bytes = hello.encode();
            for end in 0..bytes.len() {
                assert_eq!(Hello::decode(&bytes[..end]), None, "{end}");
            }
            bytes.extend_from_slice(b"of a later release");
            assert_eq!(Hello::decode(&bytes), Some(hello));
        }
    }

    #[test]
    fn negotiation_gives_both_sides_the_same_result() {
        // Containers on two hosts can have the same internal address.
        let mut double = hello(2, 1..=1, 0);
        double.node.address = hello(1, 1..=1, 0).node.address;
        let cases = [
            (hello(1, 1..=1, 0), double, Err(LinkOutcome::SameAddress)),
            (hello(1, 1..=1, 0), hello(2, 1..=1, 0), Ok(1)),
            (hello(1, 2..=3, 0), hello(2, 1..=2, 0), Ok(2)),
            (hello(1, 3..=4, 0), hello(2, 1..=2, 0), Err(LinkOutcome::Version)),
            (hello(1, 1..=1, 3), hello(2, 1..=1, 4), Err(LinkOutcome::RoomKey)),
            (hello(1, 1..=1, 0), hello(1, 1..=1, 0), Err(LinkOutcome::Itself)),
        ];
        for (a, b, expected) in cases {
            assert_eq!((a.negotiate(&b), b.negotiate(&a)), (expected, expected));
        }
    }

    #[test]
    fn verdicts_round_trip() {
        let no = REASONS.map(|(_, outcome)| LinkVerdict::Rejected(outcome));
        for verdict in [LinkVerdict::Accepted, LinkVerdict::Duplicate(77)].into_iter().chain(no) {
            assert_eq!(LinkVerdict::decode(&verdict.encode()), Some(verdict));
        }
        assert_eq!(LinkVerdict::decode(&[200]), Some(LinkVerdict::Rejected(LinkOutcome::Malformed)));
        assert_eq!(LinkVerdict::decode(&[]), None);
    }
}
