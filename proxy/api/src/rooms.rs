//! `/v1/rooms` and `/v1/explain`

use serde::{Deserialize, Serialize};

responses! {
    /// One page of rooms.
    pub struct RoomList<R = RoomView> {
        pub rooms: Vec<R>,
        /// Number of rooms that match `shard` and `search`, across all pages.
        pub total: usize,
        /// Number of matching rooms before this page; `null` if the page was found without counting them.
        pub offset: Option<usize>,
        /// Value of `after` for the next page; `null` on the last page.
        pub next: Option<String>,
    }

    /// A room's pin. The comments of its fields are the rows of a table in the reference.
    pub struct RoomView {
        /// The room's key.
        pub key: String,
        /// `null` unless `admin.room_names` is enabled and the room has a tunnel on this replica.
        pub name: Option<String>,
        /// The shard that the room is pinned to.
        pub shard: String,
        /// Seconds since the pin's creation, since its last use, and until it expires (`null` while a tunnel is open).
        pub age_s: u64,
        pub idle_s: u64,
        pub expires_in_s: Option<u64>,
        /// The room's tunnels on this replica.
        pub tunnels: u32,
        /// How often the room has been placed, and the replica that last placed it.
        pub epoch: u32,
        pub decider: String,
    }

    /// The response to `PUT /v1/rooms/ROOM`.
    pub struct PutResponse {
        pub outcome: PinOutcome,
        /// The previous shard, if the room was moved.
        pub from: Option<String>,
        /// Number of tunnels to other shards that are being closed so that their participants rejoin on the new shard.
        pub tunnels_closing: usize,
        pub room: RoomView,
    }

    /// The response to `DELETE /v1/rooms/ROOM`.
    pub struct DeleteResponse {
        pub key: String,
        /// The shard that the room was pinned to.
        pub shard: String,
        /// Number of tunnels being closed so that no participant stays on the old shard when the room is placed again.
        pub tunnels_closing: usize,
    }

    /// The placement of one room and the reasons for it. `P` is `router_core::preference::Preference`.
    pub struct Explanation<P> {
        pub key: String,
        /// The normalised room name, or the room's key if the request identified the room by its key.
        pub name: String,
        /// `null` if the room has not been placed or the pin has expired.
        pub pin: Option<RoomView>,
        /// The room's participants on all replicas that have responded.
        pub participants: Option<u64>,
        /// Number of replicas whose participants are missing from that sum.
        pub silent_replicas: Option<usize>,
        /// The room's latest moves, oldest first. They outlast its pin.
        pub moves: Option<Vec<MoveView>>,
        /// Whether the room is banned; `null` if only its key is known.
        pub banned: Option<bool>,
        /// Shard that would receive the room's next request; `null` if no shard is eligible, or the room is banned.
        pub goes_to: Option<String>,
        pub why: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub prefers: Option<P>,
        /// The replica that places the room if it has no pin; `null` without a `cluster:` section.
        pub owner: Option<Owner>,
        /// Candidate shards in placement order, as if the room were new.
        pub candidates: Vec<CandidateView>,
    }

    pub struct MoveView {
        pub at_ms: u64,
        pub from: String,
        pub to: String,
        /// The value of the label `cause` in the metrics.
        pub cause: String,
        /// The cause as a phrase.
        pub why: String,
    }

    pub struct Owner {
        pub id: String,
        pub address: String,
        /// Whether this is the replica that serves the request.
        pub own: bool,
    }

    pub struct CandidateView {
        pub shard: String,
        pub rooms: u32,
        /// Number of participants, with a minimum for each room.
        pub load: Option<u32>,
        /// The load at which the shard gets no more rooms.
        pub bound: u64,
        pub fits: bool,
    }
}

open_enum! {
    pub enum PinOutcome {
        Made = "made",
        Moved = "moved",
        Unchanged = "unchanged",
    }
}

/// The request body of `PUT /v1/rooms/ROOM`.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PutBody {
    pub shard: String,
}
