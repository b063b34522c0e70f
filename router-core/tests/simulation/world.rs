//! The simulation's clock, event queue and main loop.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use router_core::{
    cluster::{Input, Lane, ReplicaId},
    time::Timestamp,
};

use super::{
    check::Check,
    clients::Clients,
    faults::Fault,
    net::Net,
    plan::Plan,
    replica::{ActualShard, Replica},
};

/// Time in microseconds.
pub(crate) type Micros = u64;
pub(crate) const MS: Micros = 1_000;
pub(crate) const SECOND: Micros = 1_000_000;

/// Tick interval, the same as in the proxy.
pub(crate) const TICK: Micros = 10 * MS;

/// Unix time in milliseconds at the start of the simulation. Host clocks differ from it by up to 5 s.
const EPOCH: u64 = 1_750_000_000_000;

/// Index of a replica process. Indices are never reused.
pub(crate) type Slot = usize;
/// Index of a host, which runs at most one process at a time.
pub(crate) type Host = usize;

#[derive(Debug)]
pub(crate) enum Event {
    Tick(Slot),
    EverySecond,
    PeersDiscovered(Slot),
    Deliver { conn: usize, from: usize, lane: Lane, bytes: Vec<u8> },
    Connect(Slot, Slot),
    Up { conn: usize, end: usize },
    Down { conn: usize, end: usize },
    KeepAlive { conn: usize },
    Request { client: usize, host: Option<Host> },
    Opened { client: usize, generation: u32 },
    Leaves { client: usize },
    Probe { host: Host, shard: usize },
    Responded { host: Host, shard: usize },
    MeetingCheck { host: Host },
    Fault(Fault),
}

/// Event counters, by name.
pub(crate) type Counts = BTreeMap<&'static str, u64>;

pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) rng: SmallRng,
    pub(crate) now: Micros,
    /// Pending events, ordered by time and then by insertion.
    queue: BTreeMap<(Micros, u64), Event>,
    scheduled: u64,
    pub(crate) replicas: Vec<Replica>,
    pub(crate) slots: BTreeMap<ReplicaId, Slot>,
    pub(crate) hosts: Vec<Option<Slot>>,
    /// Clock offset of each host, in milliseconds.
    pub(crate) skew: Vec<i64>,
    pub(crate) net: Net,
    pub(crate) shards: Vec<ActualShard>,
    pub(crate) clients: Clients,
    pub(crate) check: Check,
    pub(crate) counts: Counts,
    /// Every `MemberDown` event, as time, observing replica and replica declared down.
    pub(crate) downs: Vec<(Micros, Slot, Slot)>,
    pub(crate) failure: Option<String>,
    pub(crate) verbose: bool,
}

/// Prints a timestamped trace line if tracing is enabled.
macro_rules! trace {
    ($world:expr, $($what:tt)*) => {
        if $world.verbose {
            println!("{:>10.3} ms  {}", $world.now as f64 / 1e3, format!($($what)*));
        }
    };
}
pub(crate) use trace;

impl World {
    pub(crate) fn new(plan: Plan, verbose: bool) -> Self {
        let mut rng = SmallRng::seed_from_u64(plan.seed ^ 0x5eed);
        let max_skew = i64::try_from(plan.skew).expect("skew fits in i64");
        let skew = (0..plan.hosts).map(|_| rng.random_range(-max_skew..=max_skew)).collect();
        let mut world = Self {
            rng,
            now: 0,
            queue: BTreeMap::new(),
            scheduled: 0,
            replicas: Vec::new(),
            slots: BTreeMap::new(),
            hosts: vec![None; plan.hosts],
            skew,
            net: Net::default(),
            shards: (0..plan.shards).map(|_| ActualShard::default()).collect(),
            clients: Clients::new(&plan),
            check: Check::new(&plan),
            counts: Counts::new(),
            downs: Vec::new(),
            failure: None,
            verbose,
            plan,
        };
        for (at, fault) in world.plan.faults.clone() {
            world.at(at, Event::Fault(fault));
        }
        for (at, client, host) in world.clients.arrivals() {
            world.at(at, Event::Request { client, host });
        }
        world.at(SECOND, Event::EverySecond);
        world
    }

    pub(crate) fn run(mut self) -> (Counts, Result<(), String>) {
        trace!(self, "{:?}", self.plan);
        self.run_until(self.plan.end);
        if self.failure.is_none() {
            self.check_final_state();
        }
        (self.counts, self.failure.map_or(Ok(()), Err))
    }

    /// Runs events until `end` or the first failure, without the final checks.
    pub(crate) fn run_until(&mut self, end: Micros) {
        while self.failure.is_none()
            && let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= end)
        {
            let ((at, _), event) = next.remove_entry();
            self.now = at;
            self.count("events");
            match self.resumes_at(&event) {
                Some(wakes) => self.at(wakes, event),
                None => self.step(event),
            }
            self.check_deadlines();
        }
        self.now = end;
    }

    /// If the process that handles the event is paused, returns the time at which the process resumes. The event is
    /// delayed until then, like data in a socket buffer.
    fn resumes_at(&self, event: &Event) -> Option<Micros> {
        let slot = match event {
            Event::Tick(slot) => *slot,
            Event::Deliver { conn, from, .. } => self.net.conns[*conn].ends[1 - from],
            Event::Up { conn, end } | Event::Down { conn, end } => self.net.conns[*conn].ends[*end],
            _ => return None,
        };
        Some(self.replicas[slot].stopped_until).filter(|until| *until > self.now)
    }

    pub(crate) fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Schedules an event at an absolute time, or immediately if that time has passed.
    pub(crate) fn at(&mut self, at: Micros, event: Event) {
        self.scheduled += 1;
        self.queue.insert((at.max(self.now), self.scheduled), event);
    }

    pub(crate) fn after(&mut self, after: Micros, event: Event) {
        self.at(self.now + after, event);
    }

    pub(crate) fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_range(0..100) < percent
    }

    /// Records a failure. Only the first one is kept.
    pub(crate) fn fail(&mut self, why: &str) {
        trace!(self, "FAILURE: {why}");
        self.failure.get_or_insert_with(|| format!("at {:.3} ms: {why}", self.now as f64 / 1e3));
    }

    /// Returns the time on a replica's clock.
    pub(crate) fn clock(&self, slot: Slot) -> Timestamp {
        self.clock_at(self.replicas[slot].host)
    }

    pub(crate) fn clock_at(&self, host: Host) -> Timestamp {
        let skew = self.skew[host];
        Timestamp((EPOCH + self.now / MS).checked_add_signed(skew).expect("timestamp does not underflow"))
    }

    fn step(&mut self, event: Event) {
        match event {
            Event::Tick(slot) => {
                if self.replicas[slot].alive {
                    self.after(TICK, Event::Tick(slot));
                    self.input(slot, Input::Tick);
                }
            }
            Event::EverySecond => self.every_second(),
            Event::PeersDiscovered(slot) => self.report_peers(slot),
            Event::Deliver { conn, from, lane, bytes } => self.arrived(conn, from, lane, bytes),
            Event::Connect(a, b) => self.connect(a, b),
            Event::Up { conn, end } => self.link_is_up(conn, end),
            Event::Down { conn, end } => self.link_is_down(conn, end),
            Event::KeepAlive { conn } => self.keep_alive(conn),
            Event::Request { client, host } => self.request(client, host),
            Event::Opened { client, generation } => self.opened(client, generation),
            Event::Leaves { client } => self.client_leaves(client),
            Event::Probe { host, shard } => self.probe(host, shard),
            Event::Responded { host, shard } => self.responded(host, shard),
            Event::MeetingCheck { host } => self.check_meetings(host),
            Event::Fault(fault) => self.fault(fault),
        }
    }

    fn every_second(&mut self) {
        self.after(SECOND, Event::EverySecond);
        for slot in self.living() {
            let now = self.clock(slot);
            self.replicas[slot].router.expire(now);
            self.report_shards(slot);
        }
        self.check_bounds();
        self.check_expiry();
    }

    pub(crate) fn living(&self) -> Vec<Slot> {
        self.hosts.iter().flatten().copied().collect()
    }
}
