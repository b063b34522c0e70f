//! Metrics for routes and for the deny and ban list files: `roompin_route_*` and `roompin_list_*`.

use common::metrics as reg;
use prometheus::{IntCounterVec, Registry};

use super::{Label, RequestOutcome, Success};

/// Metrics for routes and list files. A route's series are created on first use, because most combinations of route and
/// outcome never occur.
pub struct RouteMetrics {
    requests: IntCounterVec,
    list_reloads: IntCounterVec,
}

impl RouteMetrics {
    pub(super) fn new(to: &Registry) -> Self {
        let list_reloads = reg::counters(
            to,
            "roompin_list_reloads_total",
            "Reloads of a deny or ban list after its file changed, by result; after an error the old list stays in use.",
            &["list", "result"],
        );
        // These series start at zero, so that `increase()` includes the first error.
        for list in ["front.deny_file", "rooms.banned_file"] {
            for result in Success::ALL {
                list_reloads.with_label_values(&[list, result.as_str()]);
            }
        }

        let requests = reg::counters(
            to,
            "roompin_route_requests_total",
            "Requests handled by a route instead of a shard, by route index and outcome (1xx means WebSocket).",
            &["route", "outcome"],
        );
        Self { requests, list_reloads }
    }

    /// Counts a request of the route with this index.
    pub fn request(&self, route: usize, outcome: RequestOutcome) {
        self.requests.with_label_values(&[route.to_string().as_str(), outcome.as_str()]).inc();
    }

    /// Counts a reload of the list file that `field` names.
    pub fn list_reloaded(&self, field: &str, result: Success) {
        self.list_reloads.with_label_values(&[field, result.as_str()]).inc();
    }
}
