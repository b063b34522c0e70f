//! Scenarios in which calls are running while the replicas disagree about the shards.

use std::ops::Range;

use rand::RngExt;

use super::{Arrival, BOOTED, Fault, Host, MS, Micros, PlanGenerator, SECOND};

const FAULTS: Range<Micros> = BOOTED + 2 * SECOND..BOOTED + 14 * SECOND;

impl PlanGenerator {
    pub(super) fn calls(&mut self) {
        self.plan.shards = self.rng.random_range(2..=4);
        self.plan.rooms = self.rng.random_range(3..10);
        self.plan.end = FAULTS.end + 12 * SECOND;

        for room in 0..self.plan.rooms {
            self.arrivals(room, BOOTED..BOOTED + SECOND, true);
            self.arrivals(room, FAULTS, true);
            // Jitsi's client sends keep-alive requests, each of which could move the room.
            self.arrivals(room, FAULTS.start..FAULTS.end + SECOND, false);
        }

        for _ in 0..self.rng.random_range(1..=3) {
            let start = self.rng.random_range(FAULTS.start..FAULTS.start + 5 * SECOND);
            let end = self.rng.random_range(start + 2 * SECOND..FAULTS.end);
            self.disturb(start..end);
        }
        self.fault(FAULTS.end, Fault::Recover);
        self.fault(FAULTS.end + MS, Fault::Heal);
    }

    fn arrivals(&mut self, room: usize, when: Range<Micros>, stays: bool) {
        for _ in 0..self.rng.random_range(0..12) {
            let at = self.rng.random_range(when.clone());
            let host = Some(self.host());
            self.plan.arrivals.push(Arrival { at, room, host, stays, until: None });
        }
    }

    fn disturb(&mut self, when: Range<Micros>) {
        let host = self.host();
        let shard = self.rng.random_range(0..self.plan.shards);
        let hosts: Vec<_> = (0..self.plan.hosts).filter(|_| self.percent(65)).collect();

        match self.rng.random_range(0..11) {
            0..=2 => self.cut_off_site(when),
            3 | 4 => hosts.into_iter().for_each(|host| self.unreachable(host, shard, &when)),
            5 => hosts.into_iter().for_each(|host| self.omit(host, shard, &when)),
            6 => {
                for host in 0..self.plan.hosts {
                    (0..self.plan.shards).for_each(|shard| self.omit(host, shard, &when));
                }
            }
            7 => {
                self.omit(host, shard, &when);
                self.fault(when.start + SECOND, Fault::Crash { host, silent: false });
                self.fault(when.start + 2 * SECOND, Fault::Start { host, restored: true });
            }
            8 => {
                self.fault(when.start, Fault::ShardDown { shard });
                self.fault(when.end, Fault::ShardUp { shard });
            }
            9 => {
                for host in 0..self.plan.hosts {
                    let at = self.rng.random_range(when.clone());
                    self.fault(at, Fault::Remove { host, shard: 0 });
                }
            }
            _ => {
                let shard = self.percent(70).then_some(shard);
                self.fault(when.end, Fault::OperatorPin { host, room: 0, shard });
            }
        }
    }

    /// Divides the hosts and the shards between two sites that cannot reach each other.
    fn cut_off_site(&mut self, when: Range<Micros>) {
        let paths = self.partition_paths();
        let (first, _) = paths[0];
        let remote_shards = self.rng.random_range(1..self.plan.shards);

        for host in 0..self.plan.hosts {
            let is_remote = paths.contains(&(first, host));
            let other_site = if is_remote { remote_shards..self.plan.shards } else { 0..remote_shards };
            other_site.for_each(|shard| self.unreachable(host, shard, &when));
        }

        let reset = self.percent(50);
        self.fault(when.start, Fault::Block { paths, reset });
        self.fault(when.end, Fault::Unblock);
    }

    fn unreachable(&mut self, host: Host, shard: usize, when: &Range<Micros>) {
        self.fault(when.start, Fault::ShardUnreachable { host, shard });
        self.fault(when.end, Fault::ShardReachable { host, shard });
    }

    /// Each lookup notices the start and the end of the fault at another time.
    fn omit(&mut self, host: Host, shard: usize, when: &Range<Micros>) {
        let lag = self.rng.random_range(0..SECOND);
        self.fault(when.start + lag, Fault::Listed { host, shard, is_listed: false });
        self.fault(when.end - lag, Fault::Listed { host, shard, is_listed: true });
    }
}
