//! Metrics for resource budgets and local errors: `roompin_budget_*` and `roompin_local_errors_total`.

use common::metrics as reg;
use prometheus::{GaugeVec, IntCounter, IntGauge, Registry};

use super::{Counters, Label};
use crate::label;

label! {
    /// A resource of which clients can use only a limited amount.
    #[allow(unreachable_pub, reason = "`label!` declares public enums")]
    Budget {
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

/// Metrics for the resources of the process.
pub struct BudgetMetrics {
    utilisation: GaugeVec,
    limit: GaugeVec,
    pub refusals: Counters<Budget>,
    pub waiting: IntGauge,
    pub local_errors: IntCounter,
}

impl BudgetMetrics {
    pub(super) fn new(to: &Registry) -> Self {
        let refusals = reg::counters(
            to,
            "roompin_budget_refusals_total",
            "Connections, requests and transfers that did not fit into a budget or into their source's share of it.",
            &["budget"],
        );

        Self {
            utilisation: reg::float_gauges(
                to,
                "roompin_budget_used_ratio",
                "Fraction of a budget that is in use. From 0.6, the clients that use the most are limited.",
                &["budget"],
            ),
            limit: reg::float_gauges(
                to,
                "roompin_budget_limit",
                "Size of a budget. It is in bytes for memory and buffers, and per destination address for ports.",
                &["budget"],
            ),
            refusals: Counters::new(|budget| refusals.with_label_values(&[budget])),
            waiting: reg::gauge(to, "roompin_budget_waiting_requests", "Requests that are waiting for a budget."),
            local_errors: reg::counter(
                to,
                "roompin_local_errors_total",
                "Connections and health checks that failed because this process lacked files, ports, memory or CPU time.",
            ),
        }
    }

    pub fn set(&self, budget: Budget, utilisation: f64, limit: u64) {
        self.utilisation.with_label_values(&[budget.as_str()]).set(utilisation);
        self.limit.with_label_values(&[budget.as_str()]).set(limit as f64);
    }
}
