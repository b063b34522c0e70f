//! The `roompin_module_*` metrics.

use common::metrics as reg;
use prometheus::{IntCounter, IntGauge, IntGaugeVec, Registry};

pub(super) struct ModuleMetrics {
    pub(super) connected: IntGaugeVec,
    pub(super) records: IntGauge,
    pub(super) bytes: IntGauge,
    pub(super) refused: IntCounter,
    pub(super) refused_calls: IntCounter,
}

impl ModuleMetrics {
    pub(super) fn new(to: &Registry) -> Self {
        Self {
            connected: reg::gauges(
                to,
                "roompin_module_connected",
                "1 if this replica is connected to the shard's module, otherwise 0. Absent without shard_module.",
                &["shard"],
            ),
            records: reg::gauge(to, "roompin_module_records", "Meetings whose rules this replica can restore."),
            bytes: reg::gauge(to, "roompin_module_record_bytes", "Memory used by the records of meetings."),
            refused_calls: reg::counter(
                to,
                "roompin_calls_refused_total",
                "Telephone calls that were refused, because their room may have just lost its rules. A refusal by \
                 a shard module is counted on every replica.",
            ),
            refused: reg::counter(
                to,
                "roompin_module_records_refused_total",
                "Records of meetings that were not stored, because they are too large or do not fit into \
                 shard_module.memory. New meetings can fill only three quarters of it.",
            ),
        }
    }
}
