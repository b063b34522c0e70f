//! Waits for conditions.

use std::{fmt::Debug, time::Duration};

use tokio::time::{Instant, sleep};

/// Timeout in real time for any condition. It is generous because tests may share two cores with a compiler.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum timeout in real time for a condition that is awaited on a paused clock.
const MAX_REAL_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum interval between two polls.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Return type of a polled condition: a value on success, or else a description of the observed state.
pub trait PollResult {
    /// The value returned on success.
    type Value;

    /// Converts to a `Result`. `Err` describes the observed state, for the timeout message.
    fn into_result(self) -> Result<Self::Value, String>;
}

impl PollResult for bool {
    type Value = ();

    fn into_result(self) -> Result<(), String> {
        if self { Ok(()) } else { Err("false".to_owned()) }
    }
}

impl<T> PollResult for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.ok_or_else(|| "None".to_owned())
    }
}

impl<T, E: std::fmt::Display> PollResult for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.map_err(|e| e.to_string())
    }
}

/// Polls `predicate` until it succeeds.
///
/// # Panics
/// If it has not succeeded after `limit`, both on the test's clock and in real time, because it may depend on another
/// program. The real limit is between one and five minutes. The message includes the last result.
pub async fn eventually<A: PollResult>(
    description: &str,
    limit: Duration,
    mut predicate: impl AsyncFnMut() -> A,
) -> A::Value {
    let end = Instant::now() + limit;
    let real = std::time::Instant::now() + limit.clamp(WAIT_TIMEOUT, MAX_REAL_TIMEOUT);

    let mut pause = Duration::from_millis(20);
    loop {
        let last = match predicate().await.into_result() {
            Ok(value) => return value,
            Err(last) => last,
        };
        let timed_out = Instant::now() >= end && std::time::Instant::now() >= real;
        assert!(!timed_out, "timed out after {limit:?} waiting until {description}; last result: {last}");
        sleep(pause).await;
        pause = (pause * 2).min(MAX_POLL_INTERVAL);
    }
}

/// Polls until `accept` returns true for the result, and returns that result. Panics with the last result after a
/// minute.
pub async fn poll_until<T: Debug>(what: &str, poll: impl AsyncFn() -> T, accept: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let result = poll().await;
        if accept(&result) {
            return result;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}: {result:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

/// Waits for a condition to become true. Panics with the description `what` after a minute.
pub async fn until(what: &str, met: impl AsyncFn() -> bool) {
    poll_until(what, met, |met| *met).await;
}

/// Awaits `done`, and returns its result together with the total time by which timers fired late during the wait. Tests
/// add this scheduling delay to their deadlines, so that a busy machine is not mistaken for a slow replica.
pub async fn with_scheduling_delay<T>(done: impl Future<Output = T>) -> (T, Duration) {
    const TICK_INTERVAL: Duration = Duration::from_millis(10);
    let mut late = Duration::ZERO;
    tokio::pin!(done);
    loop {
        let asleep = Instant::now();
        tokio::select! {
            biased;
            () = sleep(TICK_INTERVAL) => late += asleep.elapsed().saturating_sub(2 * TICK_INTERVAL),
            done = &mut done => return (done, late),
        }
    }
}
