//! Result and error types of the router.

use serde::{Deserialize, Serialize};

use crate::{pin::Pin, shard::ShardId};

/// Result of looking up a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The room is pinned to this usable shard.
    Pinned(ShardId),
    /// The room has no pin, or its pin has expired or ended.
    Unknown,
    /// The room's shard is down or removed. The next decision moves the room.
    Lost(ShardId),
    /// The room's shard is expected back: it is in its grace period, has not been discovered yet after a restart, or
    /// still carries the room's call on another replica. Also applies while the replicas resolve a conflict.
    Awaited(ShardId),
}

/// The shard chosen for a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The shard.
    pub shard: ShardId,
    /// Whether the pin was found, created or moved.
    pub outcome: PinEffect,
}

/// The effect of a decision on the room's pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PinEffect {
    /// The room was already pinned to the shard.
    Found,
    /// The room had no pin, and one was created.
    Made,
    /// The room was moved from another shard. This includes a room that an operator had unpinned from there.
    Moved {
        /// The previous shard.
        from: ShardId,
    },
}

/// A room's pin before a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PreviousPin {
    None,
    Live(ShardId),
    Ended(ShardId),
}

impl PinEffect {
    /// Returns the effect of pinning a room to `shard`.
    pub(super) fn of(previous: PreviousPin, shard: ShardId) -> Self {
        match previous {
            PreviousPin::Live(from) | PreviousPin::Ended(from) if from != shard => Self::Moved { from },
            PreviousPin::Live(_) => Self::Found,
            PreviousPin::Ended(_) | PreviousPin::None => Self::Made,
        }
    }
}

/// Reason why a room cannot be routed at the moment. The client gets a 503 response and should retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refusal {
    /// No shard accepts new rooms, apart from those to avoid.
    #[error("no shard accepts new rooms")]
    NoShard,
    /// The table is at its limit, and no pin has expired.
    #[error("the pin table is full")]
    TableFull,
    /// The room's shard is in its grace period, or has not been discovered yet after a restart.
    #[error("the room's shard is not available yet")]
    Awaited,
    /// This replica has just started and could not fetch the table from a peer, or it has left the cluster.
    #[error("this replica has not joined the cluster yet, or has left it")]
    Joining,
}

/// Error from pinning a room manually.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PinError {
    /// No shard has this name.
    #[error("no shard has this name")]
    UnknownShard,
    /// The table is at its limit, and no pin has expired.
    #[error("the pin table is full")]
    TableFull,
}

/// A pin with its local state, for the admin API and snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinView {
    /// The pin.
    pub pin: Pin,
    /// Identifier of the pin's shard in this process.
    pub shard: ShardId,
    /// Number of the room's open tunnels on this replica.
    pub tunnels: u32,
}

/// Result of restoring the pins of a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// Number of pins that were restored.
    pub restored: usize,
    /// Number of pins skipped because they had expired or ended.
    pub expired: usize,
    /// Number of pins rejected by the limit on pins or on shard names.
    pub refused: usize,
}

/// Result of merging a pin from another replica or a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merged {
    /// The local pin was kept, and there is no conflict. Either both pins rank equally, or the local pin ranks higher.
    /// In the second case, both pins name the same shard or at least one of them has ended.
    Unchanged,
    /// The incoming pin was stored, without moving a live room to another shard.
    Taken,
    /// The incoming pin was stored, and replaced a live pin on another shard.
    Moved {
        /// The previous shard.
        from: ShardId,
        /// The new shard.
        to: ShardId,
        /// Number of the room's open tunnels on this replica, to any shard.
        tunnels: u32,
    },
    /// The local pin ranks higher and was kept, but the incoming pin is live and names another shard.
    Conflict {
        /// The shard of the local pin.
        ours: ShardId,
        /// The shard of the incoming pin.
        theirs: ShardId,
        /// Number of the room's open tunnels on this replica, to any shard.
        tunnels: u32,
    },
    /// The incoming pin was rejected because it has expired.
    Stale,
    /// The incoming pin was rejected because the room is new and the table is full, or there are too many shard names.
    Full,
}

/// Result of [`super::Router::insert`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inserted {
    /// The room's shard, and the effect on the local pin.
    pub decision: Decision,
    /// The room's pin after the insertion.
    pub pin: Pin,
    /// Result of merging the inserted pin with the existing one.
    pub merged: Merged,
}
