//! Records who holds which resources, and decides whether more work fits. Performs no I/O.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap, hash_map::Entry};

use super::{
    cost::{Amounts, Cost, Destination},
    share::is_within_share,
    source::Source,
};
use crate::metrics::{Budget, Label};

/// The needs of one participant. A source's share is never smaller, however small the budget is.
const PARTICIPANT: Amounts = [8, 8, 4, 256 * 1024, 1];

/// The resources that the process has for clients.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Capacity {
    pub(crate) connections: u64,
    pub(crate) files: u64,
    /// Local ports for each destination address.
    pub(crate) ports: u64,
    /// Bytes that the whole process may use.
    pub(crate) memory: u64,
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
    pub(super) capacity: Capacity,
    /// Bytes that the process really uses. This corrects estimates that are too low.
    pub(super) measured_memory: u64,
    /// Number of addresses of the destinations that have several.
    pub(super) addresses: BTreeMap<Destination, u64>,
    total: Amounts,
    ports: BTreeMap<Destination, u64>,
    /// Only sources that hold something have an entry, so the budgets bound the size of the map.
    sources: HashMap<Source, Amounts>,
}

impl Ledger {
    /// Returns the size of a budget.
    pub(super) fn limit(&self, budget: Budget) -> u64 {
        let Capacity { connections, files, ports, memory } = self.capacity;
        [connections, files, ports, memory / 2, memory / 5 * 2][budget.index()].max(1)
    }

    /// Returns the amount that a source holds.
    pub(super) fn held(&self, source: Source, budget: Budget) -> u64 {
        self.sources.get(&source).map_or(0, |held| held[budget.index()])
    }

    /// Returns the fraction of a budget that is in use. For ports, it is that of the busiest destination.
    pub(super) fn utilisation(&self, budget: Budget) -> f64 {
        match budget {
            Budget::Ports => self.ports.keys().map(|to| self.level(budget, Some(*to)).0).fold(0.0, f64::max),
            _ => self.level(budget, None).0,
        }
    }

    /// Returns the utilisation and the size of a budget, for work with this destination.
    fn level(&self, budget: Budget, destination: Option<Destination>) -> (f64, u64) {
        let (mut used, mut limit) = (self.total[budget.index()], self.limit(budget));
        if let (Budget::Ports, Some(to)) = (budget, destination) {
            used = self.ports.get(&to).copied().unwrap_or(0);
            limit *= self.addresses.get(&to).copied().unwrap_or(1);
        }
        let measured = match budget {
            // Pressure starts at 75 % of the process's memory, and the budgets are exhausted at 95 %.
            Budget::Memory | Budget::Buffers => 2.0 * self.measured_memory as f64 / self.capacity.memory as f64 - 0.9,
            _ => 0.0,
        };
        ((used as f64 / limit as f64).max(measured), limit)
    }

    /// Returns the first budget into which new work does not fit.
    pub(super) fn check(&self, Charge { source, cost }: Charge) -> Result<(), Budget> {
        let held = source.and_then(|source| self.sources.get(&source)).copied().unwrap_or_default();
        for (&budget, _) in Budget::ALL.iter().zip(cost.amounts()).filter(|(_, amount)| *amount > 0) {
            let ((utilisation, limit), held) = (self.level(budget, cost.upstream), held[budget.index()]);
            if utilisation >= 1.0
                || (held >= PARTICIPANT[budget.index()] && !is_within_share(held as f64, limit, utilisation))
            {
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
        if let Some(destination) = cost.upstream {
            let ports = self.ports.entry(destination).or_default();
            *ports = operation(*ports, 1);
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
