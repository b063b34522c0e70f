//! Replication of the pin table: one state machine for membership, claims, gossip, repair and healing of split rooms.
//!
//! [`Cluster::handle`] takes one [`Input`] and the current time, and returns the actions to perform. It does no I/O:
//! the caller carries messages between replicas and reports when connections open and close.

mod claim;
mod dispatch;
#[cfg(any(fuzzing, test))]
pub(crate) mod fuzzing;
mod gossip;
mod heal;
mod join;
mod members;
pub mod message;
mod owner;
mod repair;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use self::{
    claim::Claims,
    gossip::GossipState,
    heal::Conflicts,
    join::{Join, SnapshotServer},
    members::Members,
    message::Message,
    repair::Repair,
};
pub use crate::replica::ReplicaId;
use crate::{
    pin::Pin,
    preference::{Missed, Preference},
    registry::{ShardEvent, ShardInput},
    room::RoomKey,
    router::{Decision, Refusal, Router},
    shard::{ShardId, ShardName},
    time::Timestamp,
};

/// The identity and address of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    /// Unique ID of the replica.
    pub id: ReplicaId,
    /// Address of its mesh port.
    pub address: SocketAddr,
    /// Start time, by the replica's own clock.
    pub started: Timestamp,
}

/// Lifecycle state of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplicaState {
    /// Still loading the table from another replica. Owns no rooms.
    Joining,
    /// Owns its share of rooms.
    Ready,
    /// Shutting down. Owns no rooms.
    Draining,
}

impl ReplicaState {
    /// Returns the name used in logs, metrics and the admin API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Ready => "ready",
            Self::Draining => "draining",
        }
    }
}

/// Selects which of a connection's two send queues a message uses. Urgent messages have priority over bulk messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Claims, membership messages and new pins.
    Urgent,
    /// Snapshots and repair.
    Bulk,
}

/// An event that the caller passes to [`Cluster::handle`].
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// Timer tick. Pass one every 10 ms, because claim timeouts are checked on ticks.
    Tick,
    /// An authenticated connection to a replica was established.
    LinkUp(Node),
    /// The connection to a replica was closed.
    LinkDown(ReplicaId),
    /// A message was received from a replica.
    Received {
        /// The sender.
        from: ReplicaId,
        /// The decoded message.
        message: Message,
    },
    /// A request needs a shard for a room that is unknown or whose shard is lost. Exactly one [`Output::Answer`] with
    /// the same ticket follows.
    RoomRequest {
        /// The room.
        key: RoomKey,
        /// ID chosen by the caller to match the result to the request.
        ticket: u64,
        /// The request's placement preference, used if the room is new.
        preference: Option<Preference>,
    },
    /// Peer addresses found by discovery. Pass this only once the list is complete: a joining replica waits for it.
    Peers(Vec<SocketAddr>),
    /// Reports whether a reachable peer rejects this replica's handshake. As long as a peer does, a joining replica
    /// becomes ready only after another replica has sent it the table. Without this rule, the joining replica would
    /// place rooms independently of the replicas that are serving.
    Refused(bool),
    /// An operator set a shard override on this replica: [`ShardInput::Operator`] or [`ShardInput::OperatorWeight`].
    Override(ShardInput),
    /// An operator pinned or moved a room, or removed its pin, on this replica. The local table is already updated.
    Changed {
        /// The room.
        key: RoomKey,
    },
    /// This replica served the page of an unpinned room from the given shard. The local router has already recorded it.
    PageLoaded {
        /// The room.
        key: RoomKey,
        /// The shard that served the page.
        shard: ShardName,
    },
    /// A shard failed one of this replica's health checks and may soon be marked down.
    CheckFailed(ShardName),
    /// Pins learned from a source other than a replica. Each is merged into the table, where the higher-ranked pin
    /// wins, and the winning pins are broadcast.
    Learned(Vec<(RoomKey, Pin)>),
    /// This replica's tunnel count per shard. Pass it periodically; it is reported to the other replicas.
    Tunnels(Vec<(ShardName, u32)>),
    /// The send queue for bulk messages to a replica has space for another chunk.
    BulkDrained(ReplicaId),
    /// Urgent messages to a replica were dropped because it reads them too slowly.
    Overflowed(ReplicaId),
    /// Starts draining: this replica stops owning rooms.
    Leave,
    /// Leaves the cluster immediately.
    Quit,
}

/// An action that the caller of [`Cluster::handle`] must perform.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// Send a message to a replica, if it is connected.
    Send {
        /// The recipient.
        to: ReplicaId,
        /// The send queue to use.
        lane: Lane,
        /// The message to send.
        message: Message,
    },
    /// Connect to a member that has no connection yet.
    Dial(SocketAddr),
    /// Complete a request that is waiting for its room's shard.
    Answer {
        /// The ticket from [`Input::RoomRequest`].
        ticket: u64,
        /// The room's shard, or the reason why the room cannot be placed.
        result: Result<Decision, Refusal>,
    },
    /// Close the room's tunnels on all other shards, so that its participants reconnect to the same shard.
    CloseTunnels {
        /// The room.
        key: RoomKey,
        /// The shard whose tunnels stay open, or `None` to close all of the room's tunnels because its pin was removed.
        except: Option<ShardId>,
    },
    /// Close all tunnels to a shard, because an operator marked it down through another replica.
    CloseShard(ShardId),
    /// Run a health check of the shard immediately, because it failed a check on another replica.
    Probe(ShardId),
    /// Shard changes caused by replicas' votes or by operator overrides.
    Shards(Vec<ShardEvent>),
    /// Send the router's bindings to all replicas, because the shards have changed. They must precede the status that
    /// follows, with which a new shard gets rooms.
    ShareBindings,
    /// Record an event in metrics and logs.
    Event(ClusterEvent),
}

/// An event for metrics and logs.
#[derive(Clone, Debug, PartialEq)]
pub enum ClusterEvent {
    /// A claim made for this replica's own requests completed.
    Claimed {
        /// The way the claim was resolved.
        outcome: ClaimOutcome,
        /// Time for which the first request for the room waited for the result.
        waited: Duration,
    },
    /// This replica placed a room.
    Decided {
        /// The room.
        key: RoomKey,
        /// The chosen shard and the kind of placement.
        decision: Decision,
        /// The preference that could not be satisfied, if any.
        missed: Option<Missed>,
    },
    /// The second-ranked replica did not confirm a placement in time, so it was committed without confirmation.
    Unconfirmed,
    /// A room was found to have live pins on two shards.
    Conflict {
        /// The room.
        key: RoomKey,
    },
    /// A conflict over a room's shard was resolved.
    Settled {
        /// The room.
        key: RoomKey,
        /// The winning shard.
        shard: ShardId,
    },
    /// This replica resolved a conflict, and thereby moved a room or some of its participants.
    Reunited {
        /// The room.
        key: RoomKey,
        /// A shard that loses the room.
        from: ShardId,
        /// The winning shard.
        to: ShardId,
    },
    /// A replica joined or rejoined the cluster.
    MemberUp(Node),
    /// A replica left the cluster or stopped responding.
    MemberDown(Node),
    /// A replica, possibly this one, changed its state.
    MemberState(ReplicaId, ReplicaState),
    /// A repair found that another replica's table differs from the local one.
    Different {
        /// The other replica.
        with: ReplicaId,
        /// Number of table groups that differ, out of 256.
        groups: u32,
    },
}

/// The way a claim was resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClaimOutcome {
    /// This replica owned the room.
    Own,
    /// The owner responded.
    Owner,
    /// A lower-ranked replica responded because the owner did not.
    Successor,
    /// The owner did not respond in time, so this replica placed the room.
    Fallback,
    /// The room cannot be placed now.
    Refused,
}

/// Settings of a [`Cluster`].
#[derive(Clone, Copy, Debug)]
pub struct ClusterSettings {
    /// Maximum time that a request waits for other replicas before this replica places the room itself.
    pub claim_timeout: Duration,
    /// Random seed for choosing the next peer to probe or to repair with.
    pub seed: u64,
}

/// Counts of a replica's operations in progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InProgress {
    /// Rooms with waiting requests, claims or proposals.
    pub claims: usize,
    /// Claims and proposals sent to other replicas that have no response yet.
    pub questions: usize,
    /// Rooms that were found on two shards, including recently resolved conflicts.
    pub contests: usize,
}

/// Returns the owner of a room: the replica among `ready` that places the room if it is new.
#[must_use]
pub fn owner_of(key: RoomKey, ready: impl Iterator<Item = ReplicaId>) -> Option<ReplicaId> {
    owner::order(key, ready).first().copied()
}

/// The cluster state machine of one replica. See the [module documentation](self).
///
/// # Examples
///
/// A replica without peers becomes ready after one second:
///
/// ```
/// use std::{sync::Arc, time::Duration};
///
/// use router_core::{
///     cluster::{Cluster, ClusterEvent, ClusterSettings, Input, Node, Output, ReplicaId, ReplicaState},
///     pin::DeciderId,
///     registry::RegistrySettings,
///     router::{Router, RouterSettings},
///     time::Timestamp,
/// };
///
/// let start = Timestamp(1_700_000_000_000);
/// let me = Node { id: ReplicaId(1), address: ([127, 0, 0, 1], 7946).into(), started: start };
/// let router = Arc::new(Router::new(RouterSettings {
///     ttl: Duration::from_secs(600),
///     max_pins: 1_000,
///     decider: DeciderId(1),
///     registry: RegistrySettings::default(),
///     restored_hold: Duration::from_secs(30),
/// }));
/// let settings = ClusterSettings { claim_timeout: Duration::from_secs(1), seed: 1 };
/// let mut cluster = Cluster::new(me, router, settings, start);
///
/// // Discovery finds no peers.
/// assert!(cluster.handle(Input::Peers(Vec::new()), start).is_empty());
/// assert_eq!(cluster.state(), ReplicaState::Joining);
///
/// // The caller supplies the time and acts on the outputs.
/// let outputs = cluster.handle(Input::Tick, start + Duration::from_secs(1));
/// assert!(outputs.contains(&Output::Event(ClusterEvent::MemberState(me.id, ReplicaState::Ready))));
/// assert_eq!(cluster.state(), ReplicaState::Ready);
/// ```
pub struct Cluster {
    me: Node,
    router: Arc<Router>,
    settings: ClusterSettings,
    members: Members,
    join: Join,
    /// Time at which this replica finished receiving the snapshot while joining.
    snapshot_completed_at: Option<Timestamp>,
    snapshot_server: SnapshotServer,
    repair: Repair,
    claims: Claims,
    conflicts: Conflicts,
    gossip: GossipState,
    out: Vec<Output>,
}

impl Cluster {
    /// Creates a joining replica with no known peers. `router` holds the table that this replica's requests use.
    #[must_use]
    pub fn new(me: Node, router: Arc<Router>, settings: ClusterSettings, now: Timestamp) -> Self {
        Self {
            me,
            router,
            settings,
            members: Members::new(me, settings.seed, now),
            join: Join::new(now),
            snapshot_completed_at: None,
            snapshot_server: SnapshotServer::default(),
            repair: Repair::new(me.id, settings.seed, now),
            claims: Claims::default(),
            conflicts: Conflicts::default(),
            gossip: GossipState::new(now),
            out: Vec::new(),
        }
    }

    /// Processes one input and returns the actions to perform, in order.
    pub fn handle(&mut self, input: Input, now: Timestamp) -> Vec<Output> {
        match input {
            Input::Tick => self.tick(now),
            Input::LinkUp(node) => self.link_up(node, now),
            Input::LinkDown(id) => self.link_down(id, now),
            Input::Received { from, message } => self.on_message(from, message, now),
            Input::RoomRequest { key, ticket, preference } => self.on_room_request(key, ticket, preference, now),
            Input::Peers(addresses) => {
                // The list may or may not include this replica's own address.
                let others = addresses.iter().filter(|address| **address != self.me.address).count();
                self.join.set_expected(others + 1, now);
            }
            Input::Refused(refused) => self.join.set_refused(refused),
            Input::Override(input) => self.on_local_override(input, now),
            Input::Changed { key } => self.on_local_change(key, now),
            Input::PageLoaded { key, shard } => self.page_loaded(key, &shard),
            Input::CheckFailed(shard) => self.broadcast_failure_report(shard),
            Input::Learned(pins) => self.merge_external(pins, now),
            Input::Tunnels(tunnels) => self.gossip.set_tunnel_counts(tunnels),
            Input::BulkDrained(id) => self.bulk_drained(id, now),
            Input::Overflowed(id) => {
                self.repair.overflowed(id);
                self.send_tunnel_counts(id, now);
            }
            Input::Leave => self.leave(now),
            Input::Quit => self.quit(now),
        }

        self.flush();
        std::mem::take(&mut self.out)
    }

    /// Sets the timeout for future claims.
    pub fn set_claim_timeout(&mut self, claim_timeout: Duration) {
        self.settings.claim_timeout = claim_timeout;
    }

    /// Keeps a joining replica from becoming ready, and so from owning rooms, for as long as `is_held` is set.
    pub fn hold_join(&mut self, is_held: bool) {
        self.join.is_held = is_held;
    }

    /// Keeps a replica that has copied another's pins from becoming ready, for as long as `is_deferred` is set.
    pub fn defer_readiness(&mut self, is_deferred: bool) {
        self.join.is_deferred = is_deferred;
    }

    /// Records that the router has the pins of a replica that served until now, such as the process before an upgrade.
    pub fn inherit_pins(&mut self) {
        self.join.has_inherited_pins = true;
    }

    /// Returns this replica's lifecycle state.
    #[must_use]
    pub fn state(&self) -> ReplicaState {
        self.members.state()
    }

    /// Returns whether as many replicas are connected as discovery found. Returns `false` before the first
    /// [`Input::Peers`].
    #[must_use]
    pub fn reaches_expected(&self) -> bool {
        self.join.all_expected_linked(self.members.linked().count())
    }

    /// Returns the counts of operations in progress, for tests and metrics. All are zero in an idle cluster.
    #[must_use]
    pub fn in_progress(&self) -> InProgress {
        let (claims, questions) = self.claims.counts();
        InProgress { claims, questions, contests: self.conflicts.count() }
    }

    /// Returns the replicas that this replica considers live, including itself.
    pub fn live(&self) -> impl Iterator<Item = (Node, ReplicaState)> + '_ {
        self.members.live()
    }
}
