//! Load generator that joins rooms and checks that all participants of a room reach the same shard.
//!
//! Connections are opened and warmed up before anyone joins, so that connection setup does not distort the configured
//! gap between two participants.

mod participant;
mod plan;
mod splits;

#[cfg(test)]
mod tests;

pub(crate) use plan::ConferencePlan;

use std::{
    cell::{Cell, RefCell},
    sync::Arc,
    time::Duration,
};

use anyhow::bail;
use futures_util::future::join_all;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::{
    http,
    participant::{Connection, SessionError, Transport},
};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use crate::{
    load::{LatencyHistogram, Watch, on_thread},
    result::ConferenceRun,
    runtime::one_thread,
};
use participant::Participant;
use splits::SplitDetector;

/// Longest join window for which connections are opened in advance. With a longer window, the proxy might close the
/// connections as idle.
const MAX_PRECONNECT_WINDOW: Duration = Duration::from_secs(1);
/// Number of errors after which a run is aborted if no participant has joined yet.
const MAX_INITIAL_ERRORS: u64 = 100;
/// Interval between progress updates and checks for the end of the run.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs conferences and counts split rooms. Failures of single participants are counted as errors. If the run is
/// stopped early, it returns the results so far.
pub(crate) async fn conferences(plan: &ConferencePlan, watch: &Arc<Watch>) -> anyhow::Result<ConferenceRun> {
    plan.check()?;
    let plan = plan.clone();
    // Use a single thread, so that simultaneous joins are written back to back.
    on_thread("conferences", watch, move |watch| one_thread()?.block_on(run(&plan, watch))).await
}

async fn run(plan: &ConferencePlan, watch: &Watch) -> anyhow::Result<ConferenceRun> {
    let runner = Runner {
        plan,
        permits: Semaphore::new(plan.max_sockets),
        sockets: Arc::default(),
        idle: RefCell::new(plan.target.iter().map(|_| Vec::new()).collect()),
        next: Cell::new(0),
        totals: RefCell::default(),
        joins: RefCell::new(LatencyHistogram::new()),
    };
    let deadline = Instant::now() + plan.duration;
    let finished = async {
        while Instant::now() < deadline && !watch.stopped() && !runner.totals.borrow().should_abort() {
            {
                let totals = runner.totals.borrow();
                watch.set(totals.ended, totals.errors, totals.splits);
            }
            watch.set_opened(runner.open() as u64);
            sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        _ = join_all((0..plan.at_once.min(plan.rooms)).map(|_| runner.run_worker())) => {}
        () = finished => {}
    }
    let (totals, joins) = (runner.totals.into_inner(), runner.joins.into_inner());
    let targets: Vec<_> = plan.target.iter().map(ToString::to_string).collect();
    if totals.should_abort() {
        bail!("{}: {}", targets.join(", "), totals.last_error);
    }
    Ok(ConferenceRun {
        targets,
        rooms: usize::try_from(totals.held)?,
        participants_per_room: plan.participants,
        window_ms: u64::try_from(plan.span().as_millis())?,
        transport: plan.by,
        splits: totals.splits,
        split_share: if totals.held == 0 { 0.0 } else { totals.splits as f64 / totals.held as f64 },
        joins: joins.latency(),
        disconnects: totals.disconnects,
        moved_rooms: totals.moved,
        errors: totals.errors,
        seed: plan.seed,
    })
}

/// Running totals over all conferences.
#[derive(Debug, Default)]
struct Totals {
    /// Number of finished rooms. `held` counts only the rooms in which enough participants joined to detect a split.
    ended: u64,
    held: u64,
    splits: u64,
    moved: u64,
    /// Number of successful joins.
    joined: u64,
    disconnects: u64,
    errors: u64,
    last_error: String,
}

impl Totals {
    fn should_abort(&self) -> bool {
        self.joined == 0 && self.errors > MAX_INITIAL_ERRORS
    }

    fn failed(&mut self, error: &SessionError) {
        tracing::debug!(%error, "participant failed");
        self.errors += 1;
        self.last_error = error.to_string();
    }
}

/// A connection, with a token that counts it as open until it is dropped.
type Socket = (Connection, Arc<()>);

/// State shared by all conferences of a run.
struct Runner<'p> {
    plan: &'p ConferencePlan,
    /// One permit per socket that conferences may still use.
    permits: Semaphore,
    /// Each open socket holds a clone, so the reference count gives the number of open sockets.
    sockets: Arc<()>,
    /// Idle connections, per replica.
    idle: RefCell<Vec<Vec<Socket>>>,
    next: Cell<usize>,
    totals: RefCell<Totals>,
    joins: RefCell<LatencyHistogram>,
}

impl Runner<'_> {
    /// Returns the number of open sockets.
    fn open(&self) -> usize {
        Arc::strong_count(&self.sockets) - 1
    }

    /// Runs conferences one after another until none are left.
    async fn run_worker(&self) {
        while self.next.get() < self.plan.rooms {
            let index = self.next.replace(self.next.get() + 1);
            self.run_conference(index).await;
        }
    }

    async fn run_conference(&self, index: usize) {
        let (plan, replicas) = (self.plan, self.plan.target.len());
        let participant_count = u32::try_from(plan.participants).unwrap_or(u32::MAX);
        let Ok(_permits) = self.permits.acquire_many(participant_count).await else { return };
        let room = Room::new(self, index);
        let first = if plan.shuffled { room.draw(replicas) } else { index };
        let pick_target = |n: usize| if plan.random { room.draw(replicas) } else { (first + n) % replicas };
        let targets: Vec<_> = (0..plan.participants).map(pick_target).collect();
        let preconnect = async |target: usize| {
            if plan.span() > MAX_PRECONNECT_WINDOW {
                return None;
            }
            self.take(target).await.map_err(|error| self.totals.borrow_mut().failed(&error)).ok()
        };
        let sockets = join_all(targets.iter().map(|target| preconnect(*target))).await;

        let begins = Instant::now() + room.between(Duration::ZERO, plan.stagger);
        let window = Duration::from_millis(plan.window_ms);
        let arrivals: Vec<_> = (0..participant_count)
            .map(|n| match plan.gap_ms {
                Some(gap) => begins + Duration::from_millis(gap) * n,
                None => begins + room.between(Duration::ZERO, window),
            })
            .collect();
        let ends = arrivals.iter().max().copied().unwrap_or(begins) + plan.stay.unwrap_or_default();
        let participants = targets.into_iter().zip(sockets).zip(arrivals).enumerate();
        let sessions = join_all(participants.map(|(participant, ((target, socket), arrival))| {
            Participant { room: &room, index: participant, target, ends }.attend(socket, arrival)
        }));
        // Without `--stay`, participants wait until all have joined and then leave together.
        let leaving = sessions.await.into_iter().flatten().map(|(target, session, open)| async move {
            self.release(target, session.leave().await, open);
        });
        join_all(leaving).await;
    }

    /// Returns an idle connection to a replica, or opens a new one. Unless the transport is WebSocket, a warm-up
    /// request is sent on a new connection, so that the replica opens an upstream connection too.
    async fn take(&self, target: usize) -> Result<Socket, SessionError> {
        loop {
            let idle = self.idle.borrow_mut()[target].pop();
            match idle {
                Some((connection, open)) if connection.is_open() => return Ok((connection, open)),
                Some(_) => {}
                None => break,
            }
        }
        if self.open() >= self.plan.max_sockets {
            // Close an idle connection to another replica to stay within the socket limit.
            let other = self.idle.borrow_mut().iter_mut().find_map(Vec::pop);
            drop(other);
        }
        let open = Arc::clone(&self.sockets);
        let mut connection = Connection::open(self.plan.target[target]).await?;
        if self.plan.by != Transport::Websocket {
            connection.exchange("first request", &http::get("roompin", "/_unlock")).await?;
        }
        Ok((connection, open))
    }

    fn release(&self, target: usize, connection: Option<Connection>, open: Arc<()>) {
        self.idle.borrow_mut()[target].extend(connection.map(|connection| (connection, open)));
    }
}

/// A running conference. Dropping it adds its outcome to the totals.
struct Room<'h> {
    runner: &'h Runner<'h>,
    name: String,
    splits: RefCell<SplitDetector>,
    draw: RefCell<StdRng>,
}

impl Drop for Room<'_> {
    fn drop(&mut self) {
        let (splits, mut totals) = (self.splits.borrow(), self.runner.totals.borrow_mut());
        totals.ended += 1;
        totals.held += u64::from(splits.participant_count() >= self.runner.plan.participants.min(2));
        totals.splits += u64::from(splits.split());
        totals.moved += u64::from(splits.moves());
        if splits.split() {
            tracing::debug!(room = self.name, "room was split");
        }
    }
}

impl<'h> Room<'h> {
    /// Creates a room. Its random numbers depend only on the seed and `index`, not on the timing of other rooms.
    fn new(runner: &'h Runner<'h>, index: usize) -> Self {
        let plan = runner.plan;
        let draw = StdRng::seed_from_u64(plan.seed ^ (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        Self {
            runner,
            name: format!("{}-{:x}-{index}", plan.prefix, plan.seed),
            splits: RefCell::new(SplitDetector::new(
                plan.participants,
                plan.by == Transport::Websocket,
                Instant::now(),
            )),
            draw: RefCell::new(draw),
        }
    }

    fn draw(&self, count: usize) -> usize {
        self.draw.borrow_mut().random_range(0..count)
    }

    /// Returns a random duration between `shortest` and `longest`.
    fn between(&self, shortest: Duration, longest: Duration) -> Duration {
        shortest + (longest.saturating_sub(shortest)).mul_f64(self.draw.borrow_mut().random())
    }

    fn record(&self, participant: usize, shard: &str, sent_at: Instant) {
        self.splits.borrow_mut().record(participant, shard, sent_at, Instant::now());
    }
}
