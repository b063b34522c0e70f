//! Clustering of replicas: feeds events into the state machine of `router-core` and performs its effects.
//!
//! A single task owns the state machine. Requests involve that task only for rooms that are not in the pin table.

mod carried;
pub mod challenges;
mod history;
pub mod membership;
pub mod mesh;
pub mod metrics;
mod participants;
mod queries;
pub mod reports;
pub mod sessions;
mod statuses;
mod task;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use proxy_api::members::LaneBytes;
use router_core::{
    cluster::{Node, ReplicaState},
    pin::Pin,
    preference::Preference,
    registry::ShardInput,
    room::RoomKey,
    router::{Decision, Refusal},
    shard::ShardName,
};
use tokio::sync::{mpsc, oneshot, watch};

use crate::replicas::{
    carried::Predecessor,
    mesh::{LinkOutcome, MeshHandle},
    participants::PeerParticipants,
    queries::Queries,
    reports::Reports,
    statuses::Statuses,
};

pub use self::task::ClusterParts;
pub(crate) use self::task::start;

/// Capacity of the cluster task's command queue. When it is full, senders wait.
const MAX_QUEUED_COMMANDS: usize = 4096;

/// Command from the rest of the process to the cluster task.
#[derive(Debug)]
enum Command {
    /// Places a room that is unknown or whose shard is lost.
    PlaceRoom { key: RoomKey, preference: Option<Preference>, reply: oneshot::Sender<Result<Decision, Refusal>> },
    /// Applies an operator's override of a shard's state. Acknowledged once the shard registry has applied the
    /// override.
    Override { input: ShardInput, ack: oneshot::Sender<()> },
    /// Replicates a pin that an operator has changed.
    Changed(RoomKey),
    /// Records that `shard` served the page of a room that has no pin.
    PageLoaded { key: RoomKey, shard: ShardName },
    /// Merges pins learned from HAProxy. Acknowledged once they are in the pin table.
    Learned { pins: Vec<(RoomKey, Pin)>, ack: oneshot::Sender<()> },
    /// Sets the timeout for claims.
    ClaimTimeout(Duration),
    /// Stops this replica from being an owner, which is the replica that decides where a new room is placed.
    Leave,
    /// Announces this replica's departure. Acknowledged once the announcement is sent.
    Quit(oneshot::Sender<()>),
}

/// Maximum time to wait until this replica has announced its departure and closed its links. It exceeds the 1.5 s that
/// the mesh allows for closing them.
const QUIT_TIMEOUT: Duration = Duration::from_secs(3);

/// A replica as `GET /v1/members` shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    pub node: Node,
    pub state: ReplicaState,
    /// Connection to the replica. Always `None` for this replica.
    pub link: Option<Link>,
    /// Whether the member is this replica.
    pub own: bool,
}

/// Current status of a connection to another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// Negotiated protocol version.
    pub version: u16,
    /// Bytes queued for sending.
    pub waiting: LaneBytes,
    /// Age of the oldest queued urgent message, which is the delay with which this replica's placements reach the peer.
    pub lag: Duration,
}

/// This replica's view of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    pub members: Vec<Member>,
    /// The members and discovered peers that have no link, with the reason.
    pub unreachable: BTreeMap<SocketAddr, LinkOutcome>,
    /// The DNS problem that may have left a running replica out of the peer list.
    pub lookup_problem: Option<String>,
    /// Whether a member has lately gone without announcing it.
    pub has_lost_member: bool,
    /// Whether a message was too long to be sent.
    pub has_dropped_oversized: bool,
    /// Number of tunnels per shard, summed over all replicas.
    pub tunnels: BTreeMap<ShardName, u32>,
}

impl View {
    /// Returns whether this replica cannot join, and so places no room, because a peer rejects it.
    pub fn is_rejected(&self) -> bool {
        self.is_joining() && self.unreachable.values().any(|outcome| outcome.refusal().is_some())
    }

    /// Returns whether this replica is joining, which it also is before the first view is published.
    fn is_joining(&self) -> bool {
        self.members.iter().all(|member| !member.own || member.state == ReplicaState::Joining)
    }
}

/// Cloneable handle to the cluster task. The handle is not connected to a task before the replica joins the cluster, or
/// after [`ClusterHandle::detach`].
#[derive(Clone, Debug, Default)]
pub struct ClusterHandle {
    channels: Arc<ArcSwap<TaskChannels>>,
    statuses: Arc<Statuses>,
    participants: Arc<PeerParticipants>,
    predecessor: Arc<Mutex<Option<Predecessor>>>,
}

#[derive(Debug)]
struct TaskChannels {
    inbox: mpsc::Sender<Command>,
    view: watch::Receiver<Arc<View>>,
    /// Whether all discovered replicas are linked.
    linked: Arc<AtomicBool>,
    mesh: Option<Arc<MeshHandle>>,
    reports: Arc<Reports>,
    queries: Arc<Queries>,
}

impl Default for TaskChannels {
    /// Returns channels that are not connected to a task.
    fn default() -> Self {
        let (inbox, _) = mpsc::channel(1);
        Self {
            inbox,
            view: watch::channel(Arc::default()).1,
            linked: Arc::default(),
            mesh: None,
            reports: Arc::default(),
            queries: Arc::default(),
        }
    }
}

impl ClusterHandle {
    async fn send(&self, command: Command) -> Result<(), ()> {
        let inbox = self.channels.load().inbox.clone();
        inbox.send(command).await.map_err(drop)
    }

    /// Disconnects the handle from the task, which then exits.
    pub(crate) fn detach(&self) {
        self.channels.store(Arc::default());
    }

    /// Returns the mesh of connections to the other replicas.
    pub fn mesh(&self) -> Option<Arc<MeshHandle>> {
        self.channels.load().mesh.clone()
    }

    pub fn reports(&self) -> Arc<Reports> {
        Arc::clone(&self.channels.load().reports)
    }

    /// Returns whether this replica has begun to join, and has neither finished nor left.
    pub fn is_joining(&self) -> bool {
        self.mesh().is_some() && self.view().is_joining()
    }

    /// Returns whether all discovered replicas are linked.
    pub(crate) fn is_linked(&self) -> bool {
        self.channels.load().linked.load(Ordering::Relaxed)
    }

    /// Places a room that is not in the pin table or whose shard is lost, taking the request's `preference` into
    /// account. The caller needs no timeout, because the cluster state machine applies its own.
    ///
    /// # Errors
    /// Fails if the room cannot be placed at the moment.
    pub(crate) async fn place_room(&self, key: RoomKey, preference: Option<Preference>) -> Result<Decision, Refusal> {
        let (reply, reply_rx) = oneshot::channel();
        // Sending fails if the cluster task has stopped. The process is then shutting down and must not place rooms.
        self.send(Command::PlaceRoom { key, preference, reply }).await.map_err(|()| Refusal::NoShard)?;
        reply_rx.await.unwrap_or(Err(Refusal::NoShard))
    }

    /// Applies an operator's override of a shard's state and replicates it. Returns false if this replica has left the
    /// cluster.
    pub(crate) async fn apply_override(&self, input: ShardInput) -> bool {
        let (ack, reply) = oneshot::channel();
        self.send(Command::Override { input, ack }).await.is_ok() && reply.await.is_ok()
    }

    /// Replicates a pin that an operator has changed.
    pub async fn changed(&self, key: RoomKey) {
        let _ = self.send(Command::Changed(key)).await;
    }

    /// Notifies all replicas that `shard` served the web page of a room that has no pin yet.
    pub(crate) async fn page_loaded(&self, key: RoomKey, shard: ShardName) {
        let _ = self.send(Command::PageLoaded { key, shard }).await;
    }

    /// Merges pins learned from HAProxy and replicates them.
    pub async fn learned(&self, pins: Vec<(RoomKey, Pin)>) {
        let (ack, reply) = oneshot::channel();
        if self.send(Command::Learned { pins, ack }).await.is_ok() {
            let _ = reply.await;
        }
    }

    /// Sets the timeout for claims.
    pub async fn set_claim_timeout(&self, timeout: Duration) {
        let _ = self.send(Command::ClaimTimeout(timeout)).await;
    }

    /// Stops this replica from being an owner, so that the other replicas decide where new rooms are placed.
    pub async fn leave(&self) {
        let _ = self.send(Command::Leave).await;
    }

    /// Announces this replica's departure to the other replicas.
    pub async fn quit(&self) {
        let (done, done_rx) = oneshot::channel();
        if self.send(Command::Quit(done)).await.is_ok() {
            let _ = tokio::time::timeout(QUIT_TIMEOUT, done_rx).await;
        }
    }

    /// Returns a view of the cluster that is at most one second old.
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.channels.load().view.borrow())
    }
}
