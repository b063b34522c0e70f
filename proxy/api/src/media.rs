//! `/v1/media` and `/v1/relays`

use std::collections::BTreeMap;

responses! {
    /// State of the media router at its last sweep.
    pub struct MediaView {
        pub listen: String,
        pub max_flows: usize,
        pub bridges: Vec<BridgeView>,
        /// Number of dropped packets by reason.
        pub dropped: BTreeMap<String, u64>,
    }

    pub struct BridgeView {
        pub name: String,
        pub address: String,
        pub asking: usize,
        pub open: usize,
        pub resting: usize,
        pub bytes_to_bridge: u64,
        pub bytes_to_clients: u64,
    }

    pub struct RelayList {
        pub relays: Vec<RelayStatus>,
    }

    /// Status of a server in `tls.turn` or `tls.passthrough`.
    pub struct RelayStatus {
        pub name: String,
        pub address: String,
        pub open: i64,
        pub opened: u64,
        pub failed: u64,
        pub bytes_to_server: u64,
        pub bytes_to_clients: u64,
        /// Error of the latest connection attempt, if it failed.
        pub error: Option<String>,
    }
}
