//! Whether a shard can record, judged by the reason of its `RecordersAvailable` condition.

use controller_api::{JitsiShard, condition_types as types};
use jiff::Timestamp;

use crate::{elapsed, recorders::STARTUP_TIMEOUT};

/// A recorder is idle.
pub const AVAILABLE: &str = "Available";
/// Recorders work, but none is idle.
pub const ALL_BUSY: &str = "AllBusy";
/// The recorders are starting, or cannot start.
pub const NONE_READY: &str = "NoneReady";
/// The recorders cannot open the site.
pub const SITE_UNREACHABLE: &str = "SiteUnreachable";
/// The recorders have not been created yet.
pub const UNKNOWN: &str = "Unknown";
/// Recording is disabled.
pub const NOT_WANTED: &str = "NotWanted";

/// Returns whether the shard's own recorders may be broken. A lack of capacity does not count, because it can end only
/// when another shard is given up.
pub fn is_failure(reason: &str) -> bool {
    [NONE_READY, SITE_UNREACHABLE, UNKNOWN].contains(&reason)
}

/// A shard's ability to record. Both fields are true while the successor of a used recorder starts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recording {
    /// Whether its recorders work, or have been missing for less time than a start may take.
    pub is_established: bool,
    /// Whether they [may be broken](is_failure).
    pub(crate) is_unproven: bool,
}

impl Recording {
    /// Reads the shard's status.
    pub fn of(shard: &JitsiShard, now: Timestamp) -> Self {
        let mut conditions = shard.status.iter().flat_map(|status| &status.conditions);
        let Some(condition) = conditions.find(|one| one.type_ == types::RECORDERS) else { return Self::default() };

        let is_established = match condition.reason.as_str() {
            AVAILABLE | ALL_BUSY => true,
            NONE_READY => elapsed(condition.last_transition_time.0, now) < STARTUP_TIMEOUT,
            _ => false,
        };
        Self { is_established, is_unproven: is_failure(&condition.reason) }
    }
}
