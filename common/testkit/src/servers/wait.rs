//! Waits for conditions.

use std::{fmt::Debug, time::Duration};

use tokio::time::{Instant, sleep};

/// Timeout in real time for any condition. It is generous because tests may share two cores with a compiler.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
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
/// If it has not succeeded after `limit` on a paused clock. On the real clock, the limit is at least a minute, because
/// the machine may be busy. The message includes the last result.
pub async fn eventually<A: PollResult>(
    description: &str,
    limit: Duration,
    predicate: impl AsyncFnMut() -> A,
) -> A::Value {
    let started = Instant::now();
    let has_expired = || started.elapsed() >= limit && (started.elapsed() >= WAIT_TIMEOUT || is_clock_paused());
    poll(description, limit, has_expired, predicate).await
}

/// Like [`eventually`], but `limit` is real time even on a paused clock. Use it only to wait for another program.
pub async fn eventually_in_real_time<A: PollResult>(
    description: &str,
    limit: Duration,
    predicate: impl AsyncFnMut() -> A,
) -> A::Value {
    let started = std::time::Instant::now();
    poll(description, limit, || started.elapsed() >= limit, predicate).await
}

async fn poll<A: PollResult>(
    description: &str,
    limit: Duration,
    has_expired: impl Fn() -> bool,
    mut predicate: impl AsyncFnMut() -> A,
) -> A::Value {
    let mut pause = Duration::from_millis(20);
    loop {
        let last = match predicate().await.into_result() {
            Ok(value) => return value,
            Err(last) => last,
        };
        assert!(!has_expired(), "timed out after {limit:?} waiting until {description}; last result: {last}");

        sleep(pause).await;
        pause = (pause * 2).min(MAX_POLL_INTERVAL);
    }
}

/// Returns whether the test has paused tokio's clock.
#[allow(clippy::disallowed_methods, reason = "real time must pass while the runtime does not run")]
pub(crate) fn is_clock_paused() -> bool {
    let before = Instant::now();
    std::thread::sleep(Duration::from_millis(1));
    Instant::now() == before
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "timed out after 10s")]
    async fn wait_fails_when_its_simulated_time_has_passed() {
        let started = Instant::now();
        eventually("12 s have passed", Duration::from_secs(10), async || started.elapsed().as_secs() >= 12).await;
    }

    #[tokio::test(start_paused = true)]
    async fn wait_for_another_program_ignores_simulated_time() {
        let started = Instant::now();
        eventually_in_real_time("two minutes have passed", WAIT_TIMEOUT, async || started.elapsed() > 2 * WAIT_TIMEOUT)
            .await;
    }
}
