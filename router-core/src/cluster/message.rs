//! Messages between replicas.

mod codec;
mod parts;

pub use self::codec::MAX_MESSAGE;

pub use crate::registry::ShardOverride;
use crate::{
    cluster::ReplicaState, pin::Pin, preference::Preference, room::RoomKey, shard::ShardName, time::Timestamp,
};

/// The protocol version. A release that increases it must also support the version of the last release.
pub const PROTOCOL: u16 = 6;

/// Special value for the time of last use in [`Message::Seen`], which means that the room has a call in progress. It is
/// the latest time that can be encoded.
pub(super) const IN_CALL: Timestamp = Timestamp((1 << 48) - 1);

/// A message between replicas. `router-core/src/cluster/README.md` describes the protocol.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// A datagram of the membership protocol.
    Gossip(Vec<u8>),
    /// The sender's status, sent on a new connection, on every change, and every second.
    Status(Status),
    /// Requests a room's pin, which is created if it does not exist.
    Claim {
        /// ID that matches the response to this claim.
        id: u32,
        /// The room.
        key: RoomKey,
        /// The claim is forwarded for another replica. The receiver must place the room and not forward the claim
        /// again.
        relayed: bool,
        /// The request's placement preference.
        preference: Option<Preference>,
    },
    /// Successful response to a claim.
    Granted {
        /// ID of the claim.
        id: u32,
        /// The room's pin.
        pin: Pin,
    },
    /// Negative response to a claim or proposal.
    Refused {
        /// ID of the claim or proposal.
        id: u32,
        /// Reason for the refusal.
        why: ClaimRefusal,
    },
    /// Asks the replica that ranks second for a room to confirm its placement, before any client or other replica
    /// learns of the pin.
    Propose {
        /// ID that matches the response to this proposal.
        id: u32,
        /// The room.
        key: RoomKey,
        /// The proposed pin.
        pin: Pin,
    },
    /// Response to a proposal: the sender has no competing pin, and the proposer may commit.
    Accepted {
        /// ID of the proposal.
        id: u32,
    },
    /// Response to a proposal: the room already has a pin.
    Existing {
        /// ID of the proposal.
        id: u32,
        /// The existing pin.
        pin: Pin,
    },
    /// Pins to merge into the receiver's table.
    Pins(Vec<(RoomKey, Pin)>),
    /// Rooms in use, each with its key, the pin's epoch and the time of last use.
    Seen(Vec<(RoomKey, u32, Timestamp)>),
    /// The sender's tunnel counts for conflicting rooms, by shard. Sent to all replicas.
    Census(Vec<(RoomKey, ShardName, u32)>),
    /// The winning pins of conflicting rooms, as chosen by their owner.
    Settled(Vec<(RoomKey, Pin)>),
    /// Repair, first step: a fingerprint for each of the 256 groups of the table.
    Digest(Vec<u64>),
    /// Repair, second step: the 256 fingerprints within a group that differs.
    Leaves {
        /// The group.
        group: u8,
        /// Fingerprints of the group's leaves.
        leaves: Vec<u64>,
    },
    /// Repair, third step: all pins of a leaf that differs.
    LeafPins {
        /// The group.
        group: u8,
        /// The leaf within the group.
        leaf: u8,
        /// The sender's pins in the leaf.
        pins: Vec<(RoomKey, Pin)>,
        /// Whether the receiver should respond with its own pins for the leaf.
        answer: bool,
    },
    /// Request from a joining replica for the whole table.
    SnapshotRequest,
    /// A chunk of the snapshot. Pins created during the transfer are sent separately as [`Message::Pins`].
    SnapshotPins(Vec<(RoomKey, Pin)>),
    /// Marks the end of the snapshot.
    SnapshotEnd {
        /// Total number of pins sent.
        pins: u64,
    },
    /// The sender is leaving the cluster gracefully.
    Goodbye,
    /// Reports which shard served the page of an unpinned room.
    Page {
        /// The room.
        key: RoomKey,
        /// The shard that served the page.
        shard: ShardName,
    },
    /// Operator overrides, sent before each status.
    Overrides(Vec<ShardOverride>),
    /// A shard failed one of the sender's health checks, so the other replicas' votes will soon be needed.
    FailureReport(ShardName),
}

/// A replica's state and its view of the shards.
#[derive(Clone, Debug, PartialEq)]
pub struct Status {
    /// Whether the next status has further reports, because they do not fit into one message.
    pub is_continued: bool,
    /// Lifecycle state of the replica.
    pub state: ReplicaState,
    /// Reports for the shards whose health the replica knows.
    pub shards: Vec<ShardReport>,
    /// Operator overrides without their weights. Only 0.4.0 sends them here.
    pub overrides: Vec<ShardOverride>,
}

/// One replica's report on one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardReport {
    /// The shard.
    pub shard: ShardName,
    /// Whether the shard fails the replica's health checks or has disappeared from its discovery.
    pub down: bool,
    /// Number of tunnels to the shard through the replica.
    pub tunnels: u32,
}

/// Reason for refusing a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClaimRefusal {
    /// No shard accepts new rooms.
    NoShard,
    /// The table is full.
    TableFull,
    /// The room's shard is unavailable but expected to return.
    Awaited,
    /// The replica is still joining. The claim should be sent to another replica.
    NotReady,
}
