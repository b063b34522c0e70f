//! `/v1/haproxy`

responses! {
    /// Status of this replica's peering with HAProxy.
    pub struct PeeringView {
        /// Name of this replica in HAProxy's `peers` section.
        pub name: String,
        /// Name of the shared stick table.
        pub table: String,
        /// Whether a full resync from at least one HAProxy has completed.
        pub learned: bool,
        /// Number of rooms known from the stick table.
        pub rooms: usize,
        pub peers: Vec<PeerView>,
        /// The reasons why switching traffic to this replica now could move or split rooms.
        pub obstacles: Option<Vec<String>>,
    }

    /// Status of one HAProxy peer.
    pub struct PeerView {
        pub name: String,
        pub state: PeerState,
        /// Remote address of the connection.
        pub address: Option<String>,
        /// Whether this replica opened the connection, rather than HAProxy.
        pub dialled: bool,
        /// Time of the last state change, in Unix milliseconds.
        pub since_ms: u64,
        /// Number of entries received on this connection.
        pub heard: u64,
        /// Number of entries sent on this connection.
        pub told: u64,
        /// Most recent error, if any.
        pub problem: Option<String>,
    }
}

open_enum! {
    /// Synchronisation state of an HAProxy peer.
    pub enum PeerState {
        /// Not connected.
        Away = "away",
        /// Connected, and the initial resync is in progress.
        Learning = "learning",
        /// The resync is complete, and updates arrive as they happen.
        Joined = "joined",
    }
}
