//! The `rooms` and `snapshot` sections: pins and their storage.

use std::{path::PathBuf, sync::Arc, time::Duration};

use router_core::{
    bans::{Bans, Pattern},
    preference::Rules,
};

use crate::list_file::ListFile;

/// The `rooms` section: room identification, placement and pin lifetime.
#[derive(Clone, Debug, PartialEq)]
pub struct Rooms {
    /// Rooms for which requests are rejected. Empty by default.
    pub banned: Bans,
    /// File with more banned rooms. It is reloaded when it changes.
    pub banned_file: Option<ListFile<Pattern>>,
    /// Whether rooms with the same name in different tenants are placed independently. Default `true`.
    pub tenant_in_key: bool,
    /// Whether a drained shard is the last resort for the rooms of failed shards. Default `true`.
    pub fail_over_to_drained: bool,
    /// Rules for preferring some shards when a new room is placed. Default: no preference.
    pub prefer: Arc<Rules>,
    /// Query parameter that names the room. Default `room`.
    pub parameter: String,
    /// Fallback query parameters that pin a request without the room parameter. Default `padId`, which Etherpad uses.
    pub other_parameters: Vec<String>,
    /// Lifetime of a pin after its last request, unless an open tunnel keeps it alive. Default 10 min.
    pub ttl: Duration,
    /// Maximum number of pins; at the limit, new rooms are rejected with 503. Default 1,000,000 (at most 58 MB).
    pub max_pins: usize,
    /// File with the key for hashing room names, which must be the same on all replicas. Default: a built-in key.
    pub key_file: Option<PathBuf>,
}

/// The `snapshot` section: persistence of pins on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// Path of the snapshot. It is written to a temporary file in the same directory and then renamed.
    pub path: PathBuf,
    /// Time between writes. Default 30 s.
    pub interval: Duration,
}
