//! `/v1/members`

responses! {
    pub struct MemberList<M = MemberView> {
        pub members: Vec<M>,
        /// The members and discovered peers that this replica has no link to.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub unreachable: Vec<String>,
    }

    /// A live replica.
    pub struct MemberView {
        pub id: String,
        /// Address that other replicas connect to.
        pub address: String,
        pub state: ReplicaState,
        /// Whether this is the replica that serves the request.
        pub own: bool,
        /// Start time in Unix milliseconds, according to the replica's own clock.
        pub started_ms: u64,
        /// `null` if disconnected, and for the local replica.
        pub link: Option<LinkView>,
    }

    /// The mesh connection to a replica.
    pub struct LinkView {
        /// Mesh protocol version in use.
        pub version: u16,
        pub waiting_bytes: LaneBytes,
        /// Age of the oldest urgent message in the send queue.
        pub lag_ms: u128,
    }

    /// Byte counts for a link's two send queues, the urgent lane and the bulk lane.
    #[derive(Copy, Eq)]
    pub struct LaneBytes {
        pub urgent: usize,
        pub bulk: usize,
    }
}

open_enum! {
    pub enum ReplicaState {
        Joining = "joining",
        Ready = "ready",
        Draining = "draining",
    }
}
