//! The metrics for reloads and in-place upgrades.

use common::metrics::{Counters, IntCounter, IntGauge, Registry, Success};

common::metrics! {
    pub(crate) struct LifecycleMetrics {
        /// Configuration reloads, by result; after an error the previous configuration stays active.
        reloads: Counters<Success> = "roompin_config_reloads_total" ["result"],
        /// 0 if the last reload was refused, so the file on disk differs from the active configuration.
        last_reload: IntGauge = "roompin_config_last_reload_successful",
        /// Failed in-place upgrades, after which this process continued to serve.
        pub(super) upgrade_failures: IntCounter = "roompin_upgrade_failures_total",
        /// Number of in-place upgrades that preceded this process.
        pub(super) generation: IntGauge = "roompin_upgrade_generation",
    }
}

impl LifecycleMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let metrics = Self::register(registry);
        // The process could only start because the configuration file was valid.
        metrics.last_reload.set(1);
        metrics
    }

    pub(super) fn reloaded(&self, succeeded: bool) {
        self.reloads.inc(succeeded.into());
        self.last_reload.set(succeeded.into());
    }
}
