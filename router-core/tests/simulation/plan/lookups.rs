//! Scenarios in which replicas start while their lookups fail or are slow.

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

    /// The replicas start in any order. A source responds to each at once, when it recovers for all, or at any time.
    pub(super) fn sources(&mut self) {
        self.plan.faults.clear();
        // Without another shard, a replica does not wait until the others have discovered this one.
        if self.percent(50) {
            self.plan.shards = 1;
        }
        let recovery = self.rng.random_range(4 * SECOND..6 * SECOND);
        let is_outage = self.percent(50);
        let mut last = 0;

        for host in 0..self.plan.hosts {
            let start = self.rng.random_range(0..3 * SECOND);
            self.fault(start, Fault::Start { host, restored: false });
            for source in 0..2 {
                let times = [start + MS..start + SECOND, recovery..recovery + 300 * MS, start + MS..12 * SECOND];
                let times = times[self.rng.random_range(usize::from(is_outage)..times.len())].clone();
                let at = self.rng.random_range(times);
                self.fault(at, Fault::SourceResponds { host, source });
                last = last.max(at);
                self.rooms(5..15, at..at + 1_500 * MS, at + 3 * SECOND);
            }
        }
        self.plan.end = last + 10 * SECOND;
    }
}
