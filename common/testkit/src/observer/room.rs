//! The observer's state for one room.

use std::collections::BTreeMap;

/// A session counts as active for this long after its last response.
const ACTIVE_SESSION_MS: u64 = 3_000;

#[derive(Debug, Default)]
pub(super) struct Room {
    /// The shard that the room is expected on. `None` until the first response.
    pub(super) home: Option<String>,
    /// Time at which `home` was set.
    pub(super) home_since: u64,
    /// Time of the last response from `home`.
    pub(super) home_seen: u64,
    /// Time of the last response from any shard.
    pub(super) last_seen: u64,
    /// Whether a partition may have put the room on two shards. The first request after the partition determines the
    /// room's shard.
    pub(super) disputed: bool,
    /// End time of the most recent partition for which the room's shard has since been determined.
    pub(super) settled: Option<u64>,
    /// Other shards whose responses do not count as new violations, each with an expiry time.
    pub(super) tolerated: BTreeMap<String, u64>,
    pub(super) sessions: BTreeMap<u64, Session>,
}

/// An open session.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) shard: String,
    /// Time of the last response.
    pub(super) seen: u64,
}

impl Room {
    /// Records a response from `shard`.
    pub(super) fn record_response(&mut self, shard: &str, now: u64) {
        self.last_seen = self.last_seen.max(now);
        if self.home.as_deref() == Some(shard) {
            self.home_seen = self.home_seen.max(now);
        }
    }

    /// Makes `shard` the room's expected shard.
    pub(super) fn settle(&mut self, shard: &str, now: u64) {
        self.home = Some(shard.to_owned());
        self.home_since = now;
        self.home_seen = now;
        self.tolerated.remove(shard);
    }

    /// Returns whether the room has no sessions and its last response is older than `ttl`.
    pub(super) fn is_expired(&self, now: u64, ttl: u64) -> bool {
        self.sessions.is_empty() && now.saturating_sub(self.last_seen) > ttl
    }

    /// Returns whether an active session is on `shard`.
    pub(super) fn has_session_on(&self, shard: &str, now: u64) -> bool {
        self.sessions
            .values()
            .any(|session| session.shard == shard && now.saturating_sub(session.seen) <= ACTIVE_SESSION_MS)
    }
}
