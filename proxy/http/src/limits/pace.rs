//! Enforces a minimum transfer rate for request bodies.

use std::time::{Duration, Instant};

use thiserror::Error;

/// Error for a request body that arrived too slowly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the request body arrived too slowly")]
pub(crate) struct TooSlow;

/// Time budget for receiving a request body: an initial grace period, plus one second for every `per_second` bytes
/// received (like Apache's `RequestReadTimeout body=30,MinRate=500`). Only time spent waiting for the client counts, so
/// backpressure from the shard does not use up the budget.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BodyPace {
    /// Remaining time budget.
    remaining: Duration,
    /// Maximum pause between two parts of the body.
    max_pause: Duration,
    /// Number of bytes that add one second to the budget; never 0.
    per_second: u32,
    waiting_since: Option<Instant>,
}

impl BodyPace {
    pub(crate) fn new(grace: Duration, per_second: u32) -> Self {
        Self { remaining: grace, max_pause: grace, per_second: per_second.max(1), waiting_since: None }
    }

    /// Returns the time allowed for the next part of the body.
    pub(crate) fn remaining(&self) -> Duration {
        self.remaining.min(self.max_pause)
    }

    /// Records that the proxy is waiting for data from the client at `now`.
    pub(crate) fn start_waiting(&mut self, now: Instant) {
        self.waiting_since.get_or_insert(now);
    }

    /// Records that `bytes` bytes were received at `now`.
    ///
    /// # Errors
    /// Fails if the time budget ran out before they arrived.
    pub(crate) fn record_read(&mut self, bytes: usize, now: Instant) -> Result<(), TooSlow> {
        let waited = self.waiting_since.take().map_or(Duration::ZERO, |since| now.saturating_duration_since(since));
        let remaining = self.remaining.checked_sub(waited).ok_or(TooSlow)?;

        // `bytes` is the size of a single read, so the conversion cannot overflow.
        let earned = Duration::from_secs_f64(bytes as f64 / f64::from(self.per_second));
        self.remaining = remaining.saturating_add(earned);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends single bytes with `pause` between them and returns how many are accepted, up to `max`.
    fn accepted_bytes(pause: Duration, max: usize) -> usize {
        let mut pace = BodyPace::new(Duration::from_secs(30), 500);
        let mut now = Instant::now();
        (0..max)
            .take_while(|_| {
                pace.start_waiting(now);
                now += pause;
                pace.record_read(1, now).is_ok()
            })
            .count()
    }

    #[test]
    fn body_times_out_only_below_minimum_rate() {
        // At one byte per second, each byte adds only 2 ms to the budget.
        assert_eq!(accepted_bytes(Duration::from_secs(1), 1_000), 30);
        // A rate of 501 bytes per second never exhausts the budget.
        assert_eq!(accepted_bytes(Duration::from_micros(1_996), 100_000), 100_000);
    }

    #[test]
    fn shard_backpressure_does_not_use_time_budget() {
        let mut pace = BodyPace::new(Duration::from_secs(30), 500);
        let start = Instant::now();
        pace.start_waiting(start);
        assert_eq!(pace.record_read(100, start + Duration::from_secs(29)), Ok(()));
        // The proxy reads nothing for an hour.
        let later = start + Duration::from_secs(3_600);
        assert_eq!(pace.record_read(100, later), Ok(()));
        pace.start_waiting(later);
        pace.start_waiting(later + Duration::from_secs(1));
        assert_eq!(
            pace.record_read(1, later + Duration::from_secs(2)),
            Err(TooSlow),
            "two waits of 31 s in total exceed the budget"
        );
    }
}
