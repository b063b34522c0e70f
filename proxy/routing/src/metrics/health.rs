//! The outages and the latest health checks of the shards.

use std::{collections::BTreeMap, time::Duration};

use router_core::time::Timestamp;

use super::RecentStatus;

/// The health of all shards, as this process has observed it.
#[derive(Debug, Default)]
pub struct Health {
    /// The times in which no shard was ready.
    pub site: Outages,
    /// The status of each shard, by name.
    pub shards: BTreeMap<String, RecentStatus>,
}

/// The times in which something was down. All timestamps are Unix time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outages {
    /// Number of changes from up to down.
    pub count: u64,
    /// Time of the last change, or of the first observation.
    pub changed_at: Timestamp,
    /// Total duration of the outages that have ended.
    ended: Duration,
    is_down: Option<bool>,
}

impl Outages {
    /// Records the current state.
    pub fn observe(&mut self, is_down: bool, now: Timestamp) {
        if self.is_down != Some(is_down) {
            self.count += u64::from(self.is_down == Some(false));
            self.ended = self.downtime(now);
            (self.is_down, self.changed_at) = (Some(is_down), now);
        }
    }

    /// Returns the total duration of the outages, including the current one.
    pub fn downtime(&self, now: Timestamp) -> Duration {
        self.ended + if self.is_down == Some(true) { now.since(self.changed_at) } else { Duration::ZERO }
    }
}

/// The result of a health check, by the stage at which it passed or failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckStatus {
    /// A TCP check has passed.
    Connected,
    /// The connection attempt timed out.
    ConnectTimeout,
    /// The connection attempt failed.
    ConnectFailed,
    /// A check that expects a response has passed.
    Responded,
    /// The response timed out.
    ResponseTimeout,
    /// The response was invalid or incomplete.
    InvalidResponse,
    /// The response had an unexpected status.
    WrongStatus,
}

impl CheckStatus {
    /// All values.
    pub const ALL: [Self; 7] = [
        Self::Connected,
        Self::ConnectTimeout,
        Self::ConnectFailed,
        Self::Responded,
        Self::ResponseTimeout,
        Self::InvalidResponse,
        Self::WrongStatus,
    ];
}
