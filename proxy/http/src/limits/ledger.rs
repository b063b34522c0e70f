//! Records who holds which resources, and decides whether more work fits. Performs no I/O.

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, HashMap, hash_map::Entry},
    time::Duration,
};

use common::metrics::Label;

use super::{
    cost::{Amounts, Cost, Destination},
    share::{PRESSURE, is_within_share},
    source::Source,
};
use crate::metrics::Budget;

/// The resources that one participant needs. A source's share is never smaller than this, however small the budget is.
const PARTICIPANT: Amounts = [8, 8, 4, 256 * 1024, 1];

/// Time for which a receiver may stall while memory is plentiful, if the data that waits for it is excess data: data
/// that does not fit into the buffers budget.
const MAX_STALL: Duration = Duration::from_secs(60);
/// Fractions of the memory in use between which the allowed stall time shrinks from `MAX_STALL` to zero. Stalled
/// receivers are thus disconnected before memory use starts to limit other sources, at 75 %.
const STALL_LEVELS: [f64; 2] = [0.5, 0.75];
/// Replaces `STALL_LEVELS` for a receiver that still reads, but is behind a congested link. Its call is ended only if
/// memory is almost exhausted.
const READER_STALL_LEVELS: [f64; 2] = [0.8, 0.925];
/// Fraction of the memory in use up to which HTTP requests may hold data beyond the buffers budget. The remaining
/// memory is kept for the excess data of tunnels.
const MAX_EXCESS_LEVEL: f64 = 0.7;

/// A measurement of the memory in use.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemoryUse {
    /// Bytes that this process and the old processes of in-place upgrades use.
    pub bytes: u64,
    /// Fraction of its limit that the process's cgroup uses.
    pub cgroup: f64,
    /// Number of tunnels in the old processes.
    pub old_tunnels: u64,
    /// Bytes in the copies of files.
    pub copies: u64,
}

/// The resources that the process has for clients.
#[derive(Clone, Copy, Debug, Default)]
pub struct Capacity {
    pub connections: u64,
    pub files: u64,
    /// Local ports for each destination address.
    pub ports: u64,
    /// Bytes that the whole process may use.
    pub memory: u64,
}

/// A piece of work and the source that it counts against. Work without a source counts only towards the totals.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Charge {
    pub(super) source: Option<Source>,
    pub(super) cost: Cost,
}

/// The resources in use, in total and by source.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// Number of ledgers that share the limits.
    parts: u64,
    limits: Amounts,
    /// Bytes that the whole process may use.
    memory: u64,
    /// Fraction of the memory that is really in use.
    in_use: f64,
    /// This ledger's share of the memory that no worker has reserved: the copies of files, and the tunnels of old
    /// processes after an in-place upgrade.
    unreserved: u64,
    /// Bytes that have arrived although they do not fit into the buffers budget.
    pub(super) excess: u64,
    /// Utilisation derived from the measured memory. It is a lower bound for the utilisation of the memory and buffers
    /// budgets, in case the estimated costs are too low.
    measured: f64,
    /// Number of addresses of each destination that has more than one, by `Destination::index`.
    pub(super) addresses: BTreeMap<usize, u64>,
    total: Amounts,
    /// Number of transfers, including those that have released their buffers during a pause.
    transfers: u64,
    /// Upstream sockets by [`Destination::index`].
    ports: Vec<u64>,
    /// Only sources that hold something have an entry, so the budgets bound the size of the map.
    sources: HashMap<Source, Amounts>,
}

impl Ledger {
    pub(super) fn part_of(parts: usize) -> Self {
        Self { parts: parts as u64, ..Self::default() }
    }

    /// Adds the totals of another part, and what `source` holds there. All parts have the same limits and measurements.
    pub(super) fn include(&mut self, part: &Self, source: Option<Source>) {
        fn add(sums: &mut [u64], amounts: &[u64]) {
            sums.iter_mut().zip(amounts).for_each(|(sum, amount)| *sum += amount);
        }

        (self.limits, self.memory, self.in_use, self.measured) = (part.limits, part.memory, part.in_use, part.measured);
        self.addresses.extend(&part.addresses);
        self.excess += part.excess;
        self.transfers += part.transfers;
        add(&mut self.total, &part.total);

        self.ports.resize(self.ports.len().max(part.ports.len()), 0);
        add(&mut self.ports, &part.ports);
        if let Some((source, held)) = source.and_then(|source| part.sources.get_key_value(&source)) {
            add(self.sources.entry(*source).or_default(), held);
        }
    }

    /// Returns whether this part uses less than half of its equal share of every budget.
    pub(super) fn is_light(&self) -> bool {
        self.measured < PRESSURE
            && self.total.iter().zip(&self.limits).all(|(used, limit)| used * self.parts * 2 < *limit)
    }

    pub(super) fn set_capacity(&mut self, Capacity { connections, files, ports, memory }: Capacity) {
        self.limits = [connections, files, ports, memory / 2, memory / 5 * 2].map(|limit| limit.max(1));
        self.memory = memory;
    }

    /// Records the measured memory use. Sources are limited to their shares once 75 % of the memory is in use, and the
    /// memory and buffers budgets count as exhausted at 95 %.
    pub(super) fn set_measured_memory(&mut self, MemoryUse { bytes, cgroup, old_tunnels, copies }: MemoryUse) {
        self.in_use = cgroup.max(bytes as f64 / self.memory as f64);
        self.measured = 2.0 * self.in_use - 0.9;

        let tunnel = Cost::upstream(Destination::Relay, false, false).tunnel(true);
        let unreserved = (old_tunnels * u64::from(tunnel.memory) + copies) / self.parts;
        let total = &mut self.total[Budget::Memory.index()];
        *total = total.saturating_sub(self.unreserved) + unreserved;
        self.unreserved = unreserved;
    }

    /// Returns the fraction of the memory that is in use or the fraction that is reserved, whichever is larger. The
    /// measurement alone is not enough, because it lags and may omit socket buffers.
    fn memory_level(&self) -> f64 {
        let reserved = self.total[Budget::Memory.index()] + self.total[Budget::Buffers.index()] + self.excess;
        self.in_use.max(reserved as f64 / self.memory as f64)
    }

    /// Returns whether a request may keep data that does not fit into the buffers budget.
    pub(super) fn allows_excess(&self) -> bool {
        self.memory_level() < MAX_EXCESS_LEVEL
    }

    /// Returns for how long the receiver of excess data may make no progress. The time shrinks as memory fills up, so
    /// the receivers that have stalled longest are disconnected first.
    pub(super) fn stall_timeout(&self, is_reading: bool) -> Duration {
        let [plentiful, scarce] = if is_reading { READER_STALL_LEVELS } else { STALL_LEVELS };
        MAX_STALL.mul_f64(((scarce - self.memory_level()) / (scarce - plentiful)).clamp(0.0, 1.0))
    }

    pub(super) fn has_transfers(&self) -> bool {
        self.total[Budget::Buffers.index()] + self.excess + self.transfers > 0
    }

    /// Returns whether so few transfers are in progress that their socket buffers may exceed their reservations.
    pub(super) fn has_few_transfers(&self) -> bool {
        self.total[Budget::Buffers.index()] * self.parts < self.limit(Budget::Buffers) / 64 && self.measured <= 0.0
    }

    /// Returns the size of a budget.
    pub(super) fn limit(&self, budget: Budget) -> u64 {
        self.limits[budget.index()]
    }

    /// Returns the amount that a source holds.
    pub(super) fn held(&self, source: Source, budget: Budget) -> u64 {
        self.sources.get(&source).map_or(0, |held| held[budget.index()])
    }

    /// Returns the fraction of a budget that is in use. For ports, it is that of the busiest destination.
    pub(super) fn utilisation(&self, budget: Budget) -> f64 {
        match budget {
            Budget::Ports => (0..self.ports.len()).map(|to| self.level(budget, Some(to)).0).fold(0.0, f64::max),
            _ => self.level(budget, None).0,
        }
    }

    /// Returns the utilisation and the size of a budget. `destination` is a `Destination::index`, and matters only for
    /// ports, which are counted per destination.
    fn level(&self, budget: Budget, destination: Option<usize>) -> (f64, u64) {
        let mut used = self.total[budget.index()];
        let mut limit = self.limit(budget);
        if let (Budget::Ports, Some(to)) = (budget, destination) {
            used = self.ports.get(to).copied().unwrap_or(0);
            limit *= self.addresses.get(&to).copied().unwrap_or(1);
        }

        let measured = if matches!(budget, Budget::Memory | Budget::Buffers) { self.measured } else { 0.0 };
        ((used as f64 / limit as f64).max(measured), limit)
    }

    /// Returns the first budget into which new work does not fit.
    pub(super) fn check(&self, Charge { source, cost }: Charge) -> Result<(), Budget> {
        let held = source.and_then(|source| self.sources.get(&source)).copied().unwrap_or_default();
        for (&budget, _) in Budget::ALL.iter().zip(cost.amounts()).filter(|(_, amount)| *amount > 0) {
            let (utilisation, limit) = self.level(budget, cost.upstream.map(Destination::index));
            let held = held[budget.index()];
            let exceeds_share =
                || held >= PARTICIPANT[budget.index()] && !is_within_share(held as f64, limit, utilisation);
            if utilisation >= 1.0 || exceeds_share() {
                return Err(budget);
            }
        }

        Ok(())
    }

    pub(super) fn add(&mut self, charge: Charge) {
        self.apply(charge, u64::saturating_add);
    }

    pub(super) fn remove(&mut self, charge: Charge) {
        self.apply(charge, u64::saturating_sub);
    }

    fn apply(&mut self, Charge { source, cost }: Charge, operation: impl Fn(u64, u64) -> u64) {
        let update = |sums: &mut Amounts| {
            sums.iter_mut().zip(cost.amounts()).for_each(|(sum, amount)| *sum = operation(*sum, amount));
        };

        update(&mut self.total);
        self.transfers = operation(self.transfers, cost.is_transfer.into());

        if let Some(index) = cost.upstream.map(Destination::index) {
            if self.ports.len() <= index {
                self.ports.resize(index + 1, 0);
            }
            self.ports[index] = operation(self.ports[index], 1);
        }

        let Some(source) = source else { return };
        let mut held = match self.sources.entry(source) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => entry.insert_entry(Amounts::default()),
        };
        update(held.get_mut());
        if *held.get() == Amounts::default() {
            held.remove();
        }
    }
}
