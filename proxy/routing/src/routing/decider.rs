//! Tracks which process places rooms: this one, or its successor after an in-place upgrade.
//!
//! The old and new process serve side by side for as long as the old one has connections. Only one of them places rooms
//! and the other queries it, so a room can never be placed twice.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::{RwLock, RwLockReadGuard};
use router_core::{preference::Preference, room::RoomKey, router::Refusal, shard::ShardName};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, timeout_at},
};

/// Time that a request waits for a reply from the other process. Longer than a hand-over, shorter than a browser's
/// timeout.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay after a broken link before checking for a new one.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// A routing query from the old process to the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// Returns the room's shard, pinning the room if necessary.
    Pin(RoomKey),
    /// Returns the shard that should serve the room's page.
    #[serde(rename = "Look")]
    Preview(RoomKey),
}

/// The room's shard, or the reason why it cannot be placed.
pub type QueryResult = Result<ShardName, Refusal>;

/// A query for the deciding process, with the request's preference and a channel for the response.
pub type PendingQuery = (Query, Option<Preference>, oneshot::Sender<QueryResult>);

/// The process that currently places rooms.
#[derive(Clone, Debug)]
enum State {
    /// This process places rooms, alone or together with the other replicas.
    Local,
    /// No process places rooms: a hand-over is in progress, and the new process may already have the pin table.
    Paused,
    /// The process at the other end of this channel places rooms.
    Following(mpsc::Sender<PendingQuery>),
    /// The successor has exited. If no other process replaces it in time, this one places rooms.
    Searching,
}

/// The result of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The other process responded.
    QueryResult(QueryResult),
    /// This process must place the room itself.
    Local,
    /// The query timed out, and another process may already have placed the room.
    TimedOut,
}

/// Ensures that only one process on this machine places rooms at a time.
#[derive(Debug)]
pub struct Decider {
    local: AtomicBool,
    state: watch::Sender<State>,
    /// Read-locked during each decision. `pause` takes the write lock to wait for decisions in progress.
    deciding: RwLock<()>,
}

impl Default for Decider {
    fn default() -> Self {
        Self { local: AtomicBool::new(true), state: watch::Sender::new(State::Local), deciding: RwLock::default() }
    }
}

impl Decider {
    /// Returns whether this process places rooms.
    pub fn is_local(&self) -> bool {
        self.local.load(Ordering::SeqCst)
    }

    /// Returns a guard that permits placing rooms while it is held, or `None` if this process must not place rooms.
    pub(crate) fn decide(&self) -> Option<RwLockReadGuard<'_, ()>> {
        let guard = self.deciding.read();
        self.is_local().then_some(guard)
    }

    /// Returns whether no process is placing rooms at the moment, in which case the local pins are still valid.
    pub(crate) fn is_vacant(&self) -> bool {
        matches!(*self.state.borrow(), State::Paused | State::Searching)
    }

    /// Stops placing rooms. Returns once the decisions in progress have finished, which involves no I/O.
    pub fn pause(&self) {
        self.local.store(false, Ordering::SeqCst);
        drop(self.deciding.write());
        self.state.send_replace(State::Paused);
    }

    /// Resumes placing rooms in this process.
    pub fn resume(&self) {
        self.local.store(true, Ordering::SeqCst);
        self.state.send_replace(State::Local);
    }

    /// Delegates placement to another process, which receives the queries sent to `queries`.
    pub fn follow(&self, queries: mpsc::Sender<PendingQuery>) {
        self.state.send_replace(State::Following(queries));
    }

    /// Records that the deciding process has exited.
    pub fn search(&self) {
        self.state.send_replace(State::Searching);
    }

    /// Queries the deciding process. If that process has exited and none replaces it within `QUERY_TIMEOUT`, returns
    /// [`Reply::Local`].
    pub async fn query(&self, query: Query, preference: Option<Preference>) -> Reply {
        let deadline = Instant::now() + QUERY_TIMEOUT;
        let mut state = self.state.subscribe();

        loop {
            let now = state.borrow_and_update().clone();
            match now {
                State::Local => return Reply::Local,
                State::Paused | State::Searching => {
                    if timeout_at(deadline, state.changed()).await.is_err() {
                        return if matches!(now, State::Searching) { Reply::Local } else { Reply::TimedOut };
                    }
                }
                State::Following(queries) => {
                    let (answer, response_rx) = oneshot::channel();
                    let round_trip = async {
                        queries.send((query, preference.clone(), answer)).await.ok()?;
                        response_rx.await.ok()
                    };

                    match timeout_at(deadline, round_trip).await {
                        Ok(Some(answer)) => return Reply::QueryResult(answer),
                        // The other process has exited or has itself handed over.
                        Ok(None) if Instant::now() < deadline => tokio::time::sleep(RETRY_DELAY).await,
                        Ok(None) | Err(_) => return Reply::TimedOut,
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fixtures::name;

    #[tokio::test(start_paused = true)]
    async fn query_during_pause_waits_for_the_successor() {
        let decider = Arc::new(Decider::default());
        assert!(decider.decide().is_some());
        let query = Query::Pin(RoomKey(7));
        assert_eq!(decider.query(query, None).await, Reply::Local);
        decider.pause();
        assert!(decider.decide().is_none() && decider.is_vacant());
        let waiting = tokio::spawn({
            let decider = Arc::clone(&decider);
            let preference = Some(Preference { shard: Some(name("a")), ..Preference::default() });
            async move { decider.query(query, preference).await }
        });
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert!(!waiting.is_finished());
        // The first successor exits without responding; the second one responds.
        let (queries, query_rx) = mpsc::channel(1);
        decider.follow(queries);
        drop(query_rx);
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(!waiting.is_finished());
        let (queries, mut query_rx) = mpsc::channel(1);
        decider.follow(queries);
        let (got, received_preference, answer) = query_rx.recv().await.unwrap();
        assert_eq!(
            (got, received_preference.map(|preference| preference.to_string()).as_deref()),
            (query, Some("shard a"))
        );
        answer.send(Ok(name("a"))).unwrap();
        assert_eq!(waiting.await.unwrap(), Reply::QueryResult(Ok(name("a"))));
        decider.resume();
        assert!(decider.is_local() && decider.decide().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn query_times_out_and_is_local_only_without_successor() {
        let decider = Decider::default();
        decider.pause();
        let began = Instant::now();
        let query = Query::Pin(RoomKey(1));
        assert_eq!(decider.query(query, None).await, Reply::TimedOut);
        let (queries, _silent) = mpsc::channel(1);
        decider.follow(queries);
        assert_eq!(decider.query(query, None).await, Reply::TimedOut);
        decider.search();
        assert_eq!(decider.query(query, None).await, Reply::Local, "no other process is left");
        assert!(began.elapsed() <= QUERY_TIMEOUT * 3 + RETRY_DELAY);
    }
}
