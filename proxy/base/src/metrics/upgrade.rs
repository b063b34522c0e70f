//! Metrics for in-place upgrades.

use common::metrics as reg;
use prometheus::{IntCounter, IntGauge, Registry};

/// The `roompin_upgrade_*` metrics.
pub struct UpgradeMetrics {
    /// Failed upgrades, after which this process continued to serve.
    pub failures: IntCounter,
    /// Number of in-place upgrades that preceded this process.
    pub generation: IntGauge,
    /// Old processes that still have connections.
    pub(crate) old_processes: IntGauge,
    /// Open tunnels of the old processes.
    pub(crate) old_tunnels: IntGauge,
}

impl UpgradeMetrics {
    pub(super) fn new(to: &Registry) -> Self {
        Self {
            failures: reg::counter(
                to,
                "roompin_upgrade_failures_total",
                "Failed in-place upgrades, after which this process continued to serve.",
            ),
            generation: reg::gauge(
                to,
                "roompin_upgrade_generation",
                "Number of in-place upgrades that preceded this process.",
            ),
            old_processes: reg::gauge(
                to,
                "roompin_upgrade_old_processes",
                "Old processes on this machine that still have connections.",
            ),
            old_tunnels: reg::gauge(
                to,
                "roompin_upgrade_old_tunnels",
                "Tunnels held open by old processes on this machine. Their rooms stay pinned.",
            ),
        }
    }
}
