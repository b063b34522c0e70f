//! Accepts mesh connections, and keeps numerous or slow unauthenticated clients from blocking real replicas.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use proxy_base::log::LogThrottle;
use tokio::{
    io::AsyncWriteExt,
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::AbortHandle,
};

use super::{
    Shared,
    counters::{LinkOutcome, Side},
    handshake,
    hello::LinkVerdict,
    link,
    table::Admission,
};

/// Delay after a failed accept, which usually means that file descriptors have run out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Extra semaphore permits for connections that have been evicted but not closed yet. Accepting pauses when these
/// permits are used up.
const MAX_CLOSING: usize = 64;

/// Accepts connections until the task is aborted.
pub(super) async fn run(listener: Arc<TcpListener>, shared: Arc<Shared>) {
    let half_open = Arc::new(HalfOpen::default());
    let permits = Arc::new(Semaphore::new(shared.limits.half_open + MAX_CLOSING));
    let log_throttle = LogThrottle::default();
    let mut serial = 0;

    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        match common::net::accept(&listener).await {
            Ok((stream, from)) => {
                serial += 1;
                let slot = HalfOpenSlot { half_open: Arc::clone(&half_open), serial, _permit: permit };
                half_open.spawn(&shared, stream, from, slot);
            }
            Err(error) => {
                if let Some(times) = log_throttle.due(Instant::now()) {
                    tracing::warn!(%error, times, "cannot accept a mesh connection");
                }
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Connections that have not authenticated yet, oldest first.
#[derive(Debug, Default)]
struct HalfOpen(Mutex<BTreeMap<u64, AbortHandle>>);

impl HalfOpen {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, AbortHandle>> {
        self.0.lock()
    }

    /// Starts a handshake, and aborts the oldest one if too many are in progress. A replica completes its handshake in
    /// milliseconds, so the oldest connection is unlikely to come from a replica.
    fn spawn(&self, shared: &Arc<Shared>, stream: TcpStream, from: SocketAddr, slot: HalfOpenSlot) {
        let serial = slot.serial;
        let mut open = self.lock();
        let oldest = if open.len() >= shared.limits.half_open { open.pop_first() } else { None };

        // Spawn under the lock, so that a task that finishes immediately finds its entry to remove.
        let task = shared.spawn(handle_connection(Arc::clone(shared), stream, from, slot));
        open.insert(serial, task.abort_handle());
        drop(open);

        if let Some((_, oldest)) = oldest {
            oldest.abort();
            shared.counters.count(Side::Accepted, LinkOutcome::Evicted);
        }
    }
}

/// Guard that holds the slot of an unauthenticated connection.
struct HalfOpenSlot {
    half_open: Arc<HalfOpen>,
    serial: u64,
    _permit: OwnedSemaphorePermit,
}

impl Drop for HalfOpenSlot {
    fn drop(&mut self) {
        self.half_open.lock().remove(&self.serial);
    }
}

async fn handle_connection(shared: Arc<Shared>, mut stream: TcpStream, from: SocketAddr, slot: HalfOpenSlot) {
    let handshake = tokio::time::timeout(shared.limits.handshake, run_handshake(&shared, &mut stream, slot)).await;
    let outcome = match handshake.unwrap_or(Err(LinkOutcome::Timeout)) {
        Ok(accepted) => {
            let Accepted { session, registration, verdict } = *accepted;
            let node = registration.node;
            // The link task sends the verdict, the handshake's final message, before any frames.
            shared.spawn(shared.link().run(stream, session, registration, verdict));
            tracing::debug!(replica = %node.id, %from, "accepted a mesh connection");
            LinkOutcome::Linked
        }
        Err(outcome) => outcome,
    };

    shared.counters.count(Side::Accepted, outcome);
    let is_invalid = matches!(
        outcome,
        LinkOutcome::NotMesh | LinkOutcome::WrongKey | LinkOutcome::Replayed | LinkOutcome::Malformed
    );
    if is_invalid && shared.should_warn() {
        tracing::warn!(%from, why = outcome.as_str(), "refused a connection to the mesh (similar warnings are suppressed)");
    }
}

struct Accepted {
    session: super::noise::Session,
    registration: super::table::LinkRegistration,
    verdict: Vec<u8>,
}

async fn run_handshake(
    shared: &Shared,
    stream: &mut TcpStream,
    slot: HalfOpenSlot,
) -> Result<Box<Accepted>, LinkOutcome> {
    link::configure_socket(stream).map_err(|_| LinkOutcome::Closed)?;
    let me = shared.hello();
    let peer = handshake::accept(stream, &shared.keys.load_full(), &shared.recent, &me).await?;
    // The peer is authenticated, so it no longer counts against the limit on unauthenticated connections.
    drop(slot);

    let handshake::Authenticated { mut session, hello } = peer;
    let verdict = match me.negotiate(&hello) {
        Ok(version) => {
            let mut changes = shared.table.changes();
            loop {
                changes.borrow_and_update();
                match shared.table.admit(me.node.id, &hello, version, session.tag) {
                    Admission::Link(registration) => {
                        let verdict = handshake::sealed_verdict(&mut session, LinkVerdict::Accepted);
                        return Ok(Box::new(Accepted { session, registration, verdict }));
                    }
                    // The table owns the sending side of `changes`, so waiting cannot fail while the table exists.
                    Admission::Wait => changes.changed().await.map_err(|_| LinkOutcome::Leaving)?,
                    Admission::Duplicate(tag) => break LinkVerdict::Duplicate(tag),
                    Admission::Rejected(reason) => break LinkVerdict::Rejected(reason),
                }
            }
        }
        Err(reason) => {
            shared.log_incompatible(&hello, reason);
            LinkVerdict::Rejected(reason)
        }
    };

    let sealed = handshake::sealed_verdict(&mut session, verdict);
    stream.write_all(&sealed).await.map_err(|_| LinkOutcome::Closed)?;
    Err(verdict.outcome())
}
