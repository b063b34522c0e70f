//! Executes the steps of the [`Machine`] and publishes the leadership state to the rest of the process.

use std::{future::Future, pin::pin, time::Duration};

use jiff::Timestamp;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    Leadership, State, Timing, Unanswered,
    machine::{Event, Found, Machine, Record, Step, WriteFailure},
};

/// Storage of the lease. Each method sends exactly one request and does not retry.
pub trait LeaseApi: Send + Sync {
    /// Reads the record, bypassing any cache.
    fn read(&self) -> impl Future<Output = Result<Option<Found>, String>> + Send;

    /// Replaces the given version of the record, or creates it if `version` is `None`. Returns the new version.
    fn write(
        &self,
        record: Record,
        version: Option<String>,
    ) -> impl Future<Output = Result<String, (WriteFailure, String)>> + Send;
}

/// A candidate in the election. [`Elector::run`] should run for the lifetime of the process.
pub struct Elector<A> {
    api: A,
    machine: Machine,
    timing: Timing,
    wall_clock: Box<dyn Fn() -> Timestamp + Send>,
    state: watch::Sender<State>,
    unanswered: Unanswered,
    origin: Instant,
    reads: FailureLog,
    writes: FailureLog,
}

impl<A: LeaseApi> Elector<A> {
    /// Creates a candidate and its leadership handle. The identity `me` must never have been used by another process.
    pub fn new(
        api: A,
        me: String,
        timing: Timing,
        wall_clock: impl Fn() -> Timestamp + Send + 'static,
    ) -> (Self, Leadership) {
        let (state, receiver) = watch::channel(State::Following { holder: None });
        let machine = Machine::new(me, timing);
        let leadership = Leadership::new(receiver);
        let unanswered = leadership.unanswered.clone();
        let wall_clock = Box::new(wall_clock);
        let origin = Instant::now();

        let elector = Self {
            api,
            machine,
            timing,
            wall_clock,
            state,
            unanswered,
            origin,
            reads: FailureLog::default(),
            writes: FailureLog::default(),
        };
        (elector, leadership)
    }

    /// Takes part in the election until `shutdown` completes, then releases the lease. All tasks that write to the
    /// cluster must have stopped before `shutdown` completes.
    pub async fn run(mut self, shutdown: impl Future<Output = ()>) {
        let mut shutdown = pin!(shutdown);
        let mut event = Event::Woke;
        loop {
            let step = self.decide(event);
            let execution = self.execute(step);
            tokio::select! {
                biased;
                () = &mut shutdown => break,
                next = execution => match next {
                    Some(next) => event = next,
                    None => return,
                },
            }
        }

        // A write that timed out may still be in flight. Give it time to arrive before releasing the lease, because
        // another candidate can take over immediately after the release.
        let unanswered = *self.unanswered.lock();
        if let Some(at) = unanswered {
            sleep_until(at + self.timing.margin()).await;
        }

        event = Event::Release;
        loop {
            let step = self.decide(event);
            match self.execute(step).await {
                Some(next) => event = next,
                None => return,
            }
        }
    }

    fn decide(&mut self, event: Event) -> Step {
        let now: Duration = self.origin.elapsed();
        let leaving = matches!(event, Event::Release);
        let step = self.machine.handle(now, (self.wall_clock)(), event);

        let state = match self.machine.leads_until() {
            Some(until) => State::Leading { until: self.origin + until },
            None => State::Following { holder: self.machine.holder().map(str::to_owned) },
        };
        let was = self.state.send_replace(state.clone());

        match (&was, &state) {
            (State::Following { .. }, State::Leading { .. }) => tracing::info!("acquired leadership"),
            (State::Leading { .. }, State::Following { .. }) if leaving => {
                tracing::info!("releasing the lease");
            }
            (State::Leading { .. }, State::Following { holder }) => {
                tracing::warn!(holder = holder.as_deref().unwrap_or("none"), "lost leadership");
            }
            (State::Following { holder: was }, State::Following { holder: Some(holder) })
                if was.as_ref() != Some(holder) =>
            {
                if self.machine.is_me(holder) {
                    tracing::info!("created the lease, waiting for any previous leader to stop");
                } else {
                    tracing::info!(holder, "another replica is the leader");
                }
            }
            _ => {}
        }

        step
    }

    /// Executes a step and returns its result, or `None` for [`Step::Done`].
    async fn execute(&mut self, step: Step) -> Option<Event> {
        Some(match step {
            Step::Sleep(time) => {
                sleep(time).await;
                Event::Woke
            }
            Step::Read => {
                let result = timeout(self.timing.request, self.api.read()).await;
                let result = result.unwrap_or_else(|_| Err("request timed out".to_owned()));
                self.reads.record("read", result.as_ref().err());
                Event::Read(result.map_err(|_| ()))
            }
            Step::Write { record, version } => {
                let result = timeout(self.timing.request, self.api.write(record, version)).await;
                let result = result.unwrap_or_else(|_| Err((WriteFailure::Unknown, "request timed out".to_owned())));

                // A conflict only means that another candidate won the race, so it is not logged.
                let error = result.as_ref().err().filter(|(failure, _)| *failure == WriteFailure::Unknown);
                self.writes.record("write", error.map(|(_, why)| why));
                Event::Wrote(result.map_err(|(failure, _)| failure))
            }
            Step::Done => return None,
        })
    }
}

/// Failure log for one kind of request. Reads and writes are tracked separately, because writes can keep failing while
/// reads succeed.
#[derive(Default)]
struct FailureLog {
    /// Number of consecutive failures.
    failures: u32,
    /// The last logged error, so that an outage produces one log line instead of one every two seconds.
    last_logged: Option<String>,
}

impl FailureLog {
    fn record(&mut self, what: &str, error: Option<&String>) {
        let Some(error) = error else {
            self.failures = 0;
            if self.last_logged.take().is_some() {
                tracing::info!("lease {what} succeeded again");
            }
            return;
        };

        self.failures += 1;
        // Log only from the second consecutive failure on. A single failure is harmless, and common on a busy machine.
        if self.failures > 1 && self.last_logged.as_ref() != Some(error) {
            tracing::warn!(error, "failed to {what} the lease");
            self.last_logged = Some(error.clone());
        }
    }
}
