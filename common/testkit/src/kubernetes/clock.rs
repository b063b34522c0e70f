//! An accelerated test clock that works with a real API server.
//!
//! When the runtime is idle, tokio's paused clock jumps to the next timer, so every request in flight would time out.
//! This clock instead advances in steps with a short real delay between them, and stops while a request is in flight. A
//! simulated hour takes less than a minute, and the Kubernetes controllers, which run in real time, keep up.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

/// Simulated time that passes in one step.
const STEP: Duration = Duration::from_millis(250);
/// Real time between two steps.
const STEP_DELAY: Duration = Duration::from_millis(3);
/// Maximum number of times that the clock checks whether the requests in flight have finished before it advances
/// anyway.
const MAX_POLLS: u32 = 1000;

/// The test's clock: the wall-clock time at its start, plus the time elapsed on tokio's clock.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    epoch: Timestamp,
    started: Instant,
    in_flight: Arc<AtomicUsize>,
}

/// A guard that stops the clock while a request is in flight.
pub(crate) struct InFlightGuard(Arc<AtomicUsize>);

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Clock {
    pub(crate) fn start() -> Self {
        Self { epoch: Timestamp::now(), started: Instant::now(), in_flight: Arc::default() }
    }

    pub(crate) fn now(&self) -> Timestamp {
        let elapsed = SignedDuration::try_from(self.started.elapsed()).unwrap_or(SignedDuration::MAX);
        self.epoch.checked_add(elapsed).unwrap_or(Timestamp::MAX)
    }

    /// Stops the clock until the returned guard is dropped.
    pub(crate) fn in_flight(&self) -> InFlightGuard {
        self.in_flight.fetch_add(1, Relaxed);
        InFlightGuard(self.in_flight.clone())
    }

    /// Advances tokio's clock in steps if the test has paused it.
    pub(crate) async fn run(self) {
        let before = Instant::now();
        sleep_real_time(Duration::from_millis(1));
        if Instant::now() != before {
            return;
        }
        loop {
            let in_flight = self.in_flight.clone();
            // While a blocking task runs, tokio serves sockets and does not advance paused time.
            let delay = tokio::task::spawn_blocking(move || {
                sleep_real_time(STEP_DELAY);
                for _ in 0..MAX_POLLS {
                    if in_flight.load(Relaxed) == 0 {
                        return;
                    }
                    sleep_real_time(Duration::from_micros(500));
                }
            });
            if delay.await.is_err() {
                return;
            }
            tokio::time::sleep(STEP).await;
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "sleeps in real time, on a thread of its own")]
fn sleep_real_time(time: Duration) {
    std::thread::sleep(time);
}
