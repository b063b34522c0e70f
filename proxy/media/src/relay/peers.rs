//! A relay thread's traffic with the other routers. [`router_core::media::Peers`] describes the protocol.

use std::net::{SocketAddr, UdpSocket};

use router_core::{
    media::{Client, Envelope, Purpose},
    time::Timestamp,
};

use super::{Relay, untruncated};
use crate::{metrics::DropReason, sockets::Batches};

/// A thread's socket for the other routers, and the datagrams that wait to be sent on it.
pub(super) struct PeerSocket {
    pub(super) socket: UdpSocket,
    queue: Vec<(Client, Vec<u8>)>,
}

impl PeerSocket {
    pub(super) fn new(socket: UdpSocket) -> Self {
        Self { socket, queue: Vec::new() }
    }

    pub(super) fn push(&mut self, peer: SocketAddr, purpose: Purpose, client: Client, packet: &[u8]) {
        let envelope = Envelope { purpose, client: client.address, packet };
        self.queue.push((Client { address: peer, via: client.via }, envelope.to_bytes()));
    }

    /// Sends the queue, and returns how many datagrams the kernel did not accept.
    pub(super) fn flush(&mut self, batches: &mut Batches) -> u64 {
        let datagrams: Vec<_> = self.queue.iter().map(|(peer, bytes)| (*peer, bytes.as_slice())).collect();
        let lost = batches.send_to_clients(&self.socket, &datagrams);
        self.queue.clear();
        lost
    }
}

impl Relay {
    pub(super) fn read_peers(&mut self, batches: &mut Batches, now: Timestamp) {
        self.flush(batches);
        let Some(link) = &mut self.peer_socket else { return };

        let (mut to_bridges, mut to_clients) = (Vec::new(), Vec::new());
        for ((peer, len), slot) in batches.receive(&link.socket, &mut self.slots).into_iter().zip(&self.slots) {
            let mut pass = || -> Result<(), DropReason> {
                let peer = peer.filter(|peer| self.peers.contains(peer.address)).ok_or(DropReason::NoFlow)?;
                let envelope = Envelope::read(untruncated(slot, len)?).ok_or(DropReason::NoFlow)?;
                let (client, packet) = (Client { address: envelope.client, via: peer.via }, envelope.packet);

                match envelope.purpose {
                    Purpose::ToClient => {
                        self.peers.record_owner(client, peer.address, now);
                        to_clients.extend((!packet.is_empty()).then_some((client, packet)));
                        return Ok(());
                    }
                    Purpose::Offer if !self.flows.owns(client, packet) => return Ok(()),
                    Purpose::Offer => link.push(peer.address, Purpose::ToClient, client, &[]),
                    Purpose::ToOwner => {}
                }

                let connect = |port, bridge| self.bridge_sockets.connect(client, port, bridge);
                to_bridges.push((self.flows.from_entry(client, Some(peer.address), packet, now, connect)?, packet));
                Ok(())
            };
            pass().unwrap_or_else(|reason| self.metrics.drops.inc(reason));
        }

        self.count_lost(batches.send_to_bridges(&mut to_bridges) + batches.send_to_clients(&self.public, &to_clients));
    }
}
