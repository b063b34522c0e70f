//! The standard `process_*` metrics of Prometheus client libraries, read from `/proc`.
//!
//! The `process` feature of `prometheus` is not used, because it would add `procfs` and its dependencies for six
//! numbers.

use std::fs;

use parking_lot::Mutex;
use prometheus::{
    Counter, Gauge,
    core::{Collector, Desc},
    proto::MetricFamily,
};

/// Clock ticks per second in `/proc/*/stat`. The kernel converts to this unit regardless of its own HZ. It is 100 on
/// every Linux architecture that Rust supports.
const USER_HZ: f64 = 100.0;

/// Collects the CPU, memory and file descriptor usage of this process.
pub(super) struct ProcessCollector {
    cpu: Counter,
    resident: Gauge,
    virtual_size: Gauge,
    open_fds: Gauge,
    max_fds: Gauge,
    threads: Gauge,
    start: Gauge,
    /// Serialises scrapes, because the CPU counter is incremented by the difference from its previous value.
    scrape: Mutex<()>,
}

impl ProcessCollector {
    pub(super) fn new() -> prometheus::Result<Self> {
        Ok(Self {
            cpu: Counter::new("process_cpu_seconds_total", "CPU time used by the proxy, in user and kernel mode.")?,
            resident: Gauge::new("process_resident_memory_bytes", "Resident memory (RSS) of the proxy.")?,
            virtual_size: Gauge::new("process_virtual_memory_bytes", "Virtual memory size of the proxy.")?,
            open_fds: Gauge::new("process_open_fds", "Open file descriptors: one per connection, two per tunnel.")?,
            max_fds: Gauge::new("process_max_fds", "Limit on open file descriptors (ulimit -n); 0 if there is none.")?,
            threads: Gauge::new("process_threads", "Number of threads in the proxy process.")?,
            start: Gauge::new("process_start_time_seconds", "Start time of the proxy, in Unix time.")?,
            scrape: Mutex::new(()),
        })
    }

    fn gauges(&self) -> [&Gauge; 6] {
        [&self.resident, &self.virtual_size, &self.open_fds, &self.max_fds, &self.threads, &self.start]
    }

    fn read(&self) {
        let status = read("status");
        #[allow(clippy::cast_precision_loss, reason = "metrics are floats")]
        let kib = |key| field(&status, key).map_or(0.0, |kib| kib as f64 * 1024.0);
        self.resident.set(kib("VmRSS:"));
        self.virtual_size.set(kib("VmSize:"));

        #[allow(clippy::cast_precision_loss, reason = "metrics are floats")]
        {
            self.threads.set(field(&status, "Threads:").unwrap_or(0) as f64);
            self.max_fds.set(field(&read("limits"), "Max open files").unwrap_or(0) as f64);
            self.open_fds.set(open_fds() as f64);
        }

        let stat = read("stat");
        if let Some(used) = cpu_seconds(&stat) {
            self.cpu.inc_by((used - self.cpu.get()).max(0.0));
        }
        if let Some(start) = start_seconds(&stat, &fs::read_to_string("/proc/stat").unwrap_or_default()) {
            self.start.set(start);
        }
    }
}

impl Collector for ProcessCollector {
    fn desc(&self) -> Vec<&Desc> {
        let gauges = self.gauges().into_iter().flat_map(Collector::desc);
        self.cpu.desc().into_iter().chain(gauges).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let _guard = self.scrape.lock();
        self.read();
        let gauges = self.gauges().into_iter().flat_map(Collector::collect);
        self.cpu.collect().into_iter().chain(gauges).collect()
    }
}

fn read(file: &str) -> String {
    fs::read_to_string(format!("/proc/self/{file}")).unwrap_or_default()
}

/// Returns the first number on the line that starts with `key`.
fn field(text: &str, key: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Returns the fields of `/proc/self/stat` from field 3 on. They follow the command name, which may contain spaces and
/// parentheses.
fn stat_fields(stat: &str) -> impl Iterator<Item = &str> {
    stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace()
}

fn cpu_seconds(stat: &str) -> Option<f64> {
    // Fields 14 and 15: user and kernel time.
    let mut ticks = stat_fields(stat).skip(11).map(str::parse::<f64>);
    Some((ticks.next()?.ok()? + ticks.next()?.ok()?) / USER_HZ)
}

fn start_seconds(stat: &str, system: &str) -> Option<f64> {
    // Field 22: ticks between boot and start.
    let after_boot: f64 = stat_fields(stat).nth(19)?.parse().ok()?;
    let boot = field(system, "btime")?;
    #[allow(clippy::cast_precision_loss, reason = "Unix seconds fit an f64 exactly")]
    Some(boot as f64 + after_boot / USER_HZ)
}

/// Counts open file descriptors. Linux 6.2 and later report the count as the directory's size; older kernels need a
/// listing.
fn open_fds() -> u64 {
    match fs::metadata("/proc/self/fd").map(|dir| dir.len()) {
        Ok(count) if count > 0 => count,
        _ => fs::read_dir("/proc/self/fd").map_or(0, |dir| dir.count() as u64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_parsing_tolerates_parentheses_in_command() {
        let stat = "7 (a) b) (c) S 1 7 7 0 -1 4194560 1 2 3 4 250 150 0 0 20 0 9 0 5000 1 2";
        assert_eq!(cpu_seconds(stat), Some(4.0));
        assert_eq!(start_seconds(stat, "cpu 1 2\nbtime 1700000000\n"), Some(1_700_000_050.0));
        assert_eq!(cpu_seconds("nonsense"), None);
    }

    #[test]
    fn collector_reads_current_process() {
        let collector = ProcessCollector::new().unwrap();
        let families = collector.collect();
        assert_eq!(families.len(), 7);
        assert!(collector.resident.get() > 1e6, "{}", collector.resident.get());
        assert!(collector.resident.get() < collector.virtual_size.get());
        assert!(collector.threads.get() >= 1.0);
        assert!(collector.start.get() > 1.577e9, "{}", collector.start.get());
        let before = collector.open_fds.get();
        assert!(before >= 3.0, "{before}");
        let _files: Vec<_> = (0..50).map(|_| fs::File::open("/proc/self/stat").unwrap()).collect();
        collector.collect();
        let after = collector.open_fds.get();
        // Other tests in this process also open and close files, so the difference is not exact.
        assert!(after >= before + 25.0, "{before} {after}");
    }
}
