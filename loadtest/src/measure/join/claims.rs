//! Claim latency, read from the replicas' histograms.

use std::collections::BTreeMap;

use testkit::Metrics;

use crate::launch::Replica;

/// Budget for the p99 of claim latency. It equals a bucket bound of the proxy's histogram, so the comparison is exact.
pub(super) const MAX_P99_MS: f64 = 10.0;

/// Cumulative claim counts by bucket bound in microseconds, summed over all replicas and outcomes.
#[derive(Clone, Debug, Default)]
pub(super) struct Claims(BTreeMap<u64, f64>);

impl Claims {
    pub(super) async fn of(replicas: &[Replica]) -> anyhow::Result<Self> {
        let mut claims = Self::default();
        for replica in replicas {
            claims.add(&replica.metrics().await?);
        }
        Ok(claims)
    }

    fn add(&mut self, metrics: &Metrics) {
        for (labels, count) in metrics.series("roompin_claim_seconds_bucket") {
            if let Some(seconds) = Metrics::label(labels, "le").and_then(|bound| bound.parse::<f64>().ok()) {
                // `+Inf` saturates to `u64::MAX`.
                #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
                let micros = (seconds * 1_000_000.0).round() as u64;
                *self.0.entry(micros).or_default() += count;
            }
        }
    }

    /// Returns the claims added since `before`.
    pub(super) fn since(&self, before: &Self) -> Self {
        let less = |(bound, count): (&u64, &f64)| (*bound, count - before.0.get(bound).copied().unwrap_or(0.0));
        Self(self.0.iter().map(less).collect())
    }

    pub(super) fn count(&self) -> f64 {
        self.0.last_key_value().map_or(0.0, |(_, count)| *count)
    }

    /// Estimates the p99 by linear interpolation within its bucket, like Prometheus. Returns the highest finite bound
    /// if the p99 exceeds it, and `None` without claims.
    pub(super) fn p99_ms(&self) -> Option<f64> {
        let wanted = self.count() * 0.99;
        let (mut low, mut below) = (0.0, 0.0);
        for (&bound, &count) in self.0.iter().filter(|(bound, _)| **bound < u64::MAX) {
            let bound = bound as f64 / 1_000.0;
            if count >= wanted && count > below {
                return Some(low + (bound - low) * (wanted - below) / (count - below));
            }
            (low, below) = (bound, count);
        }
        (self.count() > 0.0).then_some(low)
    }
}
