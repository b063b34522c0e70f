//! Forwarding decisions for routing the media of all bridges through one UDP port.
//!
//! A client's first STUN binding request identifies its bridge, because each bridge's ICE username fragments (ufrags)
//! start with its name and `+`. The request creates a *flow*. Each flow has its own source port towards the bridge,
//! because a bridge distinguishes clients only by address and port. A flow is *pending* ("asking" in the API) until the
//! client responds to a connectivity check from the bridge, and *open* afterwards. `proxy/media/README.md` describes
//! the states.

mod allocator;
mod bridge;
mod flow;
mod peers;
mod saved;
#[cfg(test)]
mod simulation;
pub(crate) mod stun;
#[cfg(test)]
pub(crate) mod tests;

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use arc_swap::ArcSwap;
use dashmap::DashMap;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

pub(crate) use self::flow::Traffic;
pub use self::{
    allocator::Bounds,
    bridge::{BridgeName, Bridges},
    flow::End,
    peers::{Envelope, Peers, Purpose},
    saved::Saved,
};
use self::{allocator::FlowAllocator, flow::Flow, stun::Packet};
use crate::time::Timestamp;

/// Maximum number of flows for one [`Client`]. The limit is low because each packet needs a linear search of its
/// client's flows. A client normally has one flow, and only an ICE restart creates a second.
const MAX_FLOWS_PER_CLIENT: usize = 8;

/// The client side of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Client {
    /// Source address of the client's packets.
    pub address: SocketAddr,
    /// Local address that the client sends to and expects responses from.
    pub via: IpAddr,
}

/// Reason for dropping a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped {
    /// The sender has no flow, and the packet is not a binding request.
    NoFlow,
    /// The binding request names no known bridge.
    UnknownBridge,
    /// The packet is a connectivity check between two bridges. Relay traffic must go directly from bridge to bridge.
    Relay,
    /// The packet arrived too early to be forwarded. Either it carries media and the client has yet to respond to a
    /// connectivity check, or it belongs to a restored flow whose client has not sent a packet yet.
    Early,
    /// The packet would exceed the amplification limit for a client whose address is not verified yet.
    Amplification,
    /// The limit on all flows is reached.
    Full,
    /// The limit on pending flows is reached.
    AskingFull,
    /// The limit on flows from this source is reached.
    SourceFull,
    /// No source port is available.
    NoPort,
}

/// Flow counts of one bridge at a [sweep](Flows::sweep), and the activity since the previous sweep.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// Number of pending flows, whose client has not responded to a connectivity check yet.
    pub asking: usize,
    /// Number of open flows.
    pub open: usize,
    /// Number of source ports that are quarantined after their flow ended.
    pub resting: usize,
    /// Forwarded traffic. The first element is the traffic to the bridge, and the second is the traffic to clients.
    pub traffic: [Traffic; 2],
    /// The reason why each flow ended, with one element per ended flow.
    pub ended: Vec<End>,
}

/// Thread-safe table of all flows. `S` is a flow's socket towards its bridge, and is dropped with the flow.
pub struct Flows<S> {
    clients: DashMap<Client, Vec<(Flow, S)>>,
    bridges: ArcSwap<Bridges>,
    /// To avoid deadlocks, never lock `clients` while holding this lock.
    allocator: Mutex<FlowAllocator>,
}

impl<S: Clone> Flows<S> {
    /// Creates a table without flows or bridges.
    #[must_use]
    pub fn new(bounds: Bounds) -> Self {
        Self { clients: DashMap::new(), bridges: ArcSwap::default(), allocator: Mutex::new(FlowAllocator::new(bounds)) }
    }

    /// Changes the limits. Lowering them does not end open flows.
    pub fn set_bounds(&self, bounds: Bounds) {
        self.allocator().bounds = bounds;
    }

    /// Returns the known bridges.
    #[must_use]
    pub fn bridges(&self) -> Arc<Bridges> {
        self.bridges.load_full()
    }

    /// Replaces the known bridges. The next sweep ends the flows of bridges that were removed.
    pub fn set_bridges(&self, bridges: Bridges) {
        self.bridges.store(Arc::new(bridges));
        self.allocator().changes += 1;
    }

    /// Handles a packet from a client, and returns the socket on which to forward it. For a new flow, `connect` is
    /// called to open a socket from a source port to the bridge. It is retried with another port while it fails with
    /// `AddrInUse`.
    ///
    /// # Errors
    /// Returns the reason if the packet must be dropped.
    pub fn from_client(
        &self,
        client: Client,
        bytes: &[u8],
        now: Timestamp,
        connect: impl FnMut(u16, SocketAddr) -> io::Result<S>,
    ) -> Result<S, Dropped> {
        self.from_entry(client, None, bytes, now, connect)
    }

    /// Like [`Self::from_client`], for a packet that may have passed another router, the flow's [entry](Peers).
    ///
    /// # Errors
    /// Returns the reason if the packet must be dropped.
    pub fn from_entry(
        &self,
        client: Client,
        entry: Option<SocketAddr>,
        bytes: &[u8],
        now: Timestamp,
        connect: impl FnMut(u16, SocketAddr) -> io::Result<S>,
    ) -> Result<S, Dropped> {
        let packet = Packet::read(bytes);
        if let Some(mut flows) = self.clients.get_mut(&client)
            && let Some((flow, socket)) = flow::choose(&mut flows, packet, now)
        {
            flow.entry = entry;
            let was_pending = flow.is_pending();
            flow.pass_to_bridge(packet, bytes.len(), now)?;
            if was_pending && !flow.is_pending() {
                self.allocator().mark_open(client, flow);
            }
            return Ok(socket.clone());
        }

        let Packet::Request { to, from, .. } = packet else { return Err(Dropped::NoFlow) };
        let bridges = self.bridges.load();
        let (name, address) = bridge::of_ufrag(&bridges, to).ok_or(Dropped::UnknownBridge)?;
        if bridge::of_ufrag(&bridges, from).is_some() {
            return Err(Dropped::Relay);
        }
        if self.clients.get(&client).is_some_and(|flows| flows.len() >= MAX_FLOWS_PER_CLIENT) {
            return Err(Dropped::SourceFull);
        }

        let (port, socket) = self.allocator().admit(client, to, *address, connect)?;
        let mut flow = Flow::new(to, name.clone(), *address, port, bytes.len(), now);
        flow.entry = entry;
        let passes = flow.pass_to_bridge(packet, bytes.len(), now);
        self.clients.entry(client).or_default().push((flow, socket.clone()));
        passes.map(|()| socket)
    }

    /// Returns whether the client has an open flow.
    #[must_use]
    pub fn is_open(&self, client: Client) -> bool {
        self.clients.get(&client).is_some_and(|flows| flows.iter().any(|(flow, _)| !flow.is_pending()))
    }

    /// Returns whether a packet that another router offers belongs to an open flow.
    #[must_use]
    pub fn owns(&self, client: Client, bytes: &[u8]) -> bool {
        self.clients.get(&client).is_some_and(|flows| flows.iter().any(|(flow, _)| flow.owns(Packet::read(bytes))))
    }

    /// Checks whether a packet that a bridge sent to a flow's `port` may be forwarded to the client. Returns the router
    /// through which it must go, if the client's last packet came through one.
    ///
    /// # Errors
    /// Returns the reason if the packet must be dropped.
    pub fn from_bridge(
        &self,
        client: Client,
        port: u16,
        bytes: &[u8],
        now: Timestamp,
    ) -> Result<Option<SocketAddr>, Dropped> {
        let mut flows = self.clients.get_mut(&client).ok_or(Dropped::NoFlow)?;
        let (flow, _) = flows.iter_mut().find(|(flow, _)| flow.port == port).ok_or(Dropped::NoFlow)?;
        flow.pass_to_client(Packet::read(bytes), bytes.len(), now).map(|()| flow.entry)
    }

    /// Ends expired flows and port quarantines, and returns statistics for each bridge. Call it a few times a second.
    pub fn sweep(&self, now: Timestamp) -> BTreeMap<BridgeName, Census> {
        let bridges = self.bridges();
        let mut all: BTreeMap<_, _> = bridges.keys().map(|name| (name.clone(), Census::default())).collect();
        let crowded = self.allocator().is_crowded();

        self.clients.retain(|client, flows| {
            flows.retain_mut(|(flow, _)| {
                let stats = all.entry(flow.bridge.clone()).or_default();
                flow.drain_traffic(&mut stats.traffic);

                let is_bridge_gone = bridges.get(&flow.bridge) != Some(&flow.address);
                let end = if is_bridge_gone { Some(End::BridgeGone) } else { flow.end(now, crowded) };
                match end {
                    Some(end) => {
                        stats.ended.push(end);
                        self.allocator().release(*client, flow, now);
                    }
                    None if flow.is_pending() => {
                        stats.asking += 1;
                        // Stop counting a stalled flow against the limit of its source address. Many clients can share
                        // an address, and those that cannot connect must not lock out the others.
                        if !flow.source_released && flow.is_stalled(now) {
                            self.allocator().release_source(*client, flow);
                        }
                    }
                    None => stats.open += 1,
                }
                end.is_none()
            });
            !flows.is_empty()
        });

        let mut allocator = self.allocator();
        allocator.expire_quarantines(now);
        for (name, stats) in &mut all {
            stats.resting =
                bridges.get(name).and_then(|address| allocator.quarantined.get(address)).map_or(0, BTreeMap::len);
        }

        all
    }

    fn allocator(&self) -> MutexGuard<'_, FlowAllocator> {
        self.allocator.lock()
    }
}
