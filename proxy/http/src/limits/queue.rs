//! Limits the concurrent requests and tunnels per shard and queues the excess (like HAProxy's `maxconn`, `maxqueue` and
//! `timeout queue`).
//!
//! A queued request waits for the shard that it was routed to. Queueing never changes the routing decision.

use std::{collections::VecDeque, sync::Arc};

use dashmap::DashMap;
use parking_lot::{Mutex, MutexGuard};
use proxy_routing::metrics::ShardMetrics;
use router_core::shard::ShardId;
use tokio::sync::oneshot;

/// One queue per shard, created on first use while a limit is configured.
#[derive(Debug, Default)]
pub(crate) struct ShardQueues {
    queues: DashMap<ShardId, Arc<ShardQueue>>,
}

impl ShardQueues {
    /// Requests one of the shard's `limit` permits. If none is free, the request is queued, unless `queue` requests are
    /// already waiting. Requests that started while no limit was configured are not counted. `metrics` returns the
    /// shard's metrics, which track the permits in use.
    pub(crate) fn enter(
        &self,
        shard: ShardId,
        limit: usize,
        queue: usize,
        metrics: impl FnOnce() -> Arc<ShardMetrics>,
    ) -> Admission {
        let shard_queue = Arc::clone(&self.queues.entry(shard).or_default());
        shard_queue.enter(limit, queue, metrics())
    }
}

/// Result of requesting a permit.
#[derive(Debug)]
pub(crate) enum Admission {
    /// A permit was available.
    Granted(ShardPermit),
    /// The request is queued and will receive its permit on this channel. Dropping the receiver leaves the queue.
    Wait(oneshot::Receiver<ShardPermit>),
    /// All permits are in use and the queue is full.
    Full,
}

#[derive(Debug, Default)]
struct ShardQueue {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    taken: usize,
    /// The limit passed with the most recent request. A reload may change it.
    limit: usize,
    waiting: VecDeque<Waiter>,
}

#[derive(Debug)]
struct Waiter {
    sender: oneshot::Sender<ShardPermit>,
    metrics: Arc<ShardMetrics>,
}

impl Waiter {
    fn is_cancelled(&self) -> bool {
        self.sender.is_closed()
    }
}

impl ShardQueue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn enter(self: &Arc<Self>, limit: usize, queue: usize, metrics: Arc<ShardMetrics>) -> Admission {
        let mut state = self.lock();
        state.limit = limit;

        // Do not overtake queued requests, even if a reload has raised the limit.
        if state.taken < limit && state.waiting.iter().all(Waiter::is_cancelled) {
            state.waiting.clear();
            state.taken += 1;
            drop(state);
            return Admission::Granted(ShardPermit::new(self, metrics));
        }

        if state.waiting.len() >= queue {
            state.waiting.retain(|waiting| !waiting.is_cancelled());
        }
        if state.waiting.len() >= queue {
            return Admission::Full;
        }

        let (sender, receiver) = oneshot::channel();
        state.waiting.push_back(Waiter { sender, metrics });
        drop(state);

        self.serve_waiting();
        Admission::Wait(receiver)
    }

    /// Gives free permits to queued requests, in order.
    fn serve_waiting(self: &Arc<Self>) {
        loop {
            let next = {
                let mut state = self.lock();
                if state.taken >= state.limit {
                    return;
                }
                let Some(next) = state.waiting.pop_front() else { return };
                if next.is_cancelled() {
                    continue;
                }

                state.taken += 1;
                next
            };

            // If the receiver was just dropped, `send` returns the permit, which is then dropped and thereby released.
            drop(next.sender.send(ShardPermit::new(self, next.metrics)));
        }
    }
}

/// Permit for one request or tunnel to a shard, released on drop.
#[derive(Debug)]
pub(crate) struct ShardPermit {
    shard_queue: Arc<ShardQueue>,
    metrics: Arc<ShardMetrics>,
}

impl ShardPermit {
    /// Creates a permit. The caller must already have counted it in `State::taken`.
    fn new(shard_queue: &Arc<ShardQueue>, metrics: Arc<ShardMetrics>) -> Self {
        metrics.connections.inc();
        Self { shard_queue: Arc::clone(shard_queue), metrics }
    }
}

impl Drop for ShardPermit {
    fn drop(&mut self) {
        self.metrics.connections.dec();
        self.shard_queue.lock().taken -= 1;
        self.shard_queue.serve_waiting();
    }
}

#[cfg(test)]
mod tests {
    use proxy_routing::metrics::Metrics;

    use super::*;

    const SHARD: ShardId = ShardId(3);

    /// Test queues that all report to the metrics of one shard.
    struct TestQueues(ShardQueues, Arc<ShardMetrics>);

    impl TestQueues {
        fn new() -> Self {
            Self(ShardQueues::default(), Metrics::default().shard(SHARD))
        }

        fn enter(&self, shard: ShardId, limit: usize, queue: usize) -> Admission {
            self.0.enter(shard, limit, queue, || Arc::clone(&self.1))
        }
    }

    impl Drop for TestQueues {
        fn drop(&mut self) {
            assert!(std::thread::panicking() || self.1.connections.get() == 0, "all permits must have been released");
        }
    }

    fn permit(entry: Admission) -> ShardPermit {
        match entry {
            Admission::Granted(permit) => permit,
            other => panic!("{other:?}"),
        }
    }

    fn wait(entry: Admission) -> oneshot::Receiver<ShardPermit> {
        match entry {
            Admission::Wait(wait) => wait,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn queued_requests_are_admitted_in_order() {
        let queues = TestQueues::new();
        let first = permit(queues.enter(SHARD, 1, 2));
        let mut second = wait(queues.enter(SHARD, 1, 2));
        let mut third = wait(queues.enter(SHARD, 1, 2));
        assert!(matches!(queues.enter(SHARD, 1, 2), Admission::Full));
        drop(permit(queues.enter(ShardId(4), 1, 2)));
        assert!(second.try_recv().is_err());
        drop(first);
        let second = second.try_recv().unwrap();
        assert!(third.try_recv().is_err());
        drop(second);
        let third = third.try_recv().unwrap();
        drop(third);
        drop(permit(queues.enter(SHARD, 1, 0)));
    }

    #[test]
    fn cancelled_request_is_skipped_and_frees_its_queue_position() {
        let queues = TestQueues::new();
        let first = permit(queues.enter(SHARD, 1, 2));
        let cancelled = wait(queues.enter(SHARD, 1, 2));
        let given = wait(queues.enter(SHARD, 1, 2));
        drop(cancelled);
        let mut next = wait(queues.enter(SHARD, 1, 2));
        drop(first);
        // The permit was sent to this receiver, which is dropped without reading it.
        drop(given);
        drop(next.try_recv().unwrap());
        drop(permit(queues.enter(SHARD, 1, 0)));
    }

    #[test]
    fn changed_limit_applies_to_queued_requests() {
        let queues = TestQueues::new();
        let permits: Vec<_> = (0..3).map(|_| permit(queues.enter(SHARD, 3, 9))).collect();
        let mut waits: Vec<_> = (0..3).map(|_| wait(queues.enter(SHARD, 3, 9))).collect();
        // The next request raises the limit by two. The requests that were already queued get the new permits first.
        let mut last = wait(queues.enter(SHARD, 5, 9));
        let mut admitted: Vec<_> = waits.iter_mut().filter_map(|wait| wait.try_recv().ok()).collect();
        assert_eq!(admitted.len(), 2);
        // The limit drops. No request is admitted until enough permits have been released.
        let mut latest = wait(queues.enter(SHARD, 1, 9));
        drop(permits);
        assert!(waits.iter_mut().all(|wait| wait.try_recv().is_err()));
        admitted.truncate(1);
        assert!(waits[2].try_recv().is_err());
        admitted.clear();
        drop(waits[2].try_recv().unwrap());
        drop(last.try_recv().unwrap());
        drop(latest.try_recv().unwrap());
    }
}
