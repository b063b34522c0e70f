//! Fixed-rate send schedules and latency histograms.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use crate::result::Latency;

/// Upper bound of the histogram. Longer latencies are recorded as this value.
const MAX_LATENCY_US: u64 = 120_000_000;
/// Maximum number of points in [`Latency::curve`].
const MAX_CURVE_POINTS: usize = 100;

/// Send times are rounded up to multiples of this interval, which produces small bursts at high rates. At 20,000
/// messages per second, waking up for each message would cost more than sending it.
const TICK: Duration = Duration::from_micros(200);

/// A fixed-rate schedule whose send times are evenly spaced, except for rounding to [`TICK`]. A message that cannot be
/// sent on time remains pending and keeps its original scheduled time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Schedule {
    start: Instant,
    per_second: f64,
    sent: u64,
}

impl Schedule {
    pub(super) fn new(start: Instant, per_second: f64) -> Self {
        Self { start, per_second, sent: 0 }
    }

    /// Returns the scheduled time of the next message.
    pub(super) fn next(&self) -> Instant {
        let seconds = self.sent as f64 / self.per_second;
        self.start + TICK.mul_f64((seconds / TICK.as_secs_f64() - 1e-6).ceil().max(0.0))
    }

    /// Takes the next message if it is due, and returns its scheduled time.
    pub(super) fn take(&mut self, now: Instant) -> Option<Instant> {
        let next = self.next();
        (next <= now).then(|| {
            self.sent += 1;
            next
        })
    }
}

/// A latency histogram in microseconds, with three significant digits.
#[derive(Clone, Debug)]
pub(crate) struct LatencyHistogram(Histogram<u64>);

impl LatencyHistogram {
    pub(crate) fn new() -> Self {
        Self(Histogram::new_with_bounds(1, MAX_LATENCY_US, 3).expect("invariant: these bounds are valid"))
    }

    pub(crate) fn record(&mut self, time: Duration) {
        self.0.saturating_record(u64::try_from(time.as_micros()).unwrap_or(MAX_LATENCY_US));
    }

    /// Returns the summary for reports.
    pub(crate) fn latency(&self) -> Latency {
        if self.0.is_empty() {
            return Latency::default();
        }
        let at = |percentile| self.0.value_at_percentile(percentile).min(self.0.max());
        // The percentiles are spaced more closely towards the tail, which is the important part of a latency
        // distribution.
        let steps = self.0.iter_quantiles(5).take(MAX_CURVE_POINTS - 1);
        let mut curve: Vec<_> =
            steps.map(|step| (step.quantile_iterated_to() * 100.0, step.value_iterated_to())).collect();
        if curve.last().is_some_and(|last| last.1 < self.0.max()) {
            curve.push((100.0, self.0.max()));
        }
        Latency {
            count: self.0.len(),
            mean_us: self.0.mean(),
            p50_us: at(50.0),
            p90_us: at(90.0),
            p99_us: at(99.0),
            p999_us: at(99.9),
            max_us: self.0.max(),
            curve,
        }
    }
}
