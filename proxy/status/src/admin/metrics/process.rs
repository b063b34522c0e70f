//! The metrics of the process and of its tokio runtimes.
//!
//! The collector of the `prometheus` crate is not used, because it counts CPU time only in whole seconds.

use std::collections::BTreeMap;

use common::metrics::{Counter, Gauge, IntCounter, IntGauge, IntGaugeVec, as_gauge, raise};
use parking_lot::Mutex;
use procfs::{
    ProcResult, WithCurrentSystemInfo,
    process::{LimitValue, Process},
};
use proxy_base::{liveness::TASKS, local_error, log};
use tokio::runtime::Handle;

common::metrics! {
    pub(super) struct ProcessMetrics {
        /// CPU time used by the proxy, in user and kernel mode.
        cpu: Counter = "process_cpu_seconds_total",
        /// Resident memory (RSS) of the proxy.
        resident: IntGauge = "process_resident_memory_bytes",
        /// Virtual memory size of the proxy.
        virtual_size: IntGauge = "process_virtual_memory_bytes",
        /// Open file descriptors: one per connection, two per tunnel.
        open_fds: IntGauge = "process_open_fds",
        /// Limit on open file descriptors (ulimit -n); 0 if there is none.
        max_fds: IntGauge = "process_max_fds",
        /// Number of threads in the proxy process.
        threads: IntGauge = "process_threads",
        /// Start time of the proxy, in Unix time.
        start: Gauge = "process_start_time_seconds",

        /// Always 1; the label gives the running version.
        build: IntGaugeVec = "roompin_build_info" ["version"],
        /// Log lines dropped because the log was not read fast enough.
        log_dropped: IntCounter = "roompin_log_dropped_total",
        /// Panics in long-running tasks and threads.
        task_panics: IntCounter = "roompin_task_panics_total",
        /// Connections and health checks that failed because this process lacked files, ports, memory or CPU time.
        local_errors: IntCounter = "roompin_local_errors_total",

        /// Worker threads in the tokio runtime.
        workers: IntGaugeVec = "roompin_runtime_workers" ["runtime"],
        /// Tasks that are alive in the tokio runtime.
        tasks: IntGaugeVec = "roompin_runtime_alive_tasks" ["runtime"],
        /// Tasks waiting for a worker; a value that stays above 0 indicates too few CPUs.
        queued: IntGaugeVec = "roompin_runtime_queued_tasks" ["runtime"],
    } with {
        /// The lock also serialises samples, because they increment counters by the difference from their last value.
        runtimes: Mutex<BTreeMap<String, Handle>>,
    }
}

impl ProcessMetrics {
    pub(super) fn watch_runtime(&self, name: &str, runtime: Handle) {
        self.runtimes.lock().insert(name.into(), runtime);
    }

    pub(super) fn sample(&self) {
        let runtimes = self.runtimes.lock();
        for (name, runtime) in runtimes.iter() {
            let metrics = runtime.metrics();
            self.workers.with_label_values(&[name]).set(as_gauge(metrics.num_workers()));
            self.tasks.with_label_values(&[name]).set(as_gauge(metrics.num_alive_tasks()));
            self.queued.with_label_values(&[name]).set(as_gauge(metrics.global_queue_depth()));
        }

        self.build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        raise(&self.log_dropped, log::dropped());
        raise(&self.task_panics, TASKS.panics());
        raise(&self.local_errors, local_error::count());

        if let Err(error) = self.read_proc() {
            tracing::debug!(%error, "cannot read the process metrics");
        }
    }

    fn read_proc(&self) -> ProcResult<()> {
        let process = Process::myself()?;
        let stat = process.stat()?;
        let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;

        self.cpu.inc_by((seconds(stat.utime + stat.stime) - self.cpu.get()).max(0.0));
        self.resident.set(as_gauge(stat.rss_bytes().get()));
        self.virtual_size.set(as_gauge(stat.vsize));
        self.threads.set(stat.num_threads);
        self.open_fds.set(as_gauge(process.fd_count()?));
        self.max_fds.set(match process.limits()?.max_open_files.soft_limit {
            LimitValue::Value(limit) => as_gauge(limit),
            LimitValue::Unlimited => 0,
        });
        self.start.set(procfs::boot_time_secs()? as f64 + seconds(stat.starttime));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use common::metrics::Registry;

    use super::*;

    #[test]
    fn sample_reads_current_process() {
        let metrics = ProcessMetrics::register(&Registry::new());
        metrics.sample();
        assert!(metrics.resident.get() > 1_000_000, "{}", metrics.resident.get());
        assert!(metrics.resident.get() < metrics.virtual_size.get());
        assert!(metrics.threads.get() >= 1);
        assert!(metrics.start.get() > 1.577e9, "{}", metrics.start.get());

        let before = metrics.open_fds.get();
        assert!((3..metrics.max_fds.get()).contains(&before), "{before}");
        let _files: Vec<_> = (0..200).map(|_| File::open("/proc/self/stat").unwrap()).collect();
        metrics.sample();
        let after = metrics.open_fds.get();
        // Other tests in this process also open and close files, so the difference is not exact.
        assert!(after >= before + 100, "{before} {after}");
    }
}
