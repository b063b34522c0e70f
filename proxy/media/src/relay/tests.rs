//! Tests of edge-triggered polling and of moved flows. They run the relay one round at a time.

use std::{ops::Range, time::Duration};

use proxy_routing::fixtures::NOW;
use router_core::media::{Bounds, Envelope};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use testkit::stub::ice::{Peer, request, success};

use super::*;

const WAIT_TIMEOUT: Timespec = Timespec { tv_sec: 20, tv_nsec: 0 };

struct Fixture {
    relay: Relay,
    batches: Batches,
    bridge: Peer,
}

struct Call {
    client: Peer,
    /// The flow's socket towards the bridge.
    socket: Arc<UdpSocket>,
}

impl Fixture {
    fn new() -> Self {
        Self::at([127, 0, 0, 1])
    }

    fn at(ip: [u8; 4]) -> Self {
        let public = sockets::public((ip, 0).into(), 1, false).unwrap().remove(0);
        let bridge = Peer::bind("127.0.0.1:0").unwrap();
        let flows = Arc::new(Flows::new(Bounds { flows: 100, asking_per_source: 100 }));
        flows.set_bridges([("first".to_owned().try_into().unwrap(), bridge.address)].into());
        let (batches, metrics) =
            (Batches::new(&public), Arc::new(MediaMetrics::register(&common::metrics::Registry::new())));
        // Flows are opened at `NOW`, and forward media only after a delay.
        let clock = Clock::starting_at(NOW + Duration::from_secs(1));
        Self { relay: Relay::new(public, flows, metrics, clock).unwrap(), batches, bridge }
    }

    fn address(&self) -> SocketAddr {
        self.relay.public.local_addr().unwrap()
    }

    /// Returns two routers that are each other's peers, and the addresses of their sockets for peers.
    fn pair() -> ([Self; 2], [SocketAddr; 2]) {
        let mut routers = [2, 3].map(|host| Self::at([127, 0, 0, host]));
        let addresses = routers.each_mut().map(|router| {
            let socket = sockets::public((router.address().ip(), 0).into(), 1, false).unwrap().remove(0);
            let address = socket.local_addr().unwrap();
            router.relay.connect_peers(socket, &Arc::default()).unwrap();
            address
        });
        for router in &routers {
            router.relay.peers.set(addresses);
        }
        (routers, addresses)
    }

    /// Opens a flow without running the relay, as restoring a flow does.
    fn call(&mut self) -> Call {
        let peer = Peer::bind("127.0.0.1:0").unwrap();
        let client = Client { address: peer.address, via: self.address().ip() };
        let Relay { flows, bridge_sockets, .. } = &mut self.relay;
        let mut send = |packet: &[u8]| {
            flows.from_client(client, packet, NOW, |port, bridge| bridge_sockets.connect(client, port, bridge)).unwrap()
        };
        let (socket, check) = (send(&request("first+1:c")), request("c:first+1"));
        flows.from_bridge(client, socket.local_addr().unwrap().port(), &check, NOW).unwrap();
        send(&success(&check));
        Call { client: peer, socket }
    }

    fn send_from_bridge(&self, call: &Call, numbers: Range<u8>) {
        for number in numbers {
            self.bridge.socket.send_to(&[0x80, number], call.socket.local_addr().unwrap()).unwrap();
        }
        call.wait_for(PollFlags::IN);
    }

    /// Makes the bridge's host reject a packet, so that the flow's next read fails with `ECONNREFUSED`.
    fn refuse(&self, call: &Call) {
        // A connected socket keeps its port, but does not accept packets from other addresses.
        self.bridge.socket.connect(self.bridge.address).unwrap();
        call.socket.send(&[0x80]).unwrap();
        call.wait_for(PollFlags::ERR);
    }

    fn round(&mut self) {
        let mut events = Vec::with_capacity(BATCH_SIZE);
        epoll::wait(&self.relay.bridge_sockets.epoll, spare_capacity(&mut events), Some(&WAIT_TIMEOUT)).unwrap();
        assert!(!events.is_empty(), "epoll does not report the remaining packets");
        assert!(self.relay.serve(&mut self.batches, events.into_iter()).is_continue());
    }

    /// Runs the relay until the flow's socket is empty, and checks the packets that the client receives.
    fn assert_delivers(&mut self, call: &Call, numbers: Range<u8>) {
        for number in numbers {
            while !is_ready(&call.client.socket, PollFlags::IN, &Timespec::default()) && call.has_packets() {
                self.round();
            }
            assert_eq!(call.client.receive().unwrap().0, [0x80, number]);
        }
    }
}

impl Call {
    fn wait_for(&self, flags: PollFlags) {
        assert!(is_ready(&self.socket, flags, &WAIT_TIMEOUT), "{flags:?}");
    }

    fn has_packets(&self) -> bool {
        is_ready(&self.socket, PollFlags::IN, &Timespec::default())
    }
}

fn is_ready(socket: &UdpSocket, flags: PollFlags, timeout: &Timespec) -> bool {
    let mut polled = [PollFd::new(socket, flags)];
    poll(&mut polled, Some(timeout)).unwrap();
    polled[0].revents().contains(flags)
}

#[test]
fn moved_flow_keeps_its_source_port_and_loses_no_packet() {
    let ([mut owner, mut entry], _) = Fixture::pair();
    let call = owner.call();
    let source = call.socket.local_addr().unwrap();

    // Only the first packet is an offer. The owner would refuse the second as an offer, because it is a handshake.
    for packet in [[0x80, 1], [22, 2]] {
        call.client.socket.send_to(&packet, entry.address()).unwrap();
        entry.round();
        owner.round();
        assert_eq!(owner.bridge.receive().unwrap(), (packet.to_vec(), source));

        owner.send_from_bridge(&call, 0..1);
        owner.round();
        while !is_ready(&call.client.socket, PollFlags::IN, &Timespec::default()) {
            entry.round();
        }
        assert_eq!(call.client.receive().unwrap(), (vec![0x80, 0], entry.address()));
    }

    // The load balancer moves the flow back.
    call.client.socket.send_to(&[0x80, 3], owner.address()).unwrap();
    owner.round();
    owner.send_from_bridge(&call, 0..1);
    owner.round();
    assert_eq!(call.client.receive().unwrap().1, owner.address());
}

#[test]
fn only_a_peer_can_send_to_a_client() {
    let ([mut router, _], [address, _]) = Fixture::pair();
    let [client, sender] = [(); 2].map(|()| Peer::bind("127.0.0.1:0").unwrap());

    for packet in [[1], [2]] {
        let envelope = Envelope { purpose: Purpose::ToClient, client: client.address, packet: &packet };
        sender.socket.send_to(&envelope.to_bytes(), address).unwrap();
        router.round();
        router.relay.peers.set([sender.address]);
    }
    assert_eq!(client.receive().unwrap().0, [2]);
}

#[test]
fn bursts_of_any_length_are_delivered_without_further_packets() {
    let mut fixture = Fixture::new();
    let call = fixture.call();
    for length in [70, 1, 15, 16, 17, 32, 1] {
        fixture.send_from_bridge(&call, 0..length);
        fixture.assert_delivers(&call, 0..length);
    }
}

#[test]
fn busy_flow_yields_to_other_flows_after_each_turn() {
    let mut fixture = Fixture::new();
    let (busy, quiet) = (fixture.call(), fixture.call());
    fixture.send_from_bridge(&busy, 0..70);
    for number in 0..3 {
        fixture.send_from_bridge(&quiet, number..number + 1);
        fixture.round();
        assert_eq!(quiet.client.receive().unwrap().0, [0x80, number]);
        busy.wait_for(PollFlags::IN);
    }
    fixture.assert_delivers(&busy, 0..70);
}

#[test]
fn packets_behind_a_socket_error_are_delivered() {
    for rounds_before_error in [0, 1] {
        let mut fixture = Fixture::new();
        let call = fixture.call();
        fixture.send_from_bridge(&call, 0..20);
        (0..rounds_before_error).for_each(|_| fixture.round());
        fixture.refuse(&call);
        fixture.assert_delivers(&call, 0..20);
    }
}
