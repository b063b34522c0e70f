//! Refuses telephone calls to rooms that may have lost their rules, and counts the refusals.

use std::time::Instant;

use proxy_base::clock::Clock;
use router_core::{room::RoomKey, shard::ShardName, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Modules, Status, rules::RETRY_WINDOW};

/// A series of refused calls. It ends when the reason for the last refusal must have expired.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
pub struct RefusedCalls {
    count: u64,
    /// The wall clock time of the last refusal.
    last: Timestamp,
}

impl RefusedCalls {
    fn at(self, now: Timestamp) -> u64 {
        if now.since(self.last) < RETRY_WINDOW { self.count } else { 0 }
    }
}

impl Modules {
    /// Returns whether the proxy must refuse a new telephone call to a room on `shard`, and logs the reason. Jigasi
    /// rejoins by itself after a lost connection, and that looks like a new call. A connected module decides this itself.
    pub(crate) fn refuses_call(&self, room: RoomKey, shard: &ShardName) -> bool {
        let is_guarded = self.status(shard) == Some(Status::Connected);
        let is_refused = !is_guarded && self.rules(room, None, false).since_loss().is_some();

        self.count_refused_calls(is_refused.into());
        if is_refused && let Some(times) = self.refusal_log.due(Instant::now()) {
            tracing::warn!(
                %room, %shard, times,
                "telephone call refused, because its room may have just lost its rules and the shard module is not \
                 connected"
            );
        }
        is_refused
    }

    pub(super) fn count_refused_calls(&self, count: u64) {
        if count == 0 {
            return;
        }

        let now = Clock::wall();
        let mut refused = self.refused_calls.lock();
        *refused = RefusedCalls { count: refused.at(now) + count, last: now };
        self.metrics.refused_calls.inc_by(count);
    }

    /// Returns the number of calls that this process and the shard modules have refused lately.
    pub fn refused_calls(&self) -> u64 {
        self.refused_calls.lock().at(Clock::wall())
    }
}
