//! Per-source counters in a fixed amount of memory, implemented as count-min sketches.
//!
//! Each source hashes to one cell in each of four rows, and its count is the minimum of those cells. The count is never
//! too low. It is too high only if other sources collide with the source in all four rows; with 50,000 events from
//! distinct sources, the error is at most a few events. The hash keys are random, so an attacker cannot cause
//! collisions on purpose.

use std::{
    fmt,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use pingora_limits::estimator::Estimator;

use super::Source;

const ROWS: usize = 4;
/// Number of cells per row, which gives 512 KiB per table. Tables are allocated on first use.
const COLUMNS: usize = 16 * 1024;

/// Window over which request rates are averaged. It is about as long as a page load, so that the burst of one page load
/// is not mistaken for a flood.
const REQUEST_PERIOD: Duration = Duration::from_secs(10);

fn table() -> Estimator {
    Estimator::new(ROWS, COLUMNS)
}

fn count(count: isize) -> usize {
    usize::try_from(count).unwrap_or(0)
}

/// Events per source in a sliding window (like HAProxy's `http_req_rate(10s)`): the count of the
/// current period, plus the fraction of the previous period's count that still overlaps the window.
///
/// `pingora_limits::rate::Rate` works the same way, but is not used because its clock can go backwards between threads.
pub(crate) struct SourceRates {
    period: Duration,
    windows: OnceLock<Windows>,
}

struct Windows {
    since: Instant,
    /// Index of the current period, which is counted in `tables[period % 2]`.
    period: AtomicU64,
    tables: [Estimator; 2],
}

impl Default for SourceRates {
    fn default() -> Self {
        Self::new(REQUEST_PERIOD)
    }
}

impl SourceRates {
    pub(super) fn new(period: Duration) -> Self {
        Self { period, windows: OnceLock::new() }
    }

    /// Counts a request, or returns `false` if its source has reached an average of `per_second` requests. Refused
    /// requests are not counted, so a source that exceeds the limit still gets its allowed rate.
    pub(crate) fn admit(&self, source: Source, per_second: usize, now: Instant) -> bool {
        self.admit_if(source, now, |count| count + 1.0 <= per_second as f64 * self.period.as_secs_f64())
    }

    /// Passes the source's count in the current window to `is_allowed`, and counts the event if the result is `true`.
    /// Returns that result.
    pub(super) fn admit_if(&self, source: Source, now: Instant, is_allowed: impl FnOnce(f64) -> bool) -> bool {
        let windows =
            self.windows.get_or_init(|| Windows { since: now, period: AtomicU64::new(0), tables: [table(), table()] });
        let elapsed_fraction = windows.advance_to(now, self.period);

        let [current, previous] = windows.current();
        let before = count(previous.get(source)) as f64 * (1.0 - elapsed_fraction);
        if !is_allowed(count(current.get(source)) as f64 + before) {
            return false;
        }

        current.incr(source, 1);
        true
    }
}

impl Windows {
    /// Starts the period that contains `now`, unless another thread already has. Returns the elapsed fraction of the
    /// period, from 0 to 1.
    fn advance_to(&self, now: Instant, period: Duration) -> f64 {
        let periods = now.saturating_duration_since(self.since).as_secs_f64() / period.as_secs_f64();
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a non-negative period count")]
        let period = periods as u64;

        let last = self.period.load(Ordering::Relaxed);
        if period > last && self.period.compare_exchange(last, period, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
            // The reset may lose a few concurrent increments, once per period.
            self.table(period).reset();
            if period > last + 1 {
                self.table(period + 1).reset();
            }
        }

        periods.fract()
    }

    fn table(&self, period: u64) -> &Estimator {
        &self.tables[usize::from(period % 2 == 1)]
    }

    /// Returns the tables of the current and the previous period.
    fn current(&self) -> [&Estimator; 2] {
        let period = self.period.load(Ordering::Relaxed);
        [self.table(period), self.table(period + 1)]
    }
}

impl fmt::Debug for SourceRates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("requests by source")
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use super::*;

    fn source(number: u32) -> Source {
        Source::new(IpAddr::V4(Ipv4Addr::from_bits(number)))
    }

    fn admitted(rates: &SourceRates, source: Source, tries: usize, now: Instant) -> usize {
        (0..tries).filter(|_| rates.admit(source, 5, now)).count()
    }

    #[test]
    fn rate_limit_applies_over_sliding_ten_second_window() {
        let (rates, start) = (SourceRates::default(), Instant::now());
        let at = |seconds: f64| start + Duration::from_secs_f64(seconds);
        assert_eq!(admitted(&rates, source(1), 100, at(0.0)), 50);
        assert_eq!(admitted(&rates, source(1), 100, at(9.9)), 0);
        assert_eq!(admitted(&rates, source(2), 10, at(9.9)), 10, "other sources are unaffected");
        // A tenth of the previous period has left the window, and with it a tenth of its count.
        assert_eq!(admitted(&rates, source(1), 100, at(11.0)), 5);
        assert_eq!(admitted(&rates, source(1), 100, at(15.0)), 20);
        // No requests for more than two periods.
        assert_eq!(admitted(&rates, source(1), 100, at(47.0)), 50);
        // A slightly older timestamp from another thread does not reset the counts.
        assert_eq!(admitted(&rates, source(1), 100, at(39.9)), 0);
    }

    #[test]
    fn source_within_rate_limit_is_never_refused() {
        let (rates, start) = (SourceRates::default(), Instant::now());
        for request_number in 0..400_u32 {
            let now = start + Duration::from_millis(210) * request_number;
            assert!(rates.admit(source(1), 5, now), "at {request_number}");
        }
    }
}
