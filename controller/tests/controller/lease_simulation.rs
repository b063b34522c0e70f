//! Simulation of controllers that compete for one lease under injected faults.
//!
//! Each seed runs two candidates (the real [`Elector`], with paused time) for four minutes against an in-memory lease.
//! Faults include slow, lost and late requests, lost responses, frozen processes, crashes, restarts, graceful
//! shutdowns, wall clocks that jump by hours, and deletion of the lease. The simulation checks that:
//! - There are never two leaders at once, and no write of one leader arrives while another leads.
//! - No gap without a leader exceeds one lease duration while a candidate can reach the API server. The gap is measured
//!   from the end of the last leadership or, if later, from the last lease write whose response was lost: a rival
//!   cannot distinguish such a write from an acquisition that the writer knows of. The same applies to a candidate that
//!   recreated a deleted lease and waits before leading.
//!
//! The runner and its choice of seeds are shared with the simulations in `plan`.

use std::{
    future::Future,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll},
    time::Duration,
};

use controller_kubernetes::lease::{
    Elector, Leadership, State, Timing,
    elector::LeaseApi,
    machine::{Found, Record, WriteFailure},
};
use jiff::{SignedDuration, Timestamp};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::simulation::{Counts, run_seeds};
use tokio::{
    sync::oneshot,
    time::{Instant, Sleep, sleep, sleep_until},
};

const RUN_DURATION: Duration = Duration::from_secs(240);
const LEASE_DURATION: Duration = Duration::from_secs(15);
const CANDIDATES: usize = 2;

/// The current network fault between a candidate and the API server.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    None,
    /// Requests and responses take up to 4 s each.
    Slow,
    /// Half of the requests never arrive.
    LostWrites,
    /// All requests arrive, but half of the responses are lost.
    LostResponses,
    /// Responds with 500, sometimes after applying the write.
    Errors,
    /// No request arrives.
    Partition,
}

struct World {
    seed: u64,
    verbose: bool,
    origin: Instant,
    rng: StdRng,
    stored: Option<Found>,
    version: u64,
    fault: [Fault; CANDIDATES],
    /// For each candidate, the time until which a fault affects its requests or its execution.
    disturbed_until: [Instant; CANDIDATES],
    alive: [bool; CANDIDATES],
    frozen_until: [Instant; CANDIDATES],
    handles: [Option<Leadership>; CANDIDATES],
    clock_offset: [SignedDuration; CANDIDATES],
    /// Time at which the last leadership ended, or at which the current one expires.
    led_until: Instant,
    /// Time of the last write to the lease whose writer may not know that it was applied.
    unconfirmed_change_at: Instant,
    /// Whether the lease was deleted and no candidate has become leader since. The candidate that recreated the lease
    /// waits before it leads, and may crash during that wait.
    lease_recreated: bool,
    counts: Counts,
}

type Shared = Arc<Mutex<World>>;

fn lock(world: &Shared) -> MutexGuard<'_, World> {
    world.lock().unwrap()
}

impl World {
    fn trace(&self, what: impl FnOnce() -> String) {
        if self.verbose {
            println!("{:9.3} {}", self.origin.elapsed().as_secs_f64(), what());
        }
    }

    fn fail(&self, what: &str) -> ! {
        panic!("ROOMPIN_SEED={}: after {:?}: {what}", self.seed, self.origin.elapsed());
    }

    fn leads(&self, candidate: usize) -> bool {
        self.handles[candidate].as_ref().is_some_and(|handle| handle.check().is_ok())
    }

    /// Fails if there has been no leader for too long although a candidate could have taken over.
    fn check_gap(&mut self) {
        let now = Instant::now();
        if (0..CANDIDATES).any(|candidate| self.leads(candidate)) {
            return;
        }
        let since = self.led_until.max(self.unconfirmed_change_at);
        for candidate in 0..CANDIDATES {
            let can_lead =
                self.alive[candidate] && self.fault[candidate] == Fault::None && self.disturbed_until[candidate] <= now;
            if can_lead {
                let gap = now.saturating_duration_since(since.max(self.disturbed_until[candidate]));
                if gap > LEASE_DURATION {
                    self.fail(&format!("no leader for {gap:?}, although candidate {candidate} could have led"));
                }
            }
        }
    }

    /// Marks the candidate as affected by a fault up to the time `until`.
    fn disturb(&mut self, candidate: usize, until: Instant) {
        self.check_gap();
        self.disturbed_until[candidate] = self.disturbed_until[candidate].max(until);
    }

    /// Checks and records a leadership state that a candidate published.
    fn published(&mut self, candidate: usize, state: &State) {
        let now = Instant::now();
        self.trace(|| format!("{candidate}: {state:?}"));
        match state {
            State::Leading { until } if *until > now => {
                if let Some(other) = (0..CANDIDATES).find(|other| *other != candidate && self.leads(*other)) {
                    self.fail(&format!("candidates {candidate} and {other} both lead"));
                }
                // A period without a leader ends here. Check its full length, because `check_gap` has measured it only
                // up to the previous event.
                let since = self.led_until.max(self.unconfirmed_change_at).max(self.disturbed_until[candidate]);
                if self.led_until < now {
                    self.counts.add("leaders", 1);
                    let gap = now.saturating_duration_since(since);
                    if self.fault[candidate] == Fault::None && gap > LEASE_DURATION {
                        self.fail(&format!("no leader for {gap:?} before candidate {candidate} took over"));
                    }
                }
                self.led_until = *until;
                let mine = format!("candidate-{candidate}-");
                if self.stored.as_ref().is_some_and(|found| found.record.holder.starts_with(&mine)) {
                    self.lease_recreated = false;
                }
            }
            _ => {
                if !(0..CANDIDATES).any(|candidate| self.leads(candidate)) {
                    self.led_until = self.led_until.min(now);
                }
            }
        }
    }
}

/// One candidate's client for the lease. A request stays in flight even if its sender stops waiting.
#[derive(Clone)]
struct SimApi {
    world: Shared,
    candidate: usize,
    /// Dropped when the candidate's current process exits.
    epoch: Arc<()>,
}

enum Request {
    Read,
    Write(Record, Option<String>),
}

enum Response {
    Found(Option<Found>),
    Written(String),
    Conflict,
    Error,
}

impl SimApi {
    async fn send(&self, request: Request) -> Response {
        let (response_tx, response_rx) = oneshot::channel();
        let (request_delay, response_delay, arrives, returns, returns_error) = {
            let mut world = lock(&self.world);
            let fault = world.fault[self.candidate];
            let disturbed = Instant::now() + Timing::default().request;
            if fault != Fault::None {
                world.disturb(self.candidate, disturbed);
            }
            let rng = &mut world.rng;
            let mut travel = |slow: bool| Duration::from_millis(rng.random_range(1..if slow { 4000 } else { 50 }));
            let (request_delay, response_delay) = (travel(fault == Fault::Slow), travel(fault == Fault::Slow));
            let half = rng.random_bool(0.5);
            let other_half = rng.random_bool(0.5);
            (
                request_delay,
                response_delay,
                !(fault == Fault::Partition || fault == Fault::LostWrites && half || fault == Fault::Errors && half),
                !(fault == Fault::LostResponses && half),
                fault == Fault::Errors && (half || other_half),
            )
        };
        let (shared, candidate) = (self.world.clone(), self.candidate);
        let waiting = Arc::downgrade(&self.epoch);
        tokio::spawn(async move {
            sleep(request_delay).await;
            let result = if arrives { serve(&shared, candidate, request) } else { Response::Error };
            sleep(response_delay).await;
            if returns_error {
                let _ = response_tx.send(Response::Error);
            } else if arrives && returns && waiting.strong_count() > 0 {
                // If the sender has stopped waiting, it never learns the result of its write.
                let _ = response_tx.send(result);
            } else {
                // No response: the sender waits until it times out.
                sleep(RUN_DURATION).await;
                drop(response_tx);
            }
        });
        response_rx.await.unwrap_or(Response::Error)
    }
}

fn serve(world: &Shared, candidate: usize, request: Request) -> Response {
    let mut world = lock(world);
    match request {
        Request::Read => Response::Found(world.stored.clone()),
        Request::Write(record, version) => {
            if world.stored.as_ref().map(|found| &found.version) != version.as_ref() {
                return Response::Conflict;
            }
            world.version += 1;
            let version = world.version.to_string();
            world.trace(|| format!("{candidate}: version {version} written for {:?}", record.holder));
            world.stored = Some(Found { record, version: version.clone() });
            // The candidate may never learn that this write was applied, unless it goes on to report itself as leader.
            if !world.leads(candidate) {
                world.check_gap();
                let can_lead = world.fault[candidate] == Fault::None && world.frozen_until[candidate] <= Instant::now();
                if !can_lead || !world.alive[candidate] || world.lease_recreated {
                    world.unconfirmed_change_at = Instant::now();
                }
            } else if world.fault[candidate] != Fault::None {
                world.unconfirmed_change_at = Instant::now();
            }
            Response::Written(version)
        }
    }
}

impl LeaseApi for SimApi {
    async fn read(&self) -> Result<Option<Found>, String> {
        match self.send(Request::Read).await {
            Response::Found(found) => Ok(found),
            _ => Err("500".to_owned()),
        }
    }

    async fn write(&self, record: Record, version: Option<String>) -> Result<String, (WriteFailure, String)> {
        match self.send(Request::Write(record, version)).await {
            Response::Written(version) => Ok(version),
            Response::Conflict => Err((WriteFailure::Conflict, "409".to_owned())),
            _ => Err((WriteFailure::Unknown, "500".to_owned())),
        }
    }
}

/// Simulates a reconciler, which checks its leadership and then writes. A write arrives up to 1.9 s later, even if the
/// sender has crashed. On shutdown, waits for the response to the write in flight.
async fn writer(world: Shared, candidate: usize, leadership: Leadership, end: oneshot::Receiver<()>) {
    let mut end = std::pin::pin!(end);
    loop {
        let (pause, travel) = {
            let mut world = lock(&world);
            (world.rng.random_range(50..600), world.rng.random_range(1..1900))
        };
        tokio::select! {
            biased;
            _ = &mut end => return,
            () = sleep(Duration::from_millis(pause)) => {}
        }
        let (arrives, response_rx) = oneshot::channel::<()>();
        let (shared, mine) = (world.clone(), leadership.clone());
        let write = async move {
            {
                let mut world = lock(&shared);
                world.counts.add("writes", 1);
                assert!(mine.check().is_ok());
                if let Some(other) = (0..CANDIDATES).find(|other| *other != candidate && world.leads(*other)) {
                    world.fail(&format!("candidate {candidate} writes while {other} leads"));
                }
            }
            tokio::spawn(async move {
                sleep(Duration::from_millis(travel)).await;
                let world = lock(&shared);
                if let Some(other) = (0..CANDIDATES).find(|other| *other != candidate && world.leads(*other)) {
                    world.fail(&format!("a write of {candidate} arrives after {travel} ms, while {other} leads"));
                }
                drop(world);
                let _ = arrives.send(());
            });
            let _ = response_rx.await;
        };
        let _ = leadership.write(Duration::from_secs(4), write).await;
    }
}

/// Wraps a simulated process so that it can be frozen. A frozen process is not polled, and finds its timers expired
/// when it resumes.
struct Freezable<F> {
    world: Shared,
    candidate: usize,
    inner: Pin<Box<F>>,
    thaw: Option<Pin<Box<Sleep>>>,
}

impl<F: Future> Future for Freezable<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let until = lock(&self.world).frozen_until[self.candidate];
        if Instant::now() < until {
            let mut thaw = Box::pin(sleep_until(until));
            if thaw.as_mut().poll(context).is_pending() {
                self.thaw = Some(thaw);
                return Poll::Pending;
            }
        }
        self.thaw = None;
        self.inner.as_mut().poll(context)
    }
}

/// Starts a candidate process. Returns a sender for a graceful shutdown, and a task handle whose abort simulates a
/// crash.
fn start(world: &Shared, candidate: usize, incarnation: u32) -> (oneshot::Sender<()>, tokio::task::JoinHandle<()>) {
    let (end, ended) = oneshot::channel::<()>();
    let api = SimApi { world: world.clone(), candidate, epoch: Arc::new(()) };
    let clock = world.clone();
    let wall = move || {
        let world = lock(&clock);
        let since = SignedDuration::try_from(world.origin.elapsed()).unwrap();
        Timestamp::from_second(1_800_000_000).unwrap() + since + world.clock_offset[candidate]
    };
    let (elector, leadership) =
        Elector::new(api, format!("candidate-{candidate}-{incarnation}"), Timing::default(), wall);
    {
        let mut world = lock(world);
        world.trace(|| format!("{candidate}: run {incarnation} starts"));
        world.alive[candidate] = true;
        // A new process is not affected by the previous one's freeze or requests. Network faults persist.
        world.disturbed_until[candidate] = Instant::now();
        world.frozen_until[candidate] = Instant::now();
        world.handles[candidate] = Some(leadership.clone());
    }
    // Observes each leadership change at the instant it is published.
    let (mut published, observer) = (leadership.subscribe(), world.clone());
    tokio::spawn(async move {
        while published.changed().await.is_ok() {
            let state = published.borrow_and_update().clone();
            lock(&observer).published(candidate, &state);
        }
    });
    let process = {
        let world = world.clone();
        async move {
            let (stopped, writer_stopped) = oneshot::channel::<()>();
            let run = elector.run(async {
                let _ = writer_stopped.await;
            });
            tokio::pin!(run);
            tokio::select! {
                biased;
                () = &mut run => unreachable!("the elector stopped without a shutdown request"),
                () = writer(world, candidate, leadership, ended) => {}
            }
            let _ = stopped.send(());
            run.await;
        }
    };
    let process = Freezable { world: world.clone(), candidate, inner: Box::pin(process), thaw: None };
    (end, tokio::spawn(process))
}

/// Injects and clears random faults, one after another.
async fn inject_faults(world: Shared) {
    let mut incarnations = [0u32; CANDIDATES];
    let mut processes = Vec::new();
    for candidate in 0..CANDIDATES {
        processes.push(Some(start(&world, candidate, 0)));
        let gap = lock(&world).rng.random_range(0..3000);
        sleep(Duration::from_millis(gap)).await;
    }
    let end = Instant::now() + RUN_DURATION;
    while Instant::now() < end {
        let (wait, candidate, action, length) = {
            let rng = &mut lock(&world).rng;
            (
                rng.random_range(0..12_000),
                rng.random_range(0..CANDIDATES),
                rng.random_range(0..12),
                Duration::from_millis(rng.random_range(100..40_000)),
            )
        };
        sleep(Duration::from_millis(wait)).await;
        let fault = match action {
            0 => Fault::Slow,
            1 => Fault::LostWrites,
            2 => Fault::LostResponses,
            3 => Fault::Errors,
            4 => Fault::Partition,
            _ => Fault::None,
        };
        match action {
            0..=4 => {
                let mut guard = lock(&world);
                guard.check_gap();
                guard.trace(|| format!("{candidate}: {fault:?} for {length:?}"));
                guard.fault[candidate] = fault;
                drop(guard);
                let shared = world.clone();
                tokio::spawn(async move {
                    sleep(length).await;
                    let mut world = lock(&shared);
                    if world.fault[candidate] == fault {
                        world.trace(|| format!("{candidate}: fault cleared"));
                        world.fault[candidate] = Fault::None;
                        let now = Instant::now();
                        world.disturbed_until[candidate] = world.disturbed_until[candidate].max(now);
                    }
                });
            }
            5..=6 => {
                let mut world = lock(&world);
                let thaws = Instant::now() + length;
                world.trace(|| format!("{candidate}: frozen for {length:?}"));
                world.disturb(candidate, thaws + Timing::default().request);
                world.frozen_until[candidate] = thaws;
                if !world.leads(candidate) {
                    // A write in flight may be applied without its sender learning of it in time.
                    world.unconfirmed_change_at =
                        world.unconfirmed_change_at.max(Instant::now() + Duration::from_millis(50));
                }
            }
            7..=8 => {
                let mut world = lock(&world);
                let hours = world.rng.random_range(-48i64..48);
                world.trace(|| format!("{candidate}: clock {hours} h off"));
                world.clock_offset[candidate] = SignedDuration::from_hours(hours);
            }
            9 => {
                // A crash, followed later by a restart.
                if let Some((_, process)) = processes[candidate].take() {
                    let mut guard = lock(&world);
                    guard.check_gap();
                    guard.trace(|| format!("{candidate}: crashes"));
                    process.abort();
                    guard.alive[candidate] = false;
                    if guard.leads(candidate) {
                        guard.led_until = Instant::now();
                    }
                    guard.handles[candidate] = None;
                    // Requests of the crashed process may still arrive.
                    guard.unconfirmed_change_at = Instant::now() + Duration::from_millis(4100);
                }
            }
            10 => {
                if let Some((stop, process)) = processes[candidate].take() {
                    lock(&world).trace(|| format!("{candidate}: shuts down gracefully"));
                    let _ = stop.send(());
                    let _ = process.await;
                    let mut guard = lock(&world);
                    guard.check_gap();
                    guard.alive[candidate] = false;
                    guard.handles[candidate] = None;
                }
            }
            _ => {
                let mut world = lock(&world);
                world.check_gap();
                world.trace(|| "the lease is deleted".to_owned());
                world.stored = None;
                world.lease_recreated = true;
                world.unconfirmed_change_at = Instant::now();
            }
        }
        if processes[candidate].is_none() {
            let downtime = lock(&world).rng.random_range(0..20_000);
            sleep(Duration::from_millis(downtime)).await;
            incarnations[candidate] += 1;
            processes[candidate] = Some(start(&world, candidate, incarnations[candidate]));
        }
    }
    // Once all faults are cleared, a leader must emerge within one lease duration.
    {
        let mut world = lock(&world);
        world.check_gap();
        world.fault = [Fault::None; CANDIDATES];
        let now = Instant::now();
        world.disturbed_until = world.disturbed_until.map(|until| until.max(now));
    }
    let settled = {
        let world = lock(&world);
        world.disturbed_until.iter().copied().max().unwrap().max(world.led_until).max(world.unconfirmed_change_at)
    };
    sleep_until(settled + LEASE_DURATION).await;
    let world = lock(&world);
    if !(0..CANDIDATES).any(|candidate| world.leads(candidate)) {
        world.fail("no leader although all faults are cleared");
    }
}

fn run(seed: u64, verbose: bool) -> Result<Counts, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let now = Instant::now();
        let world = Arc::new(Mutex::new(World {
            seed,
            verbose,
            origin: now,
            rng: StdRng::seed_from_u64(seed),
            stored: None,
            version: 0,
            fault: [Fault::None; CANDIDATES],
            disturbed_until: [now; CANDIDATES],
            alive: [false; CANDIDATES],
            frozen_until: [now; CANDIDATES],
            handles: [None, None],
            clock_offset: [SignedDuration::ZERO; CANDIDATES],
            led_until: now,
            unconfirmed_change_at: now,
            lease_recreated: true,
            counts: Counts::default(),
        }));
        inject_faults(world.clone()).await;
        // A task that finds a violation panics and poisons the lock, which must fail the run.
        let world = world.lock().map_err(|error| error.to_string())?;
        Ok(world.counts.clone())
    })
}

#[test]
fn at_most_one_leader_and_bounded_gap_without_one() {
    run_seeds(run, &[("leaders", 300), ("writes", 10_000)]);
}
