//! The values that depend on earlier scrapes: totals that outlast a shard, moving averages and peaks.

use std::collections::HashMap;

/// Number of samples over which an average decays, as `TIME_STATS_SAMPLES` in HAProxy.
const AVERAGE_SAMPLES: f64 = 512.0;

#[derive(Debug, Default)]
pub(super) struct History {
    /// The backend's counters, by name.
    totals: HashMap<String, Total>,
    pub(super) servers: HashMap<String, Load>,
    pub(super) backend: Load,
    pub(super) max_connections: f64,
}

impl History {
    /// Returns the sum of a counter over all shards, including those that have been removed. Prometheus would take a
    /// decrease for a restart, and report the whole sum as new.
    pub(super) fn total<'s>(&mut self, name: &str, shards: impl Iterator<Item = (&'s str, f64)>) -> f64 {
        let total = self.totals.entry(name.to_owned()).or_default();
        let previous = std::mem::take(&mut total.last);

        for (shard, value) in shards {
            // A shard that has been removed and has returned starts at 0 again.
            total.sum += value - previous.get(shard).filter(|&&last| last <= value).unwrap_or(&0.0);
            total.last.insert(shard.to_owned(), value);
        }
        total.sum
    }
}

#[derive(Debug, Default)]
struct Total {
    sum: f64,
    /// Each shard's value at the previous scrape.
    last: HashMap<String, f64>,
}

/// The history of a server or of the backend.
#[derive(Debug, Default)]
pub(super) struct Load {
    /// The connect time and the response time.
    pub(super) times: [Average; 2],
    pub(super) max_sessions: f64,
}

/// An exponential moving average of a histogram's samples.
#[derive(Debug, Default)]
pub(super) struct Average {
    /// The histogram's sum and count at the previous scrape.
    last: (f64, f64),
    /// The sum and the number of the samples, each weighted by its age.
    weighted: (f64, f64),
}

impl Average {
    /// Adds the samples since the previous scrape, as if all had their mean value, and returns the average.
    pub(super) fn update(&mut self, sum: f64, count: f64) -> f64 {
        if count < self.last.1 {
            *self = Self::default();
        }

        let new = count - self.last.1;
        if new > 0.0 {
            let kept = (1.0 - 1.0 / AVERAGE_SAMPLES).powf(new);
            let (mean, weight) = ((sum - self.last.0) / new, AVERAGE_SAMPLES * (1.0 - kept));
            self.weighted = (self.weighted.0 * kept + mean * weight, self.weighted.1 * kept + weight);
            self.last = (sum, count);
        }

        // HAProxy reports 0 before the first sample. Rounding to microseconds keeps the output short.
        if self.weighted.1 > 0.0 { (self.weighted.0 / self.weighted.1 * 1e6).round() / 1e6 } else { 0.0 }
    }
}
