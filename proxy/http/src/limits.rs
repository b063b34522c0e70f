//! Resource limits per client, per source address and per shard.
//!
//! This module does the accounting. Callers enforce the limits: connection counts on accept, request rates after the
//! head is read, body rates while the body is read, and shard limits before connecting.

mod budgets;
mod cost;
mod ledger;
mod ledgers;
mod new_rooms;
mod pace;
mod progress;
mod queue;
mod share;
mod source;
mod tables;

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use common::metrics::{IntCounter, IntGauge};
pub(crate) use proxy_base::log::throttle::LogThrottle;

pub(crate) use self::{
    budgets::OverBudget,
    cost::{Cost, Destination, TRANSFER_BYTES},
    new_rooms::{NewRooms, TableLevel},
    pace::BodyPace,
    progress::Progress,
    source::{Source, client_address, hops},
    tables::SourceRates,
};
pub use self::{
    budgets::{Budgets, Reservation},
    ledger::{Capacity, MemoryUse},
};
pub(crate) use crate::limits::queue::{Admission, ShardPermit, ShardQueues};

/// State of the limits, shared by all connections.
#[derive(Debug, Default)]
pub struct Limits {
    pub(crate) requests: SourceRates,
    pub(crate) new_rooms: NewRooms,
    pub(crate) shards: ShardQueues,
    pub(crate) throttles: LogThrottles,
}

/// Throttles for warnings about limits and failures, so that they are logged periodically and not once per client.
#[derive(Debug, Default)]
pub(crate) struct LogThrottles {
    pub(crate) accept: LogThrottle,
    pub(crate) tls: LogThrottle,
    pub(crate) source_rooms: LogThrottle,
    pub(crate) source_connections: LogThrottle,
    pub(crate) source_requests: LogThrottle,
    pub(crate) queue: LogThrottle,
    pub(crate) failed: LogThrottle,
    pub(crate) body: LogThrottle,
    pub(crate) proxy_header: LogThrottle,
    pub(crate) proxy_untrusted: LogThrottle,
}

/// Counts client connections, including tunnels.
#[derive(Clone, Debug)]
pub struct Connections {
    /// One entry per worker.
    worker_loads: Arc<[Arc<WorkerLoad>]>,
}

/// A per-worker handle to the connection counters. Every connection or tunnel holds an `Arc` of its worker's handle, so
/// the strong count measures the worker's load.
#[derive(Debug)]
struct WorkerLoad {
    counts: Arc<Counts>,
}

#[derive(Debug)]
struct Counts {
    open: AtomicUsize,
    open_gauge: IntGauge,
    total_counter: IntCounter,
}

impl Connections {
    /// Creates the counters for `workers` workers. `open_gauge` and `total_counter` export the counts in `/metrics`.
    pub fn new(workers: usize, open_gauge: IntGauge, total_counter: IntCounter) -> Self {
        let counts = Counts { open: AtomicUsize::new(0), open_gauge, total_counter };
        let counts = Arc::new(counts);
        Self { worker_loads: (0..workers).map(|_| Arc::new(WorkerLoad { counts: Arc::clone(&counts) })).collect() }
    }

    fn counts(&self) -> &Counts {
        &self.worker_loads[0].counts
    }

    /// Returns the index of the least loaded worker and a permit for one connection. Round robin would not be enough:
    /// browsers open connections in regular patterns, so one worker could get all the tunnels.
    pub(crate) fn admit(&self, reservation: Reservation) -> (usize, ConnectionPermit) {
        let counts = self.counts();
        counts.open.fetch_add(1, Ordering::Relaxed);
        counts.open_gauge.inc();
        counts.total_counter.inc();

        let loads = &self.worker_loads;
        let worker = (0..loads.len()).min_by_key(|worker| Arc::strong_count(&loads[*worker])).unwrap_or(0);
        (worker, ConnectionPermit { load: Arc::clone(&loads[worker]), reservation })
    }

    /// Returns the number of open connections.
    pub fn open(&self) -> usize {
        self.counts().open.load(Ordering::Relaxed)
    }
}

/// Permit for one client connection, released on drop.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    load: Arc<WorkerLoad>,
    pub(crate) reservation: Reservation,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let counts = &self.load.counts;
        counts.open.fetch_sub(1, Ordering::Relaxed);
        counts.open_gauge.dec();
    }
}
