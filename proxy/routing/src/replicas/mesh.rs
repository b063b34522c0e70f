//! The mesh: one authenticated, encrypted connection to every other replica, carrying opaque frames.
//!
//! This is only the transport. `router_core::cluster` interprets the frames and detects failed replicas. The
//! submodules:
//! - `settings` holds the configuration.
//! - `noise`, `handshake` and `hello` authenticate and identify a peer.
//! - `table` decides which connection between two replicas is kept as their link.
//! - `link` sends frames (`frame`) from two queues (`lanes`).
//! - `accept` limits the cost of unauthenticated connections.
//! - `dial` and `peers` discover and connect to other replicas.
//!
//! Within a link, the frames of a lane arrive in order, or the link goes down. [`MeshEvent::Up`] precedes a replica's
//! frames and [`MeshEvent::Down`] follows them, and the two always alternate. If the consumer of the events stops
//! receiving them, all links stop reading but continue writing. If the consumer does not drop the frames that it has
//! received from one replica, only that replica's link stops reading.

mod accept;
mod advertise;
mod counters;
mod dial;
mod frame;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
mod handshake;
mod hello;
mod lanes;
mod link;
mod noise;
mod peers;
mod settings;
mod table;

use std::{
    io,
    net::SocketAddr,
    ops::RangeInclusive,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use proxy_base::{liveness::TASKS, log::LogThrottle};
use proxy_config::Peer;
use router_core::cluster::{Lane, Node, ReplicaId};
use serde::Serialize;
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    task::JoinHandle,
};

pub(crate) use self::{advertise::AdvertiseError, table::LinkInfo};
pub use self::{
    counters::{Counters, Direction, LinkOutcome, Side},
    frame::{MAX_BULK_BYTES, MAX_URGENT_BYTES},
    lanes::{LaneBounds, Sent},
    noise::Keys,
    settings::{Limits, MeshConfig},
};
use self::{dial::Targets, hello::Hello, link::Link, noise::ReplayCache, peers::PeerList, table::Table};
use crate::shards::discovery::Hosts;

/// Maximum time that [`MeshHandle::shutdown`] waits for links to close.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(1500);

/// Event reported by the mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MeshEvent {
    /// A link to a replica was established.
    Up(Node),
    /// The link to a replica closed.
    Down(ReplicaId),
    /// A frame was received. A link stops reading while the consumer holds more than 128 KiB of its frames.
    Frame {
        /// The replica that sent it.
        from: ReplicaId,
        /// The frame's body. Drop it promptly, so that the link keeps reading.
        bytes: Bytes,
    },
    /// A bulk frame was sent, and the bulk lane is less than half full.
    BulkDrained(ReplicaId),
    /// Urgent frames were dropped. Not reported again until the queue has drained to half its capacity.
    Overflowed(ReplicaId),
    /// Addresses of the discovered peers, excluding this replica's advertised address. Reported on each change, unless
    /// there is a [`MeshHandle::lookup_problem`].
    Found(Vec<SocketAddr>),
}

/// A mesh that is bound but not running. Connections wait in the backlog until it is started.
#[derive(Debug)]
pub struct Mesh {
    config: MeshConfig,
    listener: TcpListener,
    address: SocketAddr,
}

impl Mesh {
    /// Binds the socket.
    ///
    /// # Errors
    /// When the address cannot be bound.
    pub async fn bind(config: MeshConfig) -> io::Result<Self> {
        let listener = TcpListener::bind(config.listen).await?;
        Self::on(config, listener)
    }

    /// Creates a mesh from a listener that is already bound.
    ///
    /// # Errors
    /// Fails if the listener's local address cannot be read.
    pub fn on(config: MeshConfig, listener: TcpListener) -> io::Result<Self> {
        let address = listener.local_addr()?;
        Ok(Self { config, listener, address })
    }

    /// Returns the mesh's configuration.
    #[must_use]
    pub fn config(&self) -> &MeshConfig {
        &self.config
    }

    /// Returns the local address of the listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the address that other replicas should dial: the configured one, else the listen address if it is not a
    /// wildcard, else the address of the interface that routes to the peers. DNS lookups can take a few seconds.
    ///
    /// # Errors
    /// Fails if no address can be determined.
    pub async fn advertised(&self) -> Result<SocketAddr, AdvertiseError> {
        let hosts = Hosts::new(self.config.servers.clone());
        advertise::find(self.config.advertise, self.address, &self.config.peers, &hosts).await
    }

    /// Starts accepting and dialling as `me`, and sends events to `events`. The mesh stops when its handle is dropped.
    ///
    /// Must be called within a tokio runtime.
    #[must_use = "dropping the handle ends the mesh"]
    pub fn start(self, me: Node, events: mpsc::Sender<MeshEvent>) -> MeshHandle {
        let Self { config, listener, .. } = self;
        let counters = Arc::<Counters>::default();
        let shared = Arc::new(Shared {
            me,
            room_key: config.room_key,
            versions: config.versions,
            limits: config.limits,
            keys: ArcSwap::from_pointee(config.keys),
            recent: ReplayCache::default(),
            table: Arc::new(Table::new(Arc::clone(&counters), config.lanes)),
            counters,
            events,
            rejection_log: LogThrottle::default(),
            lookup_problem: Mutex::new(None),
            stop: watch::Sender::new(false),
        });

        let targets = Arc::new(Targets::new(Arc::clone(&shared)));
        let peers = watch::Sender::new(PeerList { peers: config.peers, servers: config.servers });

        let listener = Arc::new(listener);
        let mesh = Arc::clone(&shared);
        let start = move || accept::run(Arc::clone(&listener), Arc::clone(&mesh));
        let accept = shared.spawn(TASKS.restarting("mesh listener", start));

        let mesh = Arc::clone(&shared);
        let dialled = Arc::clone(&targets);
        let list = peers.subscribe();
        let start = move || peers::run(Arc::clone(&mesh), Arc::clone(&dialled), list.clone());
        shared.spawn(TASKS.restarting("mesh peer discovery", start));

        MeshHandle { shared, targets, peers, accept: Mutex::new(Some(accept)), has_dropped_oversized: false.into() }
    }
}

/// Handle to a running mesh. Dropping it aborts all links; use [`Self::shutdown`] to close them gracefully.
#[derive(Debug)]
pub struct MeshHandle {
    shared: Arc<Shared>,
    targets: Arc<Targets>,
    peers: watch::Sender<PeerList>,
    accept: Mutex<Option<JoinHandle<()>>>,
    /// Whether a frame was too long to be sent.
    pub(crate) has_dropped_oversized: AtomicBool,
}

impl MeshHandle {
    /// Queues a frame for a replica without blocking.
    pub fn send(&self, to: ReplicaId, lane: Lane, bytes: Bytes) -> Sent {
        let sent = self.shared.table.lanes(to).map_or(Sent::NoLink, |lanes| lanes.push(lane, bytes));
        if sent == Sent::Full {
            self.shared.counters.drop_frame(lane);
        }
        if sent == Sent::TooLong && !self.has_dropped_oversized.swap(true, Ordering::Relaxed) {
            tracing::error!("dropped a message to another replica, because it is too long");
        }
        sent
    }

    /// Queues an urgent frame that consists of `frame_type` and the message as JSON. A failure is ignored.
    pub(super) fn send_json(&self, to: ReplicaId, frame_type: u8, message: &impl Serialize) {
        let mut frame = vec![frame_type];
        if serde_json::to_writer(&mut frame, message).is_ok() {
            let _ = self.send(to, Lane::Urgent, frame.into());
        }
    }

    /// Dials an address immediately and retries for 30 s, unless there is already a link to it. Calls for the same
    /// address within one second are coalesced.
    pub fn dial(&self, address: SocketAddr) {
        self.targets.request(address);
    }

    /// Replaces the peer list and the DNS servers that resolve it. Existing links are not affected.
    pub fn set_peers(&self, peers: Vec<Peer>, servers: Vec<SocketAddr>) {
        let new = PeerList { peers, servers };
        self.peers.send_if_modified(|old| {
            let changed = *old != new;
            *old = new;
            changed
        });
    }

    /// Returns the current peer list and the DNS servers that resolve it.
    #[must_use]
    pub fn peers(&self) -> (Vec<Peer>, Vec<SocketAddr>) {
        let list = self.peers.borrow();
        (list.peers.clone(), list.servers.clone())
    }

    /// Returns the current keys.
    #[must_use]
    pub fn keys(&self) -> Keys {
        self.shared.keys.load().as_ref().clone()
    }

    /// Replaces the keys for new connections. Existing links are not affected.
    pub fn set_keys(&self, keys: Keys) {
        self.shared.keys.store(Arc::new(keys));
    }

    /// Closes the link to a replica after flushing its urgent frames, within one second. Either side may reconnect.
    pub fn close(&self, to: ReplicaId) {
        if let Some(lanes) = self.shared.table.lanes(to) {
            lanes.close();
        }
    }

    /// Returns the address of a peer that permanently rejects this replica, with the reason (see
    /// [`LinkOutcome::refusal`]).
    #[must_use]
    pub fn refusal(&self) -> Option<(SocketAddr, LinkOutcome)> {
        self.targets.failures().into_iter().find(|(_, outcome)| outcome.refusal().is_some())
    }

    /// Returns why the last lookup of the peers may have missed a running replica, if it may.
    pub fn lookup_problem(&self) -> Option<String> {
        self.shared.lookup_problem.lock().clone()
    }

    /// Returns the discovered peers that have no link, with the reason.
    pub(crate) fn unlinked(&self) -> impl Iterator<Item = (SocketAddr, LinkOutcome)> {
        self.targets.failures().into_iter().filter(|(address, _)| !self.shared.table.is_linked(*address, None))
    }

    /// Returns the mesh's counters, which can outlive the mesh.
    #[must_use]
    pub fn counters(&self) -> Arc<Counters> {
        Arc::clone(&self.shared.counters)
    }

    /// Returns the current links.
    #[must_use]
    pub fn links(&self) -> Vec<LinkInfo> {
        self.shared.table.list()
    }

    /// Stops creating links, and closes existing ones after flushing their urgent frames. Returns when all are closed,
    /// or after 1.5 s. Each link reports [`MeshEvent::Down`] if the event receiver still exists.
    pub async fn shutdown(&self) {
        let accept = self.accept.lock().take();
        if let Some(accept) = accept {
            accept.abort();
            let _ = accept.await;
        }

        let mut changes = self.shared.table.changes();
        self.shared.table.leave();
        self.targets.stop();

        let closed = async {
            while !self.shared.table.is_empty() {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, closed).await;
        // After the timeout, link tasks are left running, because they may still have to send `MeshEvent::Down`. They
        // are aborted when the handle is dropped.
    }
}

impl Drop for MeshHandle {
    fn drop(&mut self) {
        self.shared.stop.send_replace(true);
    }
}

/// State shared by all tasks of a mesh.
#[derive(Debug)]
struct Shared {
    me: Node,
    room_key: u64,
    versions: RangeInclusive<u16>,
    limits: Limits,
    keys: ArcSwap<Keys>,
    recent: ReplayCache,
    table: Arc<Table>,
    counters: Arc<Counters>,
    events: mpsc::Sender<MeshEvent>,
    rejection_log: LogThrottle,
    lookup_problem: Mutex<Option<String>>,
    stop: watch::Sender<bool>,
}

impl Shared {
    /// Spawns a task that is cancelled when the mesh stops.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let mut stop = self.stop.subscribe();
        tokio::spawn(async move {
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => {}
                () = task => {}
            }
        })
    }

    fn hello(&self) -> Hello {
        Hello { versions: self.versions.clone(), node: self.me, room_key: self.room_key, lost: 0 }
    }

    fn link(&self) -> Link {
        Link { events: self.events.clone(), counters: Arc::clone(&self.counters), table: Arc::clone(&self.table) }
    }

    /// Rate-limits warnings about rejected connections, so that they cannot flood the log. Returns true if one is due.
    fn should_warn(&self) -> bool {
        self.rejection_log.due(Instant::now()).is_some()
    }

    /// Logs why an authenticated replica is rejected as incompatible.
    fn log_incompatible(&self, other: &Hello, reason: LinkOutcome) {
        if !self.should_warn() {
            return;
        }

        let replica = other.node.id;
        let address = other.node.address;
        match reason {
            LinkOutcome::RoomKey => tracing::warn!(
                %replica, %address,
                "refused a replica whose rooms.key_file or rooms.tenant_in_key differs; both must be the same on all replicas"
            ),
            LinkOutcome::SameAddress => tracing::warn!(
                %replica, %address,
                "refused a replica that advertises the same address as this one; set cluster.advertise on each to the \
                 address at which the others reach it"
            ),
            _ => tracing::warn!(
                %replica, %address, its = ?other.versions, ours = ?self.versions,
                "refused a replica with no protocol version in common; upgrade one release at a time"
            ),
        }
    }
}
