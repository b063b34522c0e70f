//! The observer: an independent record of which shard served each room and when, checked against invariants 1 to 5 of
//! docs/concepts.md.
//!
//! Its only inputs are the shard name in each response and the faults that a test reports. It never queries a proxy.
//! The checks are in [`InvariantChecker`], which has no clock; this module adds the timestamps.

mod checker;
mod history;
mod room;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use self::checker::{InvariantChecker, ShardResponse};
pub use self::{
    checker::{Rules, Totals, Violation},
    history::FaultEvent,
};
use crate::participant::SessionError;

/// An [`InvariantChecker`] with a clock, shared by the participants and the test.
#[derive(Clone, Debug)]
pub struct Observer {
    checker: Arc<Mutex<InvariantChecker>>,
    start: Instant,
}

impl Observer {
    /// Creates an observer and starts its clock.
    pub fn new(rules: Rules) -> Self {
        let checker = Arc::new(Mutex::new(InvariantChecker::new(rules)));
        Self { checker, start: Instant::now() }
    }

    /// Returns the milliseconds since the observer was created.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Records the start or end of a fault.
    pub fn record_event(&self, event: FaultEvent<'_>) {
        let now = self.now();
        self.checker().history.record(event, now);
    }

    /// Records that `shard` responded to a request for `room` that was sent at `sent`.
    pub(crate) fn record_response(&self, room: &str, shard: &str, replica: usize, sent: u64) {
        let end = self.now();
        self.checker().record_response(&ShardResponse { room, shard, replica, session: None, start: sent, end });
    }

    /// Records a failed request for `room`.
    pub(crate) fn record_failure(&self, room: &str, error: &SessionError, replica: usize, sent: u64) {
        let end = self.now();
        self.checker().record_failure(room, error.status, replica, sent, end);
        tracing::debug!(room, %error, "request failed");
    }

    /// Records a new session on `shard`, whose opening request was sent at `sent`.
    pub(crate) fn open_session(&self, room: &str, shard: &str, replica: usize, sent: u64) -> SessionGuard {
        self.record_response(room, shard, replica, sent);
        let now = self.now();
        let id = self.checker().opened(room, shard, now);
        let (room, shard) = (room.to_owned(), shard.to_owned());
        SessionGuard { observer: self.clone(), room, shard, replica, id, lost: true }
    }

    /// Returns the totals so far.
    pub fn totals(&self) -> Totals {
        self.checker().totals
    }

    /// Returns the violations so far.
    pub fn violations(&self) -> Vec<Violation> {
        self.checker().violations.clone()
    }

    fn checker(&self) -> MutexGuard<'_, InvariantChecker> {
        self.checker.lock()
    }
}

/// An open session. Dropping it records a disconnect, unless [`SessionGuard::leave`] was called.
#[derive(Debug)]
pub(crate) struct SessionGuard {
    observer: Observer,
    room: String,
    shard: String,
    /// Number of the replica that carries the session.
    pub(crate) replica: usize,
    id: u64,
    lost: bool,
}

impl SessionGuard {
    /// Records that the session's shard responded to a message that was sent at `start`.
    pub(crate) fn confirmed(&self, start: u64) {
        let Self { room, shard, replica, id, .. } = self;
        let end = self.observer.now();
        let response = ShardResponse { room, shard, replica: *replica, session: Some(*id), start, end };
        self.observer.checker().record_response(&response);
    }

    /// Ends the session without recording a disconnect.
    pub(crate) fn leave(mut self) {
        self.lost = false;
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        self.observer.checker().closed(&self.room, self.id, self.lost);
    }
}
