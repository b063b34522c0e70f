//! The `roompin_module_*` metrics.

use common::metrics::{IntCounter, IntGauge, IntGaugeVec};

common::metrics! {
    pub(super) struct ModuleMetrics {
        /// 1 if this replica is connected to the shard's module, otherwise 0. Absent without shard_module.
        pub(super) connected: IntGaugeVec = "roompin_module_connected" ["shard"],
        /// Meetings whose rules this replica can restore.
        pub(super) records: IntGauge = "roompin_module_records",
        /// Memory used by the records of meetings.
        pub(super) bytes: IntGauge = "roompin_module_record_bytes",
        /// Records of meetings that were not stored, because they are too large or do not fit into
        /// shard_module.memory. New meetings can fill only three quarters of it.
        pub(super) refused: IntCounter = "roompin_module_records_refused_total",
        /// Telephone calls that were refused, because their room may have just lost its rules. A refusal by a shard
        /// module is counted on every replica.
        pub(super) refused_calls: IntCounter = "roompin_calls_refused_total",
    }
}
