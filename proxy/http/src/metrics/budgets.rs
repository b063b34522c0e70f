//! The `roompin_budget_*` metrics.

use common::metrics::{Counters, GaugeVec, IntGauge, Label};

common::label! {
    /// A resource of which clients can use only a limited amount.
    pub(crate) enum Budget {
        /// Client connections.
        Connections = "connections",
        /// File descriptors of client and upstream sockets.
        Files = "files",
        /// Local ports for connections to one shard or server.
        Ports = "ports",
        /// Bytes for the state of connections and requests.
        Memory = "memory",
        /// Bytes for data in transit, including socket buffers.
        Buffers = "buffers",
    }
}

common::metrics! {
    pub(crate) struct BudgetMetrics {
        /// Fraction of a budget that is in use. From 0.6, the clients that use the most are limited.
        utilisation: GaugeVec = "roompin_budget_used_ratio" ["budget"],
        /// Size of a budget. It is in bytes for memory and buffers, and per destination address for ports.
        limit: GaugeVec = "roompin_budget_limit" ["budget"],
        /// Connections, requests and transfers that did not fit into a budget or into their source's share of it.
        pub(crate) refusals: Counters<Budget> = "roompin_budget_refusals_total" ["budget"],
        /// Requests that are waiting for a budget.
        pub(crate) waiting: IntGauge = "roompin_budget_waiting_requests",
    }
}

impl BudgetMetrics {
    pub(crate) fn set(&self, budget: Budget, utilisation: f64, limit: u64) {
        self.utilisation.with_label_values(&[budget.as_str()]).set(utilisation);
        self.limit.with_label_values(&[budget.as_str()]).set(limit as f64);
    }
}
