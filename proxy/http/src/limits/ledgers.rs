//! Keeps one [`Ledger`] for each worker, so that workers do not wait for each other while resources are plentiful.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::{Mutex, MutexGuard};

use super::{ledger::Ledger, source::Source};

/// Aligned to avoid false sharing.
#[derive(Debug)]
#[repr(align(128))]
struct Part(Mutex<Ledger>);

/// The resources in use. Every part knows the limits of the whole process.
#[derive(Debug)]
pub(super) struct Ledgers {
    parts: Box<[Part]>,
    /// Number of parts that are not [`Ledger::is_light`]. While it is 0, all work fits.
    heavy: AtomicUsize,
    admission: Mutex<()>,
}

impl Ledgers {
    /// Creates ledgers without capacity.
    pub(super) fn new(workers: usize) -> Self {
        let parts = (0..workers).map(|_| Part(Mutex::new(Ledger::part_of(workers)))).collect();
        Self { parts, heavy: AtomicUsize::new(workers), admission: Mutex::default() }
    }

    pub(super) fn change<T>(&self, part: usize, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut ledger = self.parts[part].0.lock();
        let was_light = ledger.is_light();
        let result = change(&mut ledger);

        match (was_light, ledger.is_light()) {
            (true, false) => _ = self.heavy.fetch_add(1, Relaxed),
            (false, true) => _ = self.heavy.fetch_sub(1, Relaxed),
            _ => {}
        }
        result
    }

    pub(super) fn change_all(&self, change: impl Fn(&mut Ledger)) {
        (0..self.parts.len()).for_each(|part| self.change(part, &change));
    }

    /// Returns whether every budget is certain to be less than half full.
    pub(super) fn is_light(&self) -> bool {
        self.heavy.load(Relaxed) == 0
    }

    /// Returns `None` if any work fits. Otherwise returns a guard that must be held from the check until the work has
    /// been added, so that two workers cannot take the same remainder.
    pub(super) fn lock_if_scarce(&self) -> Option<MutexGuard<'_, ()>> {
        (!self.is_light()).then(|| self.admission.lock())
    }

    /// Returns the sum of all parts, in which only `source` has an entry.
    pub(super) fn sum(&self, source: Option<Source>) -> Ledger {
        let mut sum = Ledger::part_of(1);
        self.parts.iter().for_each(|part| sum.include(&part.0.lock(), source));
        sum
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::{
        limits::{Capacity, Cost, ledger::Charge},
        metrics::Budget,
    };

    #[test]
    fn workers_share_a_lock_only_while_one_has_half_of_its_part() {
        let ledgers = Ledgers::new(4);
        let capacity = Capacity { connections: 80, files: 1000, ports: 1000, memory: 1 << 30 };
        ledgers.change_all(|ledger| ledger.set_capacity(capacity));

        let source = Source::new(Ipv4Addr::new(203, 0, 113, 1).into());
        let charge = Charge { source: Some(source), cost: Cost::CONNECTION };
        (0..36).for_each(|number| ledgers.change(number % 4, |ledger| ledger.add(charge)));
        assert!(ledgers.lock_if_scarce().is_none());

        (0..12).for_each(|_| ledgers.change(3, |ledger| ledger.add(charge)));
        assert!(ledgers.lock_if_scarce().is_some());
        assert_eq!(ledgers.sum(None).utilisation(Budget::Connections), 0.6);
        assert_eq!(ledgers.sum(Some(source)).held(source, Budget::Connections), 48);

        (0..12).for_each(|_| ledgers.change(3, |ledger| ledger.remove(charge)));
        assert!(ledgers.lock_if_scarce().is_none());
    }
}
