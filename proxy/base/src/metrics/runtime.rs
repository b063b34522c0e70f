//! Tokio runtime metrics that are available without unstable features.

use common::metrics::gauges;
use parking_lot::Mutex;
use prometheus::{IntGaugeVec, Registry};
use tokio::runtime::Handle;

use super::as_gauge;

/// Metrics for this process's runtimes. They are few and live as long as the process, so none is ever unregistered.
pub(super) struct Runtimes {
    watched: Mutex<Vec<(String, Handle)>>,
    workers: IntGaugeVec,
    tasks: IntGaugeVec,
    queued: IntGaugeVec,
}

impl Runtimes {
    pub(super) fn new(to: &Registry) -> Self {
        let gauges = |name, help| gauges(to, name, help, &["runtime"]);
        Self {
            watched: Mutex::default(),
            workers: gauges("roompin_runtime_workers", "Worker threads in the tokio runtime."),
            tasks: gauges("roompin_runtime_alive_tasks", "Tasks that are alive in the tokio runtime."),
            queued: gauges(
                "roompin_runtime_queued_tasks",
                "Tasks waiting for a worker; a value that stays above 0 indicates too few CPUs.",
            ),
        }
    }

    pub(super) fn watch(&self, name: &str, handle: Handle) {
        let mut watched = self.watched.lock();
        watched.retain(|(known, _)| known != name);
        watched.push((name.into(), handle));
    }

    pub(super) fn sample(&self) {
        for (name, handle) in self.watched.lock().iter() {
            let metrics = handle.metrics();
            self.workers.with_label_values(&[name]).set(as_gauge(metrics.num_workers()));
            self.tasks.with_label_values(&[name]).set(as_gauge(metrics.num_alive_tasks()));
            self.queued.with_label_values(&[name]).set(as_gauge(metrics.global_queue_depth()));
        }
    }
}
