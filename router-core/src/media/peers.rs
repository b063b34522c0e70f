//! Keeps a flow alive when a load balancer moves it to another media router.
//!
//! A bridge knows a client by the address and port of the router that opened the flow, its *owner*. A router that gets
//! a packet without having an open flow therefore offers the packet to its peers. If one of them owns the flow, the
//! router becomes the flow's *entry*, and passes packets between the client and the owner.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use dashmap::DashMap;

use super::Client;
use crate::time::Timestamp;

/// Time for which an owner is remembered after its last packet for the client. It is short, because a client cannot
/// open a new flow while its packets go to an owner that has failed.
const OWNER_TTL: Duration = Duration::from_secs(3);
/// Maximum number of offers per second, counting each peer. A moved flow needs one or two for each peer. The limit
/// keeps a flood on the public port from being multiplied by the number of routers.
const MAX_OFFERS_PER_SECOND: usize = 20_000;

/// The purpose of an [`Envelope`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A client's packet whose owner is unknown. Only the owner responds, with an empty packet for the client.
    Offer = 1,
    /// A client's packet, from the entry to the owner.
    ToOwner = 2,
    /// A bridge's packet, from the owner to the entry.
    ToClient = 3,
}

/// A datagram between two routers: one byte for the purpose, the client's IPv6 or mapped IPv4 address and port, and the
/// packet. Routers of different releases exchange it during an update, so a new format needs new values of [`Purpose`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Envelope<'a> {
    /// What the receiver does with the packet.
    pub purpose: Purpose,
    /// The address of the client that has sent the packet or is to receive it.
    pub client: SocketAddr,
    /// The unchanged packet.
    pub packet: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// Parses a datagram.
    #[must_use]
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&purpose, rest) = bytes.split_first()?;
        let (&ip, rest) = rest.split_first_chunk::<16>()?;
        let (&port, packet) = rest.split_first_chunk()?;

        let purpose = [Purpose::Offer, Purpose::ToOwner, Purpose::ToClient].into_iter().find(|it| *it as u8 == purpose);
        let client = SocketAddr::new(Ipv6Addr::from(ip).to_canonical(), u16::from_be_bytes(port));
        Some(Self { purpose: purpose?, client, packet })
    }

    /// Returns the datagram.
    #[must_use]
    pub fn to_bytes(self) -> Vec<u8> {
        let ip = match self.client.ip() {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        [&[self.purpose as u8][..], &ip.octets(), &self.client.port().to_be_bytes(), self.packet].concat()
    }
}

/// The other routers behind the load balancer, and the flows for which this router is the entry.
#[derive(Default)]
pub struct Peers {
    addresses: ArcSwap<BTreeSet<SocketAddr>>,
    /// Only a peer adds an entry, and only for one of its flows, so the peers' flow limits bound this table.
    owners: DashMap<Client, (SocketAddr, Timestamp)>,
    /// The second in which `offers` were made.
    second: AtomicU64,
    offers: AtomicUsize,
}

impl Peers {
    /// Replaces the routers' addresses, which may include this router's.
    pub fn set(&self, addresses: impl IntoIterator<Item = SocketAddr>) {
        self.addresses.store(Arc::new(addresses.into_iter().collect()));
    }

    /// Returns whether `address` is that of a router. Datagrams from any other address must be dropped.
    #[must_use]
    pub fn contains(&self, address: SocketAddr) -> bool {
        self.addresses.load().contains(&address)
    }

    /// Returns the peer that owns the client's flow, if it is known.
    #[must_use]
    pub fn owner(&self, client: Client) -> Option<SocketAddr> {
        self.owners.get(&client).map(|owner| owner.0)
    }

    /// Records that a peer has sent a packet for the client.
    pub fn record_owner(&self, client: Client, owner: SocketAddr, now: Timestamp) {
        self.owners.insert(client, (owner, now));
    }

    /// Returns the peers to which a client's packet is offered. They have the client's address family, so that the
    /// owner receives the offer on the address on which it has received the client's own packets.
    #[must_use]
    pub fn offer(&self, client: Client, now: Timestamp) -> Vec<SocketAddr> {
        let second = now.0 / 1000;
        if self.second.load(Relaxed) < second && self.second.fetch_max(second, Relaxed) < second {
            self.offers.store(0, Relaxed);
        }

        // A TURN server in the router's pod has the same address in every pod.
        if client.address.ip() == client.via || self.offers.load(Relaxed) >= MAX_OFFERS_PER_SECOND {
            return Vec::new();
        }

        let is_other = |peer: &SocketAddr| peer.is_ipv4() == client.via.is_ipv4() && peer.ip() != client.via;
        let peers: Vec<_> = self.addresses.load().iter().copied().filter(is_other).collect();
        self.offers.fetch_add(peers.len(), Relaxed);
        peers
    }

    /// Forgets silent and removed owners, and returns the number of flows for which this router is the entry.
    pub fn sweep(&self, now: Timestamp) -> usize {
        self.owners.retain(|_, (owner, seen)| now.since(*seen) < OWNER_TTL && self.contains(*owner));
        self.owners.len()
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::client, *};

    fn peers() -> (Peers, SocketAddr) {
        let addresses = ["192.0.2.1:10001", "192.0.2.2:10001", "[2001:db8::2]:10001"].map(|it| it.parse().unwrap());
        let peers = Peers::default();
        peers.set(addresses);
        (peers, addresses[1])
    }

    #[test]
    fn envelope_keeps_its_format() {
        let bytes = [3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 198, 51, 100, 1, 1, 2, 0x80];
        let envelope =
            Envelope { purpose: Purpose::ToClient, client: ([198, 51, 100, 1], 258).into(), packet: &[0x80] };
        assert_eq!((Envelope::read(&bytes), envelope.to_bytes()), (Some(envelope), bytes.to_vec()));
        assert_eq!([Envelope::read(&bytes[..18]), Envelope::read(&[4; 20])], [None; 2]);

        let ipv6 = Envelope { client: "[2001:db8::7]:5000".parse().unwrap(), ..envelope };
        assert_eq!(Envelope::read(&ipv6.to_bytes()), Some(ipv6));
    }

    #[test]
    fn offers_go_to_the_other_routers_at_a_limited_rate() {
        let (peers, other) = peers();
        let offer = |from, ms| peers.offer(client(from), Timestamp(ms));
        assert!(offer("192.0.2.1:5000", 0).is_empty(), "a TURN client never moves");

        assert_eq!((0..30_000).filter(|_| offer("198.51.100.1:5000", 999) == [other]).count(), 20_000);
        assert_eq!(offer("198.51.100.1:5000", 1000), [other]);
    }

    #[test]
    fn silent_or_removed_owner_is_forgotten() {
        let ((peers, other), client) = (peers(), client("198.51.100.1:5000"));
        peers.record_owner(client, other, Timestamp(0));
        assert_eq!((peers.sweep(Timestamp(2999)), peers.owner(client)), (1, Some(other)));
        assert_eq!((peers.sweep(Timestamp(3000)), peers.owner(client)), (0, None));

        peers.record_owner(client, other, Timestamp(3000));
        peers.set([]);
        assert_eq!(peers.sweep(Timestamp(3000)), 0);
    }
}
