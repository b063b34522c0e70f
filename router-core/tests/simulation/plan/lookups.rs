//! Scenarios in which replicas start while they cannot look each other up.

use rand::RngExt;

use super::{Fault, MS, PlanGenerator, SECOND};

impl PlanGenerator {
    /// One replica's lookups work. The others start before or after it, and theirs fail for up to 40 s.
    pub(super) fn lookups(&mut self) {
        self.plan.faults.clear();
        let working = self.host();
        let mut repaired = 10 * SECOND;

        for host in 0..self.plan.hosts {
            let start = self.rng.random_range(0..if host == working { 2 } else { 12 } * SECOND);
            if host != working {
                let until = start + self.rng.random_range(0..40 * SECOND);
                self.fault(0, Fault::LookupsFail { host, until });
                repaired = repaired.max(until);
            }
            self.fault(start + MS, Fault::Start { host, restored: false });
        }

        self.rooms(20..40, SECOND..repaired, repaired + 2 * SECOND);
        self.plan.end = repaired + 8 * SECOND;
    }
}
