//! The resource budgets of the process (connections, files, ports, memory and buffers), and the reservations that
//! connections and requests hold in them.

use std::{
    collections::{HashMap, VecDeque},
    fmt, mem,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use common::metrics::{GaugeGuard, Label};
use parking_lot::{Mutex, MutexGuard};
use proxy_base::log::throttle::LogThrottle;
use router_core::shard_set::ShardSet;
use tokio::time::{sleep, timeout};

use super::{
    cost::{Cost, Destination},
    ledger::{Capacity, Charge, MemoryUse},
    ledgers::Ledgers,
    progress::Progress,
    share::PRESSURE,
    source::Source,
};
use crate::{
    metrics::{Budget, HttpMetrics},
    workers,
};

/// Interval at which the first waiting request of a source checks the budgets again.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// Time for which Linux keeps a local port in use after the proxy has closed the connection before its peer.
const TIME_WAIT: Duration = Duration::from_secs(60);

/// The waiting requests of one source for one destination. Tokio's mutex serves them in order of arrival.
type Queues = HashMap<(Option<Source>, Option<Destination>), Arc<tokio::sync::Mutex<()>>>;

/// Ports of closed connections, with the times at which they become free.
type ClosedPorts = VecDeque<(Instant, Charge)>;

/// Error for work that does not fit into a budget. It has been counted and logged.
#[derive(Clone, Copy, Debug)]
pub struct OverBudget(pub(crate) Budget);

/// The budgets, shared by all workers.
pub struct Budgets {
    ledgers: Ledgers,
    queues: Mutex<Queues>,
    /// One list for each worker.
    time_wait: Box<[Mutex<ClosedPorts>]>,
    /// Number of body parts that transfers have forwarded while any request was waiting for a budget. Waiting requests
    /// watch it to detect that buffers will become free.
    progress: AtomicU64,
    throttles: [LogThrottle; Budget::ALL.len()],
    metrics: Arc<HttpMetrics>,
}

impl Budgets {
    pub fn new(capacity: Capacity, workers: usize, metrics: Arc<HttpMetrics>) -> Arc<Self> {
        let budgets = Self {
            ledgers: Ledgers::new(workers),
            queues: Mutex::default(),
            time_wait: (0..workers).map(|_| Mutex::default()).collect(),
            throttles: Default::default(),
            progress: AtomicU64::new(0),
            metrics,
        };
        budgets.set_capacity(capacity);
        Arc::new(budgets)
    }

    /// Changes the size of the budgets. Work in progress continues even if it no longer fits.
    pub fn set_capacity(&self, capacity: Capacity) {
        self.ledgers.change_all(|ledger| ledger.set_capacity(capacity));
        self.export();
    }

    pub fn set_measured_memory(&self, measured: MemoryUse) {
        self.ledgers.change_all(|ledger| ledger.set_measured_memory(measured));
    }

    /// Returns whether any request other than signalling is in progress, or data waits for a receiver.
    pub fn has_transfers(&self) -> bool {
        self.ledgers.sum(None).has_transfers()
    }

    /// Updates the number of addresses of each shard, releases the ports whose `TIME_WAIT` has ended, and updates the
    /// metrics. Must be called periodically.
    pub fn tick(&self, shards: &ShardSet, now: Instant) {
        let addresses = shards.iter().map(|shard| (Destination::Shard(shard.id).index(), shard.addresses.len() as u64));
        self.ledgers.change(0, |ledger| ledger.addresses = addresses.filter(|(_, count)| *count > 1).collect());

        for (part, closed) in self.time_wait.iter().enumerate() {
            while let Some((_, charge)) = closed.lock().pop_front_if(|(free_at, _)| *free_at <= now) {
                self.ledgers.change(part, |ledger| ledger.remove(charge));
            }
        }

        self.queues.lock().retain(|_, queue| Arc::strong_count(queue) > 1);
        self.export();
    }

    fn export(&self) {
        let ledger = self.ledgers.sum(None);
        for &budget in Budget::ALL {
            self.metrics.budgets.set(budget, ledger.utilisation(budget), ledger.limit(budget));
        }
    }

    pub(crate) fn limit(&self, budget: Budget) -> u64 {
        self.ledgers.sum(None).limit(budget)
    }

    /// Returns whether any of `budgets` is so full that each source is limited to its share of it.
    pub(crate) fn is_under_pressure(&self, budgets: &[Budget]) -> bool {
        !self.ledgers.is_light() && budgets.iter().any(|budget| self.ledgers.sum(None).utilisation(*budget) >= PRESSURE)
    }

    /// Returns the number of open connections of a source.
    pub(crate) fn connections_of(&self, source: Source) -> u64 {
        self.held(source, Budget::Connections)
    }

    fn held(&self, source: Source, budget: Budget) -> u64 {
        self.ledgers.sum(Some(source)).held(source, budget)
    }

    /// Returns the first budget into which `charge` does not fit in place of `replaced`, and a guard to hold until it
    /// has been added.
    fn check(&self, charge: Charge, replaced: Charge) -> (Result<(), Budget>, Option<MutexGuard<'_, ()>>) {
        let Some(guard) = self.ledgers.lock_if_scarce() else { return (Ok(()), None) };

        let mut ledger = self.ledgers.sum(charge.source);
        ledger.remove(replaced);
        (ledger.check(charge), Some(guard))
    }

    /// Reserves resources for new work, or refuses it.
    pub(crate) fn reserve(self: &Arc<Self>, source: Option<Source>, cost: Cost) -> Result<Reservation, OverBudget> {
        self.try_reserve(source, cost).map_err(|budget| self.refuse(source, budget))
    }

    /// Like [`Self::reserve`], but a failure does not count as a refusal.
    pub(crate) fn try_reserve(self: &Arc<Self>, source: Option<Source>, cost: Cost) -> Result<Reservation, Budget> {
        let charge = Charge { source, cost };
        let (fits, _guard) = self.check(charge, Charge::default());
        fits?;

        let part = current_part();
        let may_autotune = self.ledgers.change(part.into(), |ledger| {
            let may_autotune = cost.buffers == 0 || ledger.has_few_transfers();
            ledger.add(charge);
            may_autotune
        });
        Ok(Reservation { budgets: Arc::clone(self), charge, part, may_autotune, excess: 0 })
    }

    /// Like [`Self::reserve`], but waits up to `limit` for the resources. If the memory or buffers budget is the one
    /// that is full, the wait is extended for as long as running transfers make progress.
    pub(crate) async fn wait(
        self: &Arc<Self>,
        source: Option<Source>,
        cost: Cost,
        limit: Duration,
    ) -> Result<Reservation, OverBudget> {
        let _waiting = GaugeGuard::new(&self.metrics.budgets.waiting);
        let queue = Arc::clone(self.queues.lock().entry((source, cost.upstream)).or_default());
        let wait = async {
            let _first = queue.lock().await;
            loop {
                match self.try_reserve(source, cost) {
                    Ok(reservation) => return reservation,
                    Err(_) => sleep(RETRY_INTERVAL).await,
                }
            }
        };

        let mut wait = pin!(wait);
        loop {
            let progress = self.progress.load(Relaxed);
            if let Ok(reservation) = timeout(limit, &mut wait).await {
                return Ok(reservation);
            }

            // Extend a wait for memory only if the source has transfers. Waiting requests hold memory too, and if they
            // alone fill the source's share, no transfer will ever free it.
            let has_transfers = source.is_none_or(|source| self.held(source, Budget::Buffers) > 0);
            let is_advancing = !limit.is_zero() && self.progress.load(Relaxed) != progress;

            match self.try_reserve(source, cost) {
                Err(Budget::Buffers) if is_advancing => {}
                Err(Budget::Memory) if is_advancing && has_transfers => {}
                result => return result.map_err(|budget| self.refuse(source, budget)),
            }
        }
    }

    fn refuse(&self, source: Option<Source>, budget: Budget) -> OverBudget {
        self.metrics.budgets.refusals.inc(budget);
        if let Some(times) = self.throttles[budget.index()].due(Instant::now()) {
            let ledger = self.ledgers.sum(source);
            let (utilisation, limit) = (ledger.utilisation(budget), ledger.limit(budget));
            let held = source.map(|source| ledger.held(source, budget));

            let setting = match budget {
                Budget::Connections => "front.max_connections",
                Budget::Files => "LimitNOFILE, ulimit -n",
                Budget::Ports => "net.ipv4.ip_local_port_range",
                Budget::Memory | Budget::Buffers => "front.memory",
            };

            let source = source.map(tracing::field::display);
            let name = budget.as_str();
            let percent = 100.0 * utilisation;
            tracing::warn!(
                source,
                held,
                limit,
                times,
                "client refused: the {name} budget is {percent:.0}% used ({setting})"
            );
        }

        OverBudget(budget)
    }
}

impl fmt::Debug for Budgets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("budgets")
    }
}

/// Returns the index of the ledger that this thread writes to.
fn current_part() -> u16 {
    u16::try_from(workers::current_index()).unwrap_or(0)
}

/// Resources that a piece of work holds until this value is dropped.
#[derive(Debug)]
pub struct Reservation {
    budgets: Arc<Budgets>,
    charge: Charge,
    /// The ledger that has the charge.
    part: u16,
    /// Whether the kernel may grow the socket's receive buffer by itself (autotuning). A transfer is allowed that only
    /// if few others are in progress.
    pub(crate) may_autotune: bool,
    /// Bytes that are held although they do not fit into the buffers budget.
    excess: u32,
}

impl Reservation {
    pub(crate) fn source(&self) -> Option<Source> {
        self.charge.source
    }

    /// Moves the resources to a new reservation, and leaves this one empty.
    pub(crate) fn take(&mut self) -> Self {
        let charge = mem::take(&mut self.charge);
        let excess = mem::take(&mut self.excess);
        Self { budgets: Arc::clone(&self.budgets), charge, part: self.part, may_autotune: self.may_autotune, excess }
    }

    /// Charges this reservation to another source, and moves it to this thread's ledger. Fails if it does not fit into
    /// that source's share.
    pub(crate) fn assign(&mut self, source: Option<Source>) -> Result<(), OverBudget> {
        let (charge, part) = (Charge { source, ..self.charge }, current_part());
        let is_same_source = source == self.charge.source;
        if is_same_source && part == self.part {
            return Ok(());
        }

        let (fits, _guard) = self.budgets.check(charge, self.charge);
        self.budgets.ledgers.change(part.into(), |ledger| {
            ledger.add(charge);
            ledger.excess += u64::from(self.excess);
        });
        self.remove_from_ledger();
        (self.charge, self.part) = (charge, part);

        if is_same_source { Ok(()) } else { fits.map_err(|budget| self.budgets.refuse(source, budget)) }
    }

    fn remove_from_ledger(&self) {
        self.budgets.ledgers.change(self.part.into(), |ledger| {
            ledger.remove(self.charge);
            ledger.excess -= u64::from(self.excess);
        });
    }

    /// Changes the cost of work that has already been admitted.
    pub(crate) fn set(&mut self, cost: Cost) {
        let before = mem::replace(&mut self.charge.cost, cost);
        self.budgets.ledgers.change(self.part.into(), |ledger| {
            ledger.remove(Charge { cost: before, ..self.charge });
            ledger.add(self.charge);
        });
    }

    /// Merges the reservations of a client connection and an upstream socket into that of a tunnel.
    pub(crate) fn become_tunnel(&mut self, upstream: Self, is_client_tls: bool) {
        let cost = upstream.charge.cost.tunnel(is_client_tls);
        drop(upstream);
        self.set(cost);
    }

    pub(crate) fn has_buffers(&self) -> bool {
        self.charge.cost.buffers > 0 || self.excess > 0
    }

    /// Reserves buffers for data that has already arrived, unless this reservation has buffers. The data occupies
    /// memory in any case, so it may exceed the buffers budget. This fails only if memory as a whole is scarce too.
    pub fn hold_buffers(&mut self, bytes: u32) -> Result<(), OverBudget> {
        if self.has_buffers() {
            return Ok(());
        }

        self.may_autotune = false;
        self.set_buffers(bytes);
        if self.excess == 0 || self.budgets.ledgers.sum(None).allows_excess() {
            return Ok(());
        }

        self.release_buffers();
        Err(self.budgets.refuse(self.source(), Budget::Memory))
    }

    /// Records the number of bytes that wait for their receiver. Bytes that do not fit into the source's share are
    /// recorded as excess instead of being refused. A source whose downloads fill its share therefore does not lose its
    /// calls.
    pub(crate) fn set_buffers(&mut self, bytes: u32) {
        let (before, excess_before) = (self.charge, self.excess);
        let wanted = Charge { cost: Cost { buffers: bytes, ..Cost::default() }, ..before };
        let (fits, _guard) = self.budgets.check(wanted, before);

        self.charge.cost.buffers = if fits.is_ok() { bytes } else { 0 };
        self.excess = bytes - self.charge.cost.buffers;
        self.budgets.ledgers.change(self.part.into(), |ledger| {
            ledger.remove(before);
            ledger.add(self.charge);
            ledger.excess = ledger.excess - u64::from(excess_before) + u64::from(self.excess);
        });
    }

    pub(crate) fn release_buffers(&mut self) {
        if self.has_buffers() {
            self.set_buffers(0);
        }
    }

    /// Fails if the work holds excess data, and its receiver has made no progress for too long.
    pub(crate) fn check_stall(&self, progress: &Progress) -> Result<(), OverBudget> {
        let timeout = || self.budgets.ledgers.sum(None).stall_timeout(progress.is_reading);
        let is_overdue = self.excess > 0 && progress.stalled_for() >= timeout();
        if is_overdue { Err(self.budgets.refuse(self.source(), Budget::Memory)) } else { Ok(()) }
    }

    /// Records that a transfer has forwarded a part of its body, so that its buffers will become free.
    pub(crate) fn record_progress(&self) {
        if self.has_buffers() && self.budgets.metrics.budgets.waiting.get() > 0 {
            self.budgets.progress.fetch_add(1, Relaxed);
        }
    }

    /// Keeps the upstream socket charged to its source for as long as the kernel keeps its port after closing. A source
    /// could otherwise use up the ports by opening and closing tunnels quickly.
    pub(crate) fn charge_time_wait(&self) {
        if self.charge.source.is_some() {
            let charge =
                Charge { cost: Cost { upstream: self.charge.cost.upstream, ..Cost::default() }, ..self.charge };
            self.budgets.ledgers.change(self.part.into(), |ledger| ledger.add(charge));
            self.budgets.time_wait[usize::from(self.part)].lock().push_back((Instant::now() + TIME_WAIT, charge));
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.remove_from_ledger();
    }
}
