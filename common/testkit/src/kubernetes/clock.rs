//! An accelerated test clock that works with a real API server.
//!
//! When the runtime is idle, tokio's paused clock jumps to the next timer, so every request in flight would time out.
//! This clock instead advances in steps with a short real delay between them, and stops while a request is in flight. A
//! simulated hour takes less than a minute.
//!
//! Kubernetes' controllers run in real time, so the clock slows to real time while they lag. It does not stop, because
//! a broken watch looks the same, and needs a timer to reconnect.

use std::{sync::Arc, time::Duration};

use jiff::{SignedDuration, Timestamp};
use parking_lot::{Condvar, Mutex};
use tokio::time::Instant;

/// Simulated time that passes in one step.
const STEP: Duration = Duration::from_millis(250);
/// Real time between two steps.
const STEP_DELAY: Duration = Duration::from_millis(3);
/// Real time after which the clock takes a step although a request is still in flight.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(1);

/// The test's clock: the wall-clock time at its start, plus the time elapsed on tokio's clock.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    epoch: Timestamp,
    started: Instant,
    in_flight: Arc<InFlight>,
}

/// The number of requests in flight, and a signal for its return to zero.
#[derive(Debug, Default)]
struct InFlight {
    count: Mutex<usize>,
    idle: Condvar,
}

/// A guard that stops the clock while a request is in flight.
pub(crate) struct InFlightGuard(Arc<InFlight>);

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let mut count = self.0.count.lock();
        *count -= 1;
        if *count == 0 {
            self.0.idle.notify_one();
        }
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
        *self.in_flight.count.lock() += 1;
        InFlightGuard(self.in_flight.clone())
    }

    /// Advances tokio's paused clock in steps, and no faster than real time while `is_lagging` returns true.
    pub(crate) async fn run(self, is_lagging: impl Fn() -> bool) {
        let mut last_step = std::time::Instant::now();
        loop {
            let in_flight = self.in_flight.clone();
            // While a blocking task runs, tokio serves sockets and does not advance paused time.
            let delay = tokio::task::spawn_blocking(move || {
                sleep_real_time(STEP_DELAY);
                in_flight.idle.wait_while_for(&mut in_flight.count.lock(), |count| *count > 0, IN_FLIGHT_TIMEOUT);
            });
            if delay.await.is_err() {
                return;
            }

            if last_step.elapsed() >= STEP || !is_lagging() {
                tokio::time::sleep(STEP).await;
                last_step = std::time::Instant::now();
            }
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "sleeps in real time, on a thread of its own")]
fn sleep_real_time(time: Duration) {
    std::thread::sleep(time);
}
