//! Detects memory growth and leaked resources in the samples of a soak test.

use std::time::Duration;

use serde::Serialize;
use testkit::Metrics;

/// Tolerated memory growth in MiB per hour, because an allocator may retain freed memory. The effective limit is this
/// value or [`MAX_SHARE_PER_HOUR`] of the resident memory, whichever is larger.
const MAX_MIB_PER_HOUR: f64 = 4.0;
const MAX_SHARE_PER_HOUR: f64 = 0.10;
/// Number of extra file descriptors and tasks that are tolerated, for health checks and DNS lookups in progress.
const MAX_LEFTOVER: u64 = 3;

/// A replica's resource use at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Sample {
    /// Time since the load started.
    pub seconds: f64,
    /// Resident memory.
    pub rss_mib: f64,
    /// Open files.
    pub fds: u64,
    /// Number of tokio tasks.
    pub tasks: u64,
    /// Client connections, tunnels included.
    pub connections: u64,
    /// Number of open tunnels.
    pub tunnels: u64,
    /// Number of pins.
    pub pins: u64,
}

impl Sample {
    pub(super) fn read(at: Duration, metrics: &Metrics) -> Self {
        Self {
            seconds: at.as_secs_f64(),
            rss_mib: metrics.sum("process_resident_memory_bytes", "") / 1_048_576.0,
            fds: metrics.count("process_open_fds"),
            tasks: metrics.count("roompin_runtime_alive_tasks"),
            connections: metrics.count("roompin_connections_open"),
            tunnels: metrics.count("roompin_tunnels_open"),
            pins: metrics.count("roompin_table_entries"),
        }
    }

    /// Formats the sample as a table row.
    pub(super) fn line(&self, replica: usize) -> String {
        let Self { seconds, rss_mib, fds, tasks, connections, tunnels, pins } = self;
        format!(
            "{replica:>7} {seconds:>8.0} {rss_mib:>9.2} {fds:>7} {tasks:>7} {connections:>12} {tunnels:>8} {pins:>7}"
        )
    }

    /// Sets each value to the smaller of its values in the two samples.
    pub(super) fn lower_to(&mut self, other: &Self) {
        *self = Self {
            seconds: self.seconds,
            rss_mib: self.rss_mib.min(other.rss_mib),
            fds: self.fds.min(other.fds),
            tasks: self.tasks.min(other.tasks),
            connections: self.connections.min(other.connections),
            tunnels: self.tunnels.min(other.tunnels),
            pins: self.pins.min(other.pins),
        };
    }

    /// Returns whether the replica has released all resources acquired since `before`.
    pub(super) fn is_back_to(&self, before: &Self) -> bool {
        self.fds <= before.fds && self.tasks <= before.tasks && self.connections == 0 && self.pins == 0
    }
}

/// Header row of the sample table.
pub(super) const TABLE_HEADER: &str = "replica  seconds   RSS MiB   files   tasks  connections  tunnels    pins";

/// A replica's resource use over the whole run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Trend {
    /// Name of the replica.
    pub replica: String,
    /// Resident memory after the first third of the run, from a linear fit over the remaining samples.
    pub rss_mib: f64,
    /// Slope of the linear fit.
    pub mib_per_hour: f64,
    /// Time span of the linear fit.
    pub hours: f64,
    /// Open files before the load.
    pub fds_before: u64,
    /// Open files after the load.
    pub fds_after: u64,
    /// Tasks before the load.
    pub tasks_before: u64,
    /// Tasks after the load.
    pub tasks_after: u64,
    /// Client connections after the load.
    pub connections_after: u64,
    /// Pins after the load.
    pub pins_after: u64,
}

impl Trend {
    pub(super) fn of(replica: String, samples: &[Sample], before: &Sample, after: &Sample) -> Self {
        // Skip the first third of the run, in which one-time allocations happen.
        let steady = &samples[samples.len() / 3..];
        let (rss_mib, mib_per_hour) = line(steady);
        let hours = match steady {
            [first, .., last] => (last.seconds - first.seconds) / 3_600.0,
            _ => 0.0,
        };
        Self {
            replica,
            rss_mib,
            mib_per_hour,
            hours,
            fds_before: before.fds,
            fds_after: after.fds,
            tasks_before: before.tasks,
            tasks_after: after.tasks,
            connections_after: after.connections,
            pins_after: after.pins,
        }
    }

    pub(super) fn summary(&self) -> String {
        let Self { replica, rss_mib, mib_per_hour, fds_before, fds_after, tasks_before, tasks_after, .. } = self;
        format!(
            "{replica}: RSS {rss_mib:.1} MiB after the first third, {mib_per_hour:+.2} MiB/h since; before and after the load \
             {fds_before} and {fds_after} files, {tasks_before} and {tasks_after} tasks"
        )
    }

    /// Returns a description of each detected leak.
    pub(super) fn findings(&self) -> Vec<String> {
        let mut findings = Vec::new();
        let allowed = MAX_MIB_PER_HOUR.max(self.rss_mib * MAX_SHARE_PER_HOUR);
        // In a short run, one small allocation yields a steep slope, so also require a total growth of more than 1 MiB.
        if self.mib_per_hour > allowed && self.mib_per_hour * self.hours > 1.0 {
            let slope = self.mib_per_hour;
            findings.push(format!("{}: memory grows by {slope:.1} MiB/h, the limit is {allowed:.1}", self.replica));
        }
        let left = [
            ("files", self.fds_before, self.fds_after, MAX_LEFTOVER),
            ("tasks", self.tasks_before, self.tasks_after, MAX_LEFTOVER),
            ("client connections", 0, self.connections_after, 0),
            ("pins", 0, self.pins_after, 0),
        ];
        for (what, before, after, allowed) in left {
            if after > before + allowed {
                findings.push(format!("{}: {after} {what} after the load, {before} before it", self.replica));
            }
        }
        findings
    }
}

/// Fits a least-squares line to the memory samples. Returns its value at the first sample and its slope per hour.
fn line(samples: &[Sample]) -> (f64, f64) {
    let n = samples.len() as f64;
    let Some(first) = samples.first() else { return (0.0, 0.0) };
    let mean = |of: fn(&Sample) -> f64| samples.iter().map(of).sum::<f64>() / n;
    let (x, y) = (mean(|sample| sample.seconds), mean(|sample| sample.rss_mib));
    let variance: f64 = samples.iter().map(|sample| (sample.seconds - x).powi(2)).sum();
    let covariance: f64 = samples.iter().map(|sample| (sample.seconds - x) * (sample.rss_mib - y)).sum();
    let slope = if variance > 0.0 { covariance / variance } else { 0.0 };
    (y + slope * (first.seconds - x), slope * 3_600.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trend(rss: impl Fn(f64) -> f64, left: u64) -> Trend {
        let sample = |seconds: f64| Sample {
            seconds,
            rss_mib: rss(seconds),
            fds: 40,
            tasks: 20,
            connections: 0,
            tunnels: 0,
            pins: 0,
        };
        let half_an_hour: Vec<_> = (0..180).map(|n| sample(f64::from(n) * 10.0)).collect();
        let after = Sample { fds: 40 + left, tasks: 20 + left, pins: left, ..sample(0.0) };
        Trend::of("r".into(), &half_an_hour, &sample(0.0), &after)
    }

    #[test]
    fn warm_up_and_oscillation_are_not_leaks() {
        let trend = trend(|at| 40.0 - 20.0 * (-at / 60.0).exp() + (at / 50.0).sin(), 0);
        assert!(trend.mib_per_hour.abs() < 1.0, "{trend:?}");
        assert_eq!(trend.findings(), Vec::<String>::new());
    }

    #[test]
    fn leaks_of_memory_files_tasks_and_pins_are_found() {
        // Memory grows by 5 KiB per second.
        let findings = trend(|at| 40.0 + at * 5.0 / 1_024.0, 4).findings();
        let expected = [
            "r: memory grows by 17.6 MiB/h, the limit is 4.3",
            "r: 44 files after the load, 40 before it",
            "r: 24 tasks after the load, 20 before it",
            "r: 4 pins after the load, 0 before it",
        ];
        assert_eq!(findings, expected);
    }

    #[test]
    fn metrics_are_read() {
        let text = "process_resident_memory_bytes 10485760\nprocess_open_fds 12\nroompin_table_entries 4\n\
                    roompin_runtime_alive_tasks{runtime=\"main\"} 9\nroompin_tunnels_open{shard=\"a\"} 5\n";
        let sample = Sample::read(Duration::from_secs(2), &Metrics(text.to_owned()));
        assert_eq!(sample.line(1), "      1        2     10.00      12       9            0        5       4");
    }
}
