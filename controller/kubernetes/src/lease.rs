//! Leader election with a `Lease`: one replica of the controller writes, and the others stand by.
//!
//! Three durations derive from the lease duration, which is 15 s by default:
//! - The holder acts as leader for ⅔ of it (10 s), counted from when it *sent* its last confirmed write.
//! - Another candidate takes over when the record has not changed for ⅘ of it (12 s), counted from when that candidate
//!   *observed* the last change.
//! - A takeover therefore happens less than one lease duration (15 s) after the holder's last write: 12 s plus a poll
//!   interval of 2 s.
//!
//! A write is always sent before another candidate observes it. The old leader therefore stops at least 2 s before the
//! new one starts, provided that their clock rates differ by less than a sixth. Decisions use only durations on the
//! local monotonic clock. The timestamps in the record are informational and may be wrong by years. Every write
//! includes the resourceVersion that it replaces, so only one of two concurrent or delayed writes succeeds.
//!
//! [`machine`] decides without I/O, [`elector`] executes its steps, and [`kube_api`] sends the requests to the API
//! server.

pub mod elector;
pub mod kube_api;
pub mod machine;
#[cfg(test)]
mod tests;

use std::{future::Future, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

pub use self::{elector::Elector, kube_api::KubeLease};

/// Timing parameters of the leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Lease duration. It is written to the record, and the deadlines are derived from it.
    pub duration: Duration,
    /// Interval between renewals, and between polls of a lease that another candidate holds.
    pub retry: Duration,
    /// Request timeout. The outcome of a request that times out is unknown.
    pub request: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self { duration: Duration::from_secs(15), retry: Duration::from_secs(2), request: Duration::from_secs(2) }
    }
}

impl Timing {
    /// Returns how long a candidate may lead after sending a write that was later confirmed.
    #[must_use]
    pub(crate) fn renew_deadline(&self) -> Duration {
        self.duration * 2 / 3
    }

    /// Returns the minimum gap between two leaders, which gives the old leader's last writes time to arrive.
    #[must_use]
    pub(crate) fn margin(&self) -> Duration {
        Self::takeover(self.duration) - self.renew_deadline()
    }

    /// Returns how long a record with this lease duration must stay unchanged before another candidate takes over.
    #[must_use]
    pub fn takeover(duration: Duration) -> Duration {
        duration * 4 / 5
    }
}

/// Leadership state of this replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// Another replica is the leader, there is no leader, or the leader is not known yet.
    Following {
        /// The last observed holder.
        holder: Option<String>,
    },
    /// This replica is the leader until a deadline.
    Leading {
        /// End of leadership. Every renewal extends it.
        until: Instant,
    },
}

/// This replica is not the leader, so it must not write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this replica is not the leader")]
pub struct NotLeading;

/// Failure of a write that requires leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The request was not sent.
    #[error(transparent)]
    NotLeading(#[from] NotLeading),
    /// The request timed out, or leadership ended while it was in flight. The write may or may not have been applied.
    #[error("request timed out; its outcome is unknown")]
    Unanswered,
}

/// Handle for checking leadership before each write. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Leadership {
    state: watch::Receiver<State>,
    unanswered: Unanswered,
}

/// Time at which a write was last abandoned without a response. That write may still be in flight.
pub(crate) type Unanswered = Arc<Mutex<Option<Instant>>>;

/// Records a write as unanswered if it times out or its task is aborted.
struct PendingWrite<'a>(Option<&'a Unanswered>);

impl Drop for PendingWrite<'_> {
    fn drop(&mut self) {
        if let Some(unanswered) = self.0 {
            *unanswered.lock() = Some(Instant::now());
        }
    }
}

impl Leadership {
    /// Creates a handle that tracks the leadership state published by an elector.
    #[must_use]
    pub fn new(state: watch::Receiver<State>) -> Self {
        Self { state, unanswered: Unanswered::default() }
    }

    /// Creates a handle that always reports this replica as the leader. It is used for tests and for a single replica
    /// without leader election.
    #[must_use]
    pub fn always() -> Self {
        // A receiver keeps the last value after its sender is dropped. A century is effectively forever.
        let until = Instant::now() + Duration::from_secs(100 * 365 * 86_400);
        Self::new(watch::channel(State::Leading { until }).1)
    }

    /// Returns the time at which this replica's leadership ends unless it is renewed.
    ///
    /// # Errors
    /// Fails if this replica is not the leader.
    pub fn check(&self) -> Result<Instant, NotLeading> {
        match *self.state.borrow() {
            State::Leading { until } if Instant::now() < until => Ok(until),
            State::Leading { .. } | State::Following { .. } => Err(NotLeading),
        }
    }

    /// Returns the current leadership state.
    #[must_use]
    pub fn state(&self) -> State {
        self.state.borrow().clone()
    }

    /// Returns a receiver of state changes, for metrics and tests.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<State> {
        self.state.clone()
    }

    /// Runs one write if this replica is the leader. The write is cancelled after `limit` or at the leadership
    /// deadline.
    ///
    /// # Errors
    /// Fails if this replica is not the leader, or if the write times out.
    pub async fn write<T>(&self, limit: Duration, write: impl Future<Output = T>) -> Result<T, Refused> {
        let until = self.check()?;
        let end = until.min(Instant::now() + limit);

        let mut pending = PendingWrite(Some(&self.unanswered));
        let response = tokio::time::timeout_at(end, write).await.map_err(|_| Refused::Unanswered)?;
        pending.0 = None;
        Ok(response)
    }

    /// Waits until this replica is the leader. Never completes if the elector is dropped before that happens.
    pub async fn gained(&mut self) {
        while self.check().is_err() {
            if self.state.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until this replica is not the leader.
    pub async fn lost(&mut self) {
        while let Ok(until) = self.check() {
            // If the elector has been dropped, the lease is not renewed and leadership ends at `until`.
            tokio::select! {
                biased;
                Ok(()) = self.state.changed() => {}
                () = tokio::time::sleep_until(until) => {}
            }
        }
    }
}
