//! Admission of new flows within the limits, and allocation of their source ports.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use super::{Client, Dropped, flow::Flow};
use crate::time::Timestamp;

/// Time before a source port may be reused for the same bridge. A bridge remembers a client's address and port for up
/// to two minutes, and sends no media to another client that connects from the same address and port.
const PORT_QUARANTINE_TTL: Duration = Duration::from_secs(180);
/// Lowest source port that is allocated. Lower ports are avoided because servers listen on them.
const FIRST_PORT: u16 = 0x8000;
/// Maximum number of ports tried for one flow. With [`Bounds::MOST_FLOWS`] ports in use, the chance that all attempts
/// fail is 1 in 6,000,000,000.
const MAX_PORT_ATTEMPTS: usize = 256;

/// Limits on the number of flows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Maximum number of flows. At most a quarter of them may be pending.
    pub flows: usize,
    /// Maximum number of pending flows from one IPv4 address or IPv6 /64. Flows whose set-up has stalled do not count.
    pub asking_per_source: usize,
}

impl Bounds {
    /// Largest flow limit for which there are enough source ports.
    pub const MOST_FLOWS: usize = 30_000;
}

/// Start time of each port's quarantine, by bridge address.
pub(super) type QuarantinedPorts = BTreeMap<SocketAddr, BTreeMap<u16, Timestamp>>;

pub(super) struct FlowAllocator {
    pub(super) bounds: Bounds,
    /// Source ports in use, one for each flow.
    ports: BTreeSet<u16>,
    pub(super) quarantined: QuarantinedPorts,
    pending: usize,
    pending_by_source: BTreeMap<IpAddr, usize>,
    /// Counter that increases with every change that needs to be saved.
    pub(super) changes: u64,
}

impl FlowAllocator {
    pub(super) fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            ports: BTreeSet::new(),
            quarantined: BTreeMap::new(),
            pending: 0,
            pending_by_source: BTreeMap::new(),
            changes: 0,
        }
    }

    fn max_pending(&self) -> usize {
        self.bounds.flows.div_ceil(4)
    }

    /// Returns whether the number of flows is close enough to a limit that stalled flows must be ended early. The
    /// threshold is well below the limit, so that stalled flows cannot cause new flows to be rejected between sweeps.
    pub(super) fn is_crowded(&self) -> bool {
        let free = self.bounds.flows.saturating_sub(self.ports.len());
        self.pending >= free.min(self.max_pending().div_ceil(2))
    }

    /// Admits a new flow if the limits allow it, and returns its source port and socket.
    pub(super) fn admit<S>(
        &mut self,
        client: Client,
        ufrag: &str,
        bridge: SocketAddr,
        mut connect: impl FnMut(u16, SocketAddr) -> io::Result<S>,
    ) -> Result<(u16, S), Dropped> {
        if self.pending_by_source.get(&source(client)).is_some_and(|&count| count >= self.bounds.asking_per_source) {
            return Err(Dropped::SourceFull);
        }
        if self.ports.len() >= self.bounds.flows {
            return Err(Dropped::Full);
        }
        if self.pending >= self.max_pending() {
            return Err(Dropped::AskingFull);
        }

        for port in ports_for(client, ufrag) {
            let is_unavailable = self.ports.contains(&port)
                || self.quarantined.get(&bridge).is_some_and(|ports| ports.contains_key(&port));
            if is_unavailable {
                continue;
            }

            match connect(port, bridge) {
                Ok(socket) => {
                    self.register(client, port, true);
                    return Ok((port, socket));
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                Err(_) => break,
            }
        }

        Err(Dropped::NoPort)
    }

    pub(super) fn register(&mut self, client: Client, port: u16, is_pending: bool) {
        self.ports.insert(port);
        if is_pending {
            self.pending += 1;
            *self.pending_by_source.entry(source(client)).or_default() += 1;
        }
    }

    /// Records that a pending flow has opened.
    pub(super) fn mark_open(&mut self, client: Client, flow: &mut Flow) {
        self.remove_pending(client, flow);
        self.changes += 1;
    }

    fn remove_pending(&mut self, client: Client, flow: &mut Flow) {
        self.pending -= 1;
        self.release_source(client, flow);
    }

    /// Stops counting a pending flow against the limit of its source. Repeated calls have no effect.
    pub(super) fn release_source(&mut self, client: Client, flow: &mut Flow) {
        if std::mem::replace(&mut flow.source_released, true) {
            return;
        }
        if let Some(count @ 2..) = self.pending_by_source.remove(&source(client)) {
            self.pending_by_source.insert(source(client), count - 1);
        }
    }

    pub(super) fn release(&mut self, client: Client, flow: &mut Flow, now: Timestamp) {
        self.ports.remove(&flow.port);
        if flow.is_pending() {
            self.remove_pending(client, flow);
        }

        // Keep the port from being reused (quarantine it) only if the bridge has sent something to it. Otherwise a
        // flood of requests with forged ufrags would quarantine all ports for that bridge within a minute.
        if flow.bridge_has_sent {
            self.quarantine(flow.address, flow.port, now);
        }
    }

    pub(super) fn quarantine(&mut self, bridge: SocketAddr, port: u16, since: Timestamp) {
        self.quarantined.entry(bridge).or_default().insert(port, since);
        self.changes += 1;
    }

    pub(super) fn expire_quarantines(&mut self, now: Timestamp) {
        self.quarantined.retain(|_, ports| {
            ports.retain(|_, since| now.since(*since) < PORT_QUARANTINE_TTL);
            !ports.is_empty()
        });
    }
}

fn source(client: Client) -> IpAddr {
    match client.address.ip() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
        ip @ IpAddr::V4(_) => ip,
    }
}

/// Returns the source ports to try. The sequence is the same in every process, so a process that has lost its flows
/// will probably give a client the port that the bridge already knows.
fn ports_for(client: Client, ufrag: &str) -> impl Iterator<Item = u16> {
    let mut hash = blake3::Hasher::new().update(format!("{} {ufrag}", client.address).as_bytes()).finalize_xof();
    (0..MAX_PORT_ATTEMPTS).map(move |_| {
        let mut bytes = [0; 2];
        hash.fill(&mut bytes);
        u16::from_be_bytes(bytes) | FIRST_PORT
    })
}
