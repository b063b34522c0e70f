//! Dials peers, with one task for each address at which a replica is expected.

use std::{
    collections::{BTreeSet, HashMap},
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::backoff::Backoff;
use parking_lot::{Mutex, MutexGuard};
use proxy_base::{liveness::TASKS, local_error};
use router_core::cluster::ReplicaId;
use tokio::{net::TcpStream, sync::Notify, task::AbortHandle, time::Instant};

use super::{
    Shared,
    counters::{LinkOutcome, Side},
    handshake,
    hello::LinkVerdict,
    link,
};

/// Maximum number of addresses to dial.
const MAX_TARGETS: usize = 256;
/// Time for which an address is redialled after a dial request.
const DIAL_REQUEST_TTL: Duration = Duration::from_secs(30);
/// Dial requests for the same address within this time are coalesced.
const COALESCE_WINDOW: Duration = Duration::from_secs(1);
/// Minimum lifetime after which a link counts as stable and resets the backoff.
const MIN_STABLE_DURATION: Duration = Duration::from_secs(1);
/// Time for which a peer must be unreachable before a warning is logged, because replicas start and stop at different
/// times.
const UNREACHABLE_WARNING_DELAY: Duration = Duration::from_secs(5);

/// The set of addresses being dialled.
#[derive(Debug)]
pub(super) struct Targets {
    shared: Arc<Shared>,
    map: Mutex<HashMap<SocketAddr, (Arc<Target>, AbortHandle)>>,
}

#[derive(Debug)]
struct Target {
    address: SocketAddr,
    /// Whether discovery lists the address.
    listed: AtomicBool,
    /// Time of the last dial request.
    requested_at: Mutex<Option<Instant>>,
    /// Outcome of the latest attempt.
    outcome: Mutex<Option<LinkOutcome>>,
    wake: Notify,
}

impl Targets {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, map: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<SocketAddr, (Arc<Target>, AbortHandle)>> {
        self.map.lock()
    }

    /// Sets the discovered addresses, which are dialled for as long as they stay listed.
    pub(super) fn list(self: &Arc<Self>, addresses: &BTreeSet<SocketAddr>) {
        let mut map = self.lock();
        map.retain(|address, (target, task)| {
            let stays = addresses.contains(address);
            target.listed.store(stays, Ordering::Relaxed);
            let keep = stays || target.is_requested();
            if !keep {
                task.abort();
            }
            keep
        });

        for address in addresses {
            if !map.contains_key(address) {
                self.add(&mut map, *address, None);
            }
        }
    }

    /// Dials an address immediately and keeps retrying for 30 s.
    pub(super) fn request(self: &Arc<Self>, address: SocketAddr) {
        let mut map = self.lock();
        let now = Instant::now();
        let Some((target, _)) = map.get(&address) else {
            return self.add(&mut map, address, Some(now));
        };

        let before = target.requested_at.lock().replace(now);
        if before.is_none_or(|before| now - before > COALESCE_WINDOW) {
            target.wake.notify_one();
        }
    }

    fn add(
        self: &Arc<Self>,
        map: &mut HashMap<SocketAddr, (Arc<Target>, AbortHandle)>,
        address: SocketAddr,
        requested_at: Option<Instant>,
    ) {
        // Never dial this replica's own advertised address.
        if address == self.shared.me.address || map.len() >= MAX_TARGETS {
            return;
        }

        let target = Arc::new(Target {
            address,
            listed: AtomicBool::new(requested_at.is_none()),
            requested_at: Mutex::new(requested_at),
            outcome: Mutex::default(),
            wake: Notify::new(),
        });

        let targets = Arc::clone(self);
        let dialled = Arc::clone(&target);
        let start = move || Dialler::new(Arc::clone(&targets), Arc::clone(&dialled)).run();
        let task = self.shared.spawn(TASKS.restarting(&format!("mesh dialer {address}"), start));
        map.insert(address, (target, task.abort_handle()));
    }

    /// Removes the target if discovery no longer lists it and it has no recent dial request. Returns whether it was
    /// removed.
    fn retire(&self, target: &Target) -> bool {
        let mut map = self.lock();
        let unwanted = !target.listed.load(Ordering::Relaxed) && !target.is_requested();
        if unwanted {
            map.remove(&target.address);
        }
        unwanted
    }

    /// Returns each discovered address whose latest dial attempt failed, with the outcome of that attempt.
    pub(super) fn failures(&self) -> Vec<(SocketAddr, LinkOutcome)> {
        let map = self.lock();
        let listed = map.values().filter(|(target, _)| target.listed.load(Ordering::Relaxed));
        let outcomes = listed.filter_map(|(target, _)| Some((target.address, (*target.outcome.lock())?)));

        outcomes
            .filter(|(_, outcome)| {
                !matches!(outcome, LinkOutcome::Linked | LinkOutcome::Duplicate | LinkOutcome::Itself)
            })
            .collect()
    }

    /// Returns whether one of the addresses has turned out to lead to this process.
    pub(super) fn has_dialled_itself(&self) -> bool {
        self.lock().values().any(|(target, _)| *target.outcome.lock() == Some(LinkOutcome::Itself))
    }

    /// Stops all dialling.
    pub(super) fn stop(&self) {
        self.lock().drain().for_each(|(_, (_, task))| task.abort());
    }
}

impl Target {
    fn is_requested(&self) -> bool {
        let requested_at = *self.requested_at.lock();
        requested_at.is_some_and(|at| at.elapsed() < DIAL_REQUEST_TTL)
    }

    /// Records the outcome of the latest attempt.
    fn record_outcome(&self, outcome: LinkOutcome) {
        *self.outcome.lock() = Some(outcome);
    }
}

struct Dialler {
    targets: Arc<Targets>,
    shared: Arc<Shared>,
    target: Arc<Target>,
    /// Replica that last responded at this address.
    last_peer: Option<ReplicaId>,
    /// The peer's ID and the link's tag (its connection identifier), if the peer still holds a link that this replica
    /// has lost. The next hello names the tag, so that the peer drops that link.
    lost: Option<(ReplicaId, u64)>,
    backoff: Backoff,
    /// Whether the next attempt uses the previous pre-shared key. During a key rotation, the peer may not have the
    /// current key yet.
    previous: bool,
    last: Option<LinkOutcome>,
    /// Time at which the address became unreachable, and whether a warning has been logged.
    unreachable_since: Option<(Instant, bool)>,
}

impl Dialler {
    fn new(targets: Arc<Targets>, target: Arc<Target>) -> Self {
        let shared = Arc::clone(&targets.shared);
        let backoff = Backoff::new(shared.limits.backoff_min, shared.limits.backoff_max);
        Self {
            targets,
            shared,
            target,
            last_peer: None,
            lost: None,
            backoff,
            previous: false,
            last: None,
            unreachable_since: None,
        }
    }

    async fn run(mut self) {
        let mut immediately = true;
        loop {
            let linked = self.while_linked().await;
            if self.targets.retire(&self.target) {
                return;
            }

            if linked.is_some() {
                self.unreachable_since = None;
            }
            if linked.is_some_and(|time| time >= MIN_STABLE_DURATION) {
                self.backoff.reset();
                immediately = true;
            }

            if !std::mem::take(&mut immediately) {
                let delay = self.backoff.next_jittered(rand::random());
                tokio::select! {
                    () = tokio::time::sleep(delay) => {}
                    () = self.target.wake.notified() => self.backoff.reset(),
                }
                // The peer may have dialled this replica during the backoff delay.
                if self.shared.table.is_linked(self.target.address, self.last_peer) {
                    continue;
                }
            }

            let lost = self.lost;
            let outcome = self.attempt().await;
            self.shared.counters.count(Side::Dialled, outcome);
            self.target.record_outcome(outcome);
            self.log(outcome);

            match outcome {
                // The address belongs to this process itself, which cannot change while the process runs, so never dial
                // it again.
                LinkOutcome::Itself => return std::future::pending().await,
                LinkOutcome::Duplicate => immediately = self.lost != lost,
                LinkOutcome::WrongKey | LinkOutcome::Closed => self.previous = !self.previous,
                _ => {}
            }
        }
    }

    /// Waits while there is a link to the address. Returns how long the link lasted, or `None` if there was no link.
    async fn while_linked(&self) -> Option<Duration> {
        let mut changes = self.shared.table.changes();
        let mut since = None;
        loop {
            changes.borrow_and_update();
            if !self.shared.table.is_linked(self.target.address, self.last_peer) {
                return since.map(|since: Instant| since.elapsed());
            }

            since.get_or_insert_with(|| {
                self.target.record_outcome(LinkOutcome::Linked);
                Instant::now()
            });
            if changes.changed().await.is_err() {
                // The table was dropped, so this task is about to be cancelled.
                return std::future::pending().await;
            }
        }
    }

    async fn attempt(&mut self) -> LinkOutcome {
        let shared = Arc::clone(&self.shared);
        let mut stream = loop {
            match tokio::time::timeout(shared.limits.connect, local_error::connect(self.target.address)).await {
                Ok(Ok(stream)) => break stream,
                // A local error, such as a lack of file descriptors, says nothing about the peer. Retry without
                // recording an outcome.
                Ok(Err(error)) if local_error::is_local(&error) => tokio::time::sleep(shared.limits.backoff_min).await,
                _ => return LinkOutcome::Unreachable,
            }
        };
        if link::configure_socket(&stream).is_err() {
            return LinkOutcome::Unreachable;
        }

        let result = tokio::time::timeout(shared.limits.handshake, self.run_handshake(&mut stream)).await;
        match result.unwrap_or(Err(LinkOutcome::Timeout)) {
            Ok(result) => {
                let (session, registration) = *result;
                self.lost = None;
                shared.spawn(shared.link().run(stream, session, registration, Vec::new()));
                LinkOutcome::Linked
            }
            Err(outcome) => outcome,
        }
    }

    async fn run_handshake(
        &mut self,
        stream: &mut TcpStream,
    ) -> Result<Box<(super::noise::Session, super::table::LinkRegistration)>, LinkOutcome> {
        let keys = self.shared.keys.load_full();
        let key = keys.previous.as_ref().filter(|_| self.previous).unwrap_or(&keys.current);
        let check_key = matches!(self.last, Some(LinkOutcome::Closed | LinkOutcome::WrongKey));
        let handshake::Authenticated { mut session, hello } = handshake::dial(stream, key, check_key).await?;

        let id = hello.node.id;
        self.last_peer = Some(id);
        let mut me = self.shared.hello();
        me.lost = self.lost.filter(|(lost, _)| *lost == id).map_or(0, |(_, tag)| tag);

        let version = match me.negotiate(&hello) {
            Ok(version) => version,
            Err(LinkOutcome::Itself) => return Err(LinkOutcome::Itself),
            Err(reason) => {
                self.shared.log_incompatible(&hello, reason);
                // Send our hello so that the peer can log the mismatch too. Its verdict is irrelevant.
                let _ = handshake::send_hello(stream, &mut session, &me).await;
                return Err(reason);
            }
        };

        let claim = self.shared.table.claim(id)?;
        match handshake::send_hello(stream, &mut session, &me).await? {
            LinkVerdict::Accepted => {
                let registration = claim.succeed(hello.node, version, session.tag)?;
                Ok(Box::new((session, registration)))
            }
            LinkVerdict::Duplicate(tag) => {
                drop(claim);
                if !self.shared.table.has(id) {
                    self.lost = Some((id, tag));
                }
                Err(LinkOutcome::Duplicate)
            }
            LinkVerdict::Rejected(reason) => Err(reason),
        }
    }

    /// Logs a failure when it first occurs, rather than on every attempt.
    fn log(&mut self, outcome: LinkOutcome) {
        let address = self.target.address;
        let why = outcome.as_str();
        let changed = self.last != Some(outcome);
        self.last = Some(outcome);
        if outcome != LinkOutcome::Unreachable {
            self.unreachable_since = None;
        }

        match outcome {
            LinkOutcome::Unreachable => {
                let (since, logged) = self.unreachable_since.get_or_insert((Instant::now(), false));
                if !*logged && since.elapsed() >= UNREACHABLE_WARNING_DELAY {
                    *logged = true;
                    tracing::warn!(%address, "replica is unreachable, retrying");
                }
            }
            LinkOutcome::Linked | LinkOutcome::Duplicate => {}
            LinkOutcome::Itself => tracing::info!(%address, "peer address belongs to this replica, skipping it"),
            // Both sides have already logged these rejections in more detail.
            LinkOutcome::RoomKey | LinkOutcome::Version | LinkOutcome::SameAddress => {}
            LinkOutcome::WrongKey if changed => {
                tracing::warn!(%address, why, "refused by a replica with a different cluster.key_file, retrying");
            }
            _ if changed => tracing::warn!(%address, why, "cannot establish a link to a replica, retrying"),
            _ => tracing::debug!(%address, why, "cannot establish a link to a replica, retrying"),
        }
    }
}
