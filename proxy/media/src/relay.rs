//! The threads that relay packets. Each thread owns one public socket and reads the sockets of the flows that started
//! on it.

mod peers;

use std::{
    collections::HashMap,
    io::{self, PipeReader, PipeWriter},
    net::{SocketAddr, UdpSocket},
    ops::ControlFlow,
    os::fd::{AsFd, OwnedFd},
    sync::{Arc, Weak},
    thread::{self, JoinHandle},
    time::Instant,
};

use proxy_base::{
    clock::Clock,
    liveness::{Monitor, TASKS},
    log::LogThrottle,
};
use router_core::{
    media::{Client, Flows, Peers, Purpose},
    time::Timestamp,
};
use rustix::{buffer::spare_capacity, event::epoll};

use self::peers::PeerSocket;
use super::{
    metrics::{DropReason, MediaMetrics},
    sockets::{self, BATCH_SIZE, Batches, SLOT_SIZE, Slot},
};

/// Epoll tokens of the shared sockets and the stop pipe. A flow's token is its port, so these are above the port range.
const PUBLIC_TOKEN: u64 = 1 << 16;
const PEER_TOKEN: u64 = PUBLIC_TOKEN + 1;
const STOP_TOKEN: u64 = PUBLIC_TOKEN + 2;
/// Maximum number of packets read from one flow before the next flow is served.
const MAX_PACKETS_PER_TURN: usize = 16;
/// Epoll flags for the socket of a flow. It is edge-triggered, because in level-triggered mode epoll would poll the
/// socket again after each read, only to find it empty.
const FLOW_EVENTS: epoll::EventFlags = epoll::EventFlags::IN.union(epoll::EventFlags::ET);

pub(super) type SharedFlows = Arc<Flows<Arc<UdpSocket>>>;

/// The running relay threads.
pub(super) struct Threads {
    /// Closing the write end wakes the threads and stops them.
    stop: (PipeReader, PipeWriter),
    running: Vec<JoinHandle<()>>,
}

impl Threads {
    pub(super) fn start(relays: Vec<Relay>) -> io::Result<Self> {
        let stop = io::pipe()?;
        let start = |(number, relay): (usize, Relay)| {
            relay.bridge_sockets.register(&stop.0, STOP_TOKEN)?;
            let name = format!("media-{number}");
            thread::Builder::new().name(name.clone()).spawn(move || TASKS.thread(&name, |monitor| relay.run(monitor)))
        };
        let running = relays.into_iter().enumerate().map(start).collect::<io::Result<_>>()?;
        Ok(Self { stop, running })
    }

    pub(super) async fn stop(self) {
        let Self { stop: (_reader, writer), running } = self;
        drop(writer);
        let _ = tokio::task::spawn_blocking(|| running.into_iter().for_each(|thread| drop(thread.join()))).await;
    }
}

/// The bridge-facing sockets that one thread reads. Each is owned by its flow, and leaves the epoll set when the flow
/// closes it.
pub(super) struct BridgeSockets {
    epoll: OwnedFd,
    by_port: HashMap<u16, (Client, Weak<UdpSocket>)>,
    failures: LogThrottle,
}

impl BridgeSockets {
    fn register(&self, socket: impl AsFd, token: u64) -> io::Result<()> {
        Ok(epoll::add(&self.epoll, socket, epoll::EventData::new_u64(token), epoll::EventFlags::IN)?)
    }

    fn register_flow(&self, socket: &UdpSocket, port: u16) -> io::Result<()> {
        Ok(epoll::add(&self.epoll, socket, epoll::EventData::new_u64(port.into()), FLOW_EVENTS)?)
    }

    /// Makes epoll report a flow's socket again if it still has packets. The socket is queued behind the other sockets
    /// that are ready, so that it cannot starve them.
    fn rearm(&self, socket: &UdpSocket, port: u16) {
        // This only fails for a socket that is not registered.
        let _ = epoll::modify(&self.epoll, socket, epoll::EventData::new_u64(port.into()), FLOW_EVENTS);
    }

    pub(super) fn connect(&mut self, client: Client, port: u16, bridge: SocketAddr) -> io::Result<Arc<UdpSocket>> {
        let socket = sockets::connect_to_bridge(bridge, port)
            .and_then(|socket| self.register_flow(&socket, port).map(|()| socket));
        if let Err(error) = &socket
            && error.kind() != io::ErrorKind::AddrInUse
            && let Some(times) = self.failures.due(Instant::now())
        {
            tracing::error!(%bridge, times, "media: cannot create a socket for a flow: {error}");
        }

        let socket = Arc::new(socket?);
        self.by_port.insert(port, (client, Arc::downgrade(&socket)));
        Ok(socket)
    }
}

/// State of one relay thread.
pub(super) struct Relay {
    public: UdpSocket,
    peer_socket: Option<PeerSocket>,
    pub(super) bridge_sockets: BridgeSockets,
    flows: SharedFlows,
    peers: Arc<Peers>,
    metrics: Arc<MediaMetrics>,
    clock: Clock,
    slots: Vec<Slot>,
    /// For each slot that holds a packet from a bridge: the destination client and the length, or `None` if the packet
    /// is dropped or goes to a peer.
    waiting: Vec<Option<(Client, usize)>>,
}

impl Relay {
    pub(super) fn new(
        public: UdpSocket,
        flows: SharedFlows,
        metrics: Arc<MediaMetrics>,
        clock: Clock,
    ) -> io::Result<Self> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let bridge_sockets = BridgeSockets { epoll, by_port: HashMap::new(), failures: LogThrottle::default() };
        bridge_sockets.register(&public, PUBLIC_TOKEN)?;

        Ok(Self {
            public,
            peer_socket: None,
            bridge_sockets,
            flows,
            peers: Arc::default(),
            metrics,
            clock,
            slots: vec![[0; SLOT_SIZE]; BATCH_SIZE],
            waiting: Vec::new(),
        })
    }

    /// Makes the thread exchange moved flows with the other routers.
    pub(super) fn connect_peers(&mut self, socket: UdpSocket, peers: &Arc<Peers>) -> io::Result<()> {
        self.bridge_sockets.register(&socket, PEER_TOKEN)?;
        (self.peer_socket, self.peers) = (Some(PeerSocket::new(socket)), Arc::clone(peers));
        Ok(())
    }

    fn run(mut self, monitor: &Monitor) {
        let mut batches = Batches::new(&self.public);
        let mut events = Vec::with_capacity(BATCH_SIZE);

        loop {
            // The wait only fails when a signal interrupts it.
            let _ = epoll::wait(&self.bridge_sockets.epoll, spare_capacity(&mut events), None);
            let _busy = monitor.busy();
            if self.serve(&mut batches, events.drain(..)).is_break() {
                return;
            }
        }
    }

    /// Reads a limited number of packets from each socket in `events` and relays them. Returns `Break` if the thread
    /// must stop.
    fn serve(&mut self, batches: &mut Batches, events: impl Iterator<Item = epoll::Event>) -> ControlFlow<()> {
        let now = self.clock.now();

        for event in events {
            match event.data.u64() {
                STOP_TOKEN => {
                    self.flush(batches);
                    return ControlFlow::Break(());
                }
                PEER_TOKEN => self.read_peers(batches, now),
                token => match u16::try_from(token) {
                    Ok(port) => self.read_bridge(batches, port, now),
                    Err(_) => self.read_clients(batches, now),
                },
            }

            // When the slots cannot hold another read from a bridge, `read_clients` sends their packets and then reads
            // the public socket. That socket receives the packets of all clients, so it cannot wait for its turn among
            // thousands of flow sockets. Nor can the socket for the peers.
            if self.waiting.len() + MAX_PACKETS_PER_TURN > BATCH_SIZE {
                self.read_clients(batches, now);
                self.read_peers(batches, now);
            }
        }

        self.flush(batches);
        ControlFlow::Continue(())
    }

    fn read_clients(&mut self, batches: &mut Batches, now: Timestamp) {
        self.flush(batches);

        let mut packets = Vec::new();
        for ((client, len), slot) in batches.receive(&self.public, &mut self.slots).into_iter().zip(&self.slots) {
            let mut pass = || -> Result<(), DropReason> {
                let client = client.ok_or(DropReason::NoFlow)?;
                let bytes = untruncated(slot, len)?;

                if let Some(link) = &mut self.peer_socket
                    && !self.flows.is_open(client)
                {
                    if let Some(owner) = self.peers.owner(client) {
                        link.push(owner, Purpose::ToOwner, client, bytes);
                        return Ok(());
                    }
                    // The packet may as well start a new flow, which must not wait for the peers.
                    for peer in self.peers.offer(client, now) {
                        link.push(peer, Purpose::Offer, client, bytes);
                    }
                }

                let connect = |port, bridge| self.bridge_sockets.connect(client, port, bridge);
                packets.push((self.flows.from_client(client, bytes, now, connect)?, bytes));
                Ok(())
            };
            pass().unwrap_or_else(|reason| self.metrics.drops.inc(reason));
        }

        self.count_lost(batches.send_to_bridges(&mut packets));
    }

    fn read_bridge(&mut self, batches: &mut Batches, port: u16, now: Timestamp) {
        let Some((client, socket)) = self.bridge_sockets.by_port.get(&port) else { return };
        let Some(socket) = socket.upgrade() else { return };

        let slots = &mut self.slots[self.waiting.len()..][..MAX_PACKETS_PER_TURN];
        let lengths = batches.receive_from_bridge(&socket, slots);

        // The socket is edge-triggered, so it must be rearmed if packets may remain: after a read that reached the
        // limit, or one that returned an error instead of packets (length 0). Any other read either emptied the socket
        // or was cut short by a new error, which triggers its own epoll event.
        if matches!(lengths.len(), 0 | MAX_PACKETS_PER_TURN) {
            self.bridge_sockets.rearm(&socket, port);
        }

        for (len, slot) in lengths.into_iter().zip(slots) {
            let passes =
                untruncated(slot, len).and_then(|bytes| Ok(self.flows.from_bridge(*client, port, bytes, now)?));
            match (passes, &mut self.peer_socket) {
                (Ok(Some(entry)), Some(link)) => link.push(entry, Purpose::ToClient, *client, &slot[..len]),
                (Ok(_), _) => {}
                (Err(reason), _) => self.metrics.drops.inc(reason),
            }
            self.waiting.push(matches!(passes, Ok(None)).then_some((*client, len)));
        }
    }

    fn flush(&mut self, batches: &mut Batches) {
        let waiting = self.waiting.drain(..).zip(&self.slots);
        let packets: Vec<_> = waiting.filter_map(|(to, slot)| to.map(|(client, len)| (client, &slot[..len]))).collect();
        let lost = batches.send_to_clients(&self.public, &packets);
        let lost_to_peers = self.peer_socket.as_mut().map_or(0, |link| link.flush(batches));
        self.count_lost(lost + lost_to_peers);
    }

    fn count_lost(&self, lost: u64) {
        if lost > 0 {
            self.metrics.drops.get(DropReason::SendFailed).inc_by(lost);
        }
    }
}

fn untruncated(slot: &Slot, len: usize) -> Result<&[u8], DropReason> {
    if len < SLOT_SIZE { Ok(&slot[..len]) } else { Err(DropReason::TooLong) }
}

#[cfg(test)]
mod tests;
