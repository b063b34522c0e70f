//! The scenario of a simulation run, generated from its seed in advance.

mod calls;
mod lookups;

use std::{ops::Range, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use router_core::{
    preference::Preference,
    shard::{Label, Labels, ShardState},
};

use super::{
    faults::Fault,
    world::{Host, MS, Micros, SECOND},
};

/// The kind of scenario, which determines the invariants that must hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// Concurrent first requests, without faults.
    Calm,
    /// Replicas crash, leave, join and restart, one at a time.
    Churn,
    /// Two replicas lose their connection, while the others can reach both.
    Links,
    /// Shards fail for all replicas or for a minority, and operators drain shards.
    Shards,
    /// A network partition that later heals.
    Heal,
    /// Arbitrary overlapping faults, followed by full recovery.
    Chaos,
    /// Calls continue while only some replicas reach or discover their shards.
    Calls,
    /// The tables are too small for all rooms.
    Full,
    /// Pins expire.
    Expiry,
    /// Replicas start in any order while their lookups of each other fail.
    Lookups,
    /// Two sources list one name, and respond to each replica in any order.
    Sources,
    /// Shards are slow, or a large room makes them slow. `load.rs` builds these scenarios.
    Load,
    /// Jicofo or the bridges fail. `meetings.rs` builds these scenarios.
    Meetings,
}

/// A participant who joins a room.
#[derive(Clone, Debug)]
pub(crate) struct Arrival {
    pub(crate) at: Micros,
    pub(crate) room: usize,
    /// The host to connect through, if a replica is running on it.
    pub(crate) host: Option<Host>,
    /// Whether the participant opens a tunnel or only sends a request.
    pub(crate) stays: bool,
    pub(crate) until: Option<Micros>,
}

#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) class: Class,
    /// Whether a split room counts as a failure.
    pub(crate) strict: bool,
    pub(crate) hosts: usize,
    /// Number of replicas that discovery reports.
    pub(crate) expected: usize,
    pub(crate) shards: usize,
    pub(crate) rooms: usize,
    /// Whether a partition blocks only one direction.
    pub(crate) one_way: bool,
    /// Maximum clock skew in milliseconds.
    pub(crate) skew: u64,
    pub(crate) ttl: Duration,
    pub(crate) max_pins: usize,
    /// Range of the keep-alive timeout after which a silent connection is closed.
    pub(crate) keep_alive_timeout: Range<Micros>,
    pub(crate) arrivals: Vec<Arrival>,
    pub(crate) faults: Vec<(Micros, Fault)>,
    pub(crate) end: Micros,
}

impl Plan {
    /// Returns whether shards have releases and regions, and requests have preferences. This holds for a third of the
    /// seeds.
    pub(crate) fn has_preferences(&self) -> bool {
        self.seed.is_multiple_of(3)
    }

    /// Returns the preference of a request for `room` through `host`.
    pub(crate) fn preference(&self, room: usize, host: Host) -> Option<Preference> {
        let preference = Preference { release: label("r", room), region: label("z", host), ..Preference::default() };
        self.has_preferences().then_some(preference)
    }

    /// Returns a shard's release and region, which are assigned round-robin.
    pub(crate) fn labels(&self, shard: usize) -> Labels {
        let labels = Labels { release: label("r", shard), region: label("z", shard / 2), ..Labels::default() };
        if self.has_preferences() { labels } else { Labels::default() }
    }
}

/// Returns one of two labels, depending on the parity of `n`.
fn label(kind: &str, n: usize) -> Option<Label> {
    Label::new(&format!("{kind}{}", n % 2)).ok()
}

/// Time by which all replicas are ready.
pub(crate) const BOOTED: Micros = 2 * SECOND;
/// Interval between membership changes that must not overlap.
const CHANGE_INTERVAL: Micros = 3_500 * MS;

struct PlanGenerator {
    rng: SmallRng,
    plan: Plan,
}

impl Plan {
    pub(crate) fn generate(seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let class = match seed % 20 {
            0..=2 => Class::Calm,
            3..=6 => Class::Calls,
            7..=10 => Class::Churn,
            11..=12 => Class::Links,
            13..=14 => Class::Shards,
            15..=16 => Class::Heal,
            17 => Class::Chaos,
            18 if seed % 40 == 18 => Class::Full,
            18 => Class::Sources,
            _ if seed % 40 == 19 => Class::Expiry,
            _ => Class::Lookups,
        };
        let few = if rng.random_range(0..10) == 0 { rng.random_range(6..=9) } else { rng.random_range(2..=5) };
        let hosts = match class {
            Class::Calm if rng.random_range(0..20) == 0 => rng.random_range(6..=20),
            Class::Chaos if rng.random_range(0..30) == 0 => rng.random_range(6..=20),
            Class::Links | Class::Shards => few.max(3),
            Class::Expiry | Class::Lookups => few.min(3),
            _ => few,
        };
        let mut plan = Self::empty(seed, class, hosts);
        plan.shards = rng.random_range(3..=8);
        if class == Class::Expiry {
            (plan.skew, plan.ttl) = (1_000, Duration::from_secs(12));
        }
        if class == Class::Full {
            plan.max_pins = rng.random_range(10..40);
        }
        let mut generator = PlanGenerator { rng, plan };
        match class {
            Class::Calm | Class::Full | Class::Load | Class::Meetings => generator.calm(),
            Class::Churn => generator.churn(),
            Class::Links => generator.links(),
            Class::Shards => generator.shards(),
            Class::Heal => generator.heal(),
            Class::Chaos => generator.chaos(),
            Class::Calls => generator.calls(),
            Class::Expiry => generator.expiry(),
            Class::Lookups => generator.lookups(),
            Class::Sources => generator.sources(),
        }
        generator.plan
    }

    /// Returns a plan in which the replicas start and nothing else happens.
    pub(crate) fn empty(seed: u64, class: Class, hosts: usize) -> Self {
        let plan = Self {
            seed,
            class,
            strict: !matches!(class, Class::Heal | Class::Chaos | Class::Calls | Class::Full),
            hosts,
            expected: hosts,
            shards: 5,
            rooms: 0,
            one_way: false,
            skew: 5_000,
            ttl: Duration::from_secs(120),
            max_pins: 10_000,
            keep_alive_timeout: 800 * MS..8 * SECOND,
            arrivals: Vec::new(),
            faults: Vec::new(),
            end: 0,
        };
        let mut generator = PlanGenerator { rng: SmallRng::seed_from_u64(!seed), plan };
        for host in 0..hosts {
            let at = generator.rng.random_range(0..300 * MS);
            generator.fault(at, Fault::Start { host, restored: false });
        }
        generator.plan
    }
}

impl PlanGenerator {
    fn fault(&mut self, at: Micros, fault: Fault) {
        self.plan.faults.push((at, fault));
    }

    fn percent(&mut self, percent: u32) -> bool {
        self.rng.random_range(0..100) < percent
    }

    fn host(&mut self) -> Host {
        self.rng.random_range(0..self.plan.hosts)
    }

    /// Adds a room with `firsts` requests within 20 ms of `at`, and `later` more requests before `until`.
    fn room(&mut self, at: Micros, initial_requests: usize, later: usize, until: Micros) {
        let room = self.plan.rooms;
        self.plan.rooms += 1;
        let first = self.host();
        for n in 0..initial_requests {
            let gap = if self.percent(30) { 0 } else { self.rng.random_range(0..20 * MS) };
            let host = Some((first + n) % self.plan.hosts);
            let stays = self.percent(60);
            self.plan.arrivals.push(Arrival { at: at + gap, room, host, stays, until: None });
        }
        for _ in 0..later {
            // Later requests arrive either within 80 ms of the first requests, or at any time before `until`.
            let until = if self.percent(40) { until.min(at + 80 * MS) } else { until };
            let at = if until > at { self.rng.random_range(at..until) } else { at };
            let (host, stays) = (Some(self.host()), self.percent(40));
            self.plan.arrivals.push(Arrival { at, room, host, stays, until: None });
        }
    }

    fn rooms(&mut self, count: Range<usize>, when: Range<Micros>, until: Micros) {
        let count = self.rng.random_range(count);
        self.add_rooms(count, when, until);
    }

    fn add_rooms(&mut self, count: usize, when: Range<Micros>, until: Micros) {
        for _ in 0..count {
            let at = self.rng.random_range(when.clone());
            let (initial_requests, later) = (self.rng.random_range(2..=4), self.rng.random_range(0..=2));
            self.room(at, initial_requests, later, until);
        }
    }

    fn calm(&mut self) {
        self.rooms(30..120, BOOTED..BOOTED + SECOND, BOOTED + 1_200 * MS);
        self.plan.end = BOOTED + 1_800 * MS;
    }

    fn churn(&mut self) {
        let mut at = BOOTED + 500 * MS;
        let mut absent: Vec<Host> = Vec::new();
        let changes = self.rng.random_range(1..=4);
        for _ in 0..changes {
            let present: Vec<_> = (0..self.plan.hosts).filter(|host| !absent.contains(host)).collect();
            let victim = present[self.rng.random_range(0..present.len())];
            match self.rng.random_range(0..8) {
                // This match arm restarts a replica after a crash. The next arm restarts one after a graceful shutdown.
                5 if present.len() > 1 => {
                    let silent = self.percent(30);
                    self.fault(at, Fault::Crash { host: victim, silent });
                    let back = at + self.rng.random_range(50 * MS..1_500 * MS);
                    let restored = self.percent(50);
                    self.fault(back, Fault::Start { host: victim, restored });
                }
                6 | 7 if present.len() > 1 => {
                    self.fault(at, Fault::Leave { host: victim });
                    let quits = at + self.rng.random_range(300 * MS..1_200 * MS);
                    self.fault(quits, Fault::Quit { host: victim });
                    let back = quits + self.rng.random_range(50 * MS..1_000 * MS);
                    let restored = self.percent(50);
                    self.fault(back, Fault::Start { host: victim, restored });
                    self.rooms(5..15, quits - 10 * MS..back + 200 * MS, at + CHANGE_INTERVAL);
                }
                how @ (0 | 1) if present.len() > 1 => {
                    self.fault(at, Fault::Crash { host: victim, silent: how == 1 });
                    absent.push(victim);
                }
                2 if present.len() > 1 => {
                    self.fault(at, Fault::Leave { host: victim });
                    let quits = at + self.rng.random_range(300 * MS..SECOND);
                    self.fault(quits, Fault::Quit { host: victim });
                    absent.push(victim);
                }
                _ => {
                    let back = absent.pop();
                    let host = back.unwrap_or(self.plan.hosts);
                    self.plan.hosts = self.plan.hosts.max(host + 1);
                    let restored = back.is_some() && self.percent(50);
                    self.fault(at, Fault::Start { host, restored });
                }
            }
            // Open rooms just before the change and while it is still propagating.
            self.rooms(10..30, at - 7 * MS..at + 3 * MS, at + CHANGE_INTERVAL);
            self.rooms(10..30, at - 30 * MS..at + 150 * MS, at + CHANGE_INTERVAL);
            self.rooms(5..25, at..at + 2_500 * MS, at + CHANGE_INTERVAL);
            self.rooms(5..20, at + 600 * MS..at + 1_400 * MS, at + CHANGE_INTERVAL);
            at += CHANGE_INTERVAL;
        }
        self.plan.end = at + 1_500 * MS;
    }

    fn links(&mut self) {
        let mut at = BOOTED + 200 * MS;
        for _ in 0..self.rng.random_range(1..=2) {
            let a = self.host();
            let b = (a + self.rng.random_range(1..self.plan.hosts)) % self.plan.hosts;
            let duration = self.rng.random_range(50 * MS..2 * SECOND);
            self.fault(at, Fault::Block { paths: vec![(a, b), (b, a)], reset: true });
            self.fault(at + duration, Fault::Unblock);
            self.rooms(10..40, at - 20 * MS..at + duration + 100 * MS, at + CHANGE_INTERVAL);
            self.rooms(10..30, at - 8 * MS..at + 5 * MS, at + CHANGE_INTERVAL);
            at += CHANGE_INTERVAL;
        }
        self.plan.end = at + 2 * SECOND;
    }

    fn shards(&mut self) {
        let mut at = BOOTED + 400 * MS;
        self.add_rooms(15, BOOTED..at, at + 4 * SECOND);
        for _ in 0..self.rng.random_range(1..=2) {
            let shard = self.rng.random_range(0..self.plan.shards);
            let duration = self.rng.random_range(SECOND..4 * SECOND);
            match self.rng.random_range(0..3) {
                0 => {
                    self.fault(at, Fault::ShardDown { shard });
                    self.fault(at + duration, Fault::ShardUp { shard });
                }
                1 => {
                    // The shard is unreachable from a strict minority of the hosts.
                    let max_minority = (self.plan.hosts - 1) / 2;
                    let first = self.host();
                    for n in 0..self.rng.random_range(1..=max_minority) {
                        let host = (first + n) % self.plan.hosts;
                        self.fault(at, Fault::ShardUnreachable { host, shard });
                        self.fault(at + duration, Fault::ShardReachable { host, shard });
                    }
                }
                _ => {
                    let (host, again) = (self.host(), self.host());
                    self.fault(at, Fault::Override { host, shard, state: Some(ShardState::Draining) });
                    self.fault(at + duration, Fault::Override { host: again, shard, state: None });
                }
            }
            self.rooms(15..40, at..at + 4 * SECOND, at + 5 * SECOND);
            at += 5 * SECOND;
        }
        self.plan.end = at + 3 * SECOND;
    }

    /// Splits the hosts into two sides and returns the paths to block between them.
    fn partition_paths(&mut self) -> Vec<(Host, Host)> {
        let hosts = self.plan.hosts;
        let mut side: Vec<bool> = (0..hosts).map(|_| self.rng.random_range(0..2) == 0).collect();
        let (a, b) = (self.host(), self.rng.random_range(1..hosts));
        side[a] = true;
        side[(a + b) % hosts] = false;
        let one_way = self.percent(20);
        self.plan.one_way |= one_way;
        let pairs = (0..hosts).flat_map(|a| (0..hosts).map(move |b| (a, b)));
        let across = pairs.filter(|&(a, b)| side[a] && !side[b]);
        across.flat_map(|(a, b)| [(a, b), (b, a)].into_iter().take(if one_way { 1 } else { 2 })).collect()
    }

    fn heal(&mut self) {
        self.rooms(2..10, BOOTED..BOOTED + 500 * MS, BOOTED + 4 * SECOND);
        let at = BOOTED + 600 * MS;
        let duration = self.rng.random_range(SECOND..6 * SECOND);
        let heals = at + duration;
        let (paths, reset) = (self.partition_paths(), self.percent(50));
        self.fault(at, Fault::Block { paths, reset });
        for _ in 0..self.rng.random_range(10..40) {
            let room = self.plan.rooms;
            self.plan.rooms += 1;
            for _ in 0..self.rng.random_range(1..=6) {
                // No participant arrives shortly before the partition heals, so that the tunnel counts are stable
                // during the tally.
                let arrives = self.rng.random_range(at..(heals - 600 * MS));
                let (host, stays) = (Some(self.host()), self.percent(85));
                self.plan.arrivals.push(Arrival { at: arrives, room, host, stays, until: None });
            }
        }
        self.fault(heals, Fault::Heal);
        self.rooms(2..10, heals + 3_500 * MS..heals + 5 * SECOND, heals + 5_500 * MS);
        self.plan.end = heals + 9 * SECOND;
    }

    fn expiry(&mut self) {
        self.rooms(10..25, BOOTED..BOOTED + 4 * SECOND, BOOTED + 5 * SECOND);
        let last = BOOTED + 24 * SECOND;
        for n in 0..self.plan.arrivals.len() {
            self.plan.arrivals[n].until = Some(self.rng.random_range(BOOTED + 5 * SECOND..last));
        }
        if self.plan.hosts == 3 && self.percent(50) {
            let (at, host) = (self.rng.random_range(BOOTED..last), self.host());
            self.fault(at, Fault::Crash { host, silent: false });
            self.fault(at + 5 * SECOND, Fault::Start { host, restored: true });
        }
        // Allow for the TTL, two usage broadcasts and clock skew.
        self.plan.end = last + (12 + 8 + 4) * SECOND;
    }

    fn chaos(&mut self) {
        let recovery = BOOTED + self.rng.random_range(3 * SECOND..8 * SECOND);
        for _ in 0..self.rng.random_range(2..=8) {
            let at = self.rng.random_range(0..recovery);
            let duration = self.rng.random_range(20 * MS..4 * SECOND);
            let (host, other) = (self.host(), self.host());
            let shard = self.rng.random_range(0..self.plan.shards);
            match self.rng.random_range(0..10) {
                8 if host != other => {
                    let duration = duration.min(recovery - at);
                    self.fault(at, Fault::Overflow { host, other, duration });
                }
                0 => {
                    let silent = self.percent(40);
                    let restored = self.percent(50);
                    self.fault(at, Fault::Crash { host, silent });
                    self.fault((at + duration).min(recovery), Fault::Start { host, restored });
                }
                1 => {
                    self.fault(at, Fault::Leave { host });
                    let quits = (at + self.rng.random_range(0..SECOND)).min(recovery);
                    self.fault(quits, Fault::Quit { host });
                    self.fault((quits + duration).min(recovery), Fault::Start { host, restored: false });
                }
                2 | 3 => {
                    let (paths, reset) = (self.partition_paths(), self.percent(50));
                    self.fault(at, Fault::Block { paths, reset });
                    self.fault((at + duration).min(recovery), Fault::Unblock);
                }
                4 if host != other => {
                    let reset = self.percent(50);
                    self.fault(at, Fault::Block { paths: vec![(host, other)], reset });
                    self.fault((at + duration).min(recovery), Fault::Unblock);
                }
                5 if host != other => {
                    let extra = self.rng.random_range(10 * MS..200 * MS);
                    self.fault(at, Fault::Slow { paths: vec![(host, other), (other, host)], extra });
                }
                6 => {
                    self.fault(at, Fault::ShardDown { shard });
                    self.fault((at + duration).min(recovery), Fault::ShardUp { shard });
                }
                7 => {
                    self.fault(at, Fault::ShardUnreachable { host, shard });
                    self.fault((at + duration).min(recovery), Fault::ShardReachable { host, shard });
                }
                _ => {
                    let state = if self.percent(70) { Some(ShardState::Draining) } else { None };
                    self.fault(at, Fault::Override { host, shard, state });
                    self.fault((at + duration).min(recovery), Fault::Override { host: other, shard, state: None });
                }
            }
        }
        let count = self.rng.random_range(20..60);
        let begin = if self.percent(30) { 100 * MS } else { SECOND };
        self.add_rooms(count, begin..recovery, recovery);
        self.fault(recovery, Fault::Recover);
        self.fault(recovery + MS, Fault::Heal);
        self.plan.end = recovery + 12 * SECOND;
    }
}
