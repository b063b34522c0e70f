//! Simulates the planners for one Jitsi's shards while conferences run. Faults include crashes after any write, stale
//! views, unresponsive Jicofos and proxies, delayed label propagation, and spec changes by an operator.
//!
//! - A shard has no conference when it is removed, unless its deadline has passed and an event reported that.
//! - This holds even if Prosody, Jicofo or all bridges of a shard fail, and Jicofo loses track of ongoing calls.
//! - The last shard is never marked down, unless it is empty and being removed.
//! - After the faults end, the desired number of shards exists, all with the latest template.

mod actors;
mod leader;
mod outage;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use controller_api::{Phase, ShardState};
use jiff::{SignedDuration, Timestamp};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::simulation::{Counts, run_seeds};

use self::outage::Outage;
use crate::{
    drain,
    drain::{DrainState, ProxyReport, ProxyShard, Reports},
};

const DRAIN_DEADLINE: Duration = Duration::from_secs(900);
const PIN_TTL_SECS: i64 = 600;
const PROXIES: usize = 2;

/// A JitsiShard with its Service and pods.
#[derive(Clone, Debug, Default)]
struct Object {
    version: u64,
    generation: u64,
    template: u32,
    drain: bool,
    retire: bool,
    deleting: bool,
    drain_state: DrainState,
    phase: Option<Phase>,
    observed: u64,
    published_state: Option<ShardState>,
    silent_since: Option<Timestamp>,
    created: bool,
    /// Time in seconds at which the pods start responding.
    ready_at: i64,
}

/// One proxy's view of each shard: the known state, and a pending update with its arrival time.
type ProxyView = BTreeMap<u32, (Option<ShardState>, Option<(i64, Option<ShardState>)>)>;

struct World {
    verbose: bool,
    rng: StdRng,
    now: i64,
    version: u64,
    objects: BTreeMap<u32, Object>,
    wanted: usize,
    surge: usize,
    template: u32,
    snapshots: VecDeque<BTreeMap<u32, Object>>,
    proxies: Vec<ProxyView>,
    /// Each conference's shard, end time and pin expiry.
    conferences: Vec<(u32, i64, i64)>,
    overdue: BTreeSet<u32>,
    outages: BTreeMap<u32, Outage>,
    faults: bool,
    counts: Counts,
    failed: Option<String>,
}

/// The controller crashed or hit a version conflict, so the reconcile must restart.
struct Retry;

impl World {
    fn trace(&self, what: impl FnOnce() -> String) {
        if self.verbose {
            println!("{:6} {}", self.now, what());
        }
    }

    /// Records a violation. Only the first one is kept.
    fn fail(&mut self, what: &str) {
        self.trace(|| format!("!!! {what}"));
        self.failed.get_or_insert(format!("second {}: {what}", self.now));
    }

    fn time(&self) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_secs(self.now)
    }

    fn fault(&mut self, percent: u32) -> bool {
        self.faults && self.rng.random_range(0..100) < percent
    }

    /// Injects a controller crash at random. Called after each write.
    fn maybe_crash(&mut self) -> Result<(), Retry> {
        if self.fault(5) {
            self.counts.add("crashes", 1);
            self.trace(|| "the controller crashes".to_owned());
            return Err(Retry);
        }
        Ok(())
    }

    /// Updates the object identified by (ordinal, version), unless its version has changed.
    fn write(&mut self, target: (u32, u64), spec: bool, change: impl FnOnce(&mut Object)) -> Result<u64, Retry> {
        self.version += 1;
        let new = self.version;
        let object = self.objects.get_mut(&target.0).filter(|object| object.version == target.1).ok_or(Retry)?;
        change(object);
        object.version = new;
        object.generation += u64::from(spec);
        self.maybe_crash()?;
        Ok(new)
    }

    /// Sets the Service's state label unconditionally, as server-side apply does.
    fn publish_state(&mut self, ordinal: u32, state: Option<ShardState>) -> Result<(), Retry> {
        let Some(object) = self.objects.get_mut(&ordinal) else { return Err(Retry) };
        if object.published_state != state {
            object.published_state = state;
            if state == Some(ShardState::Down) && object.drain_state.quiet_since.is_none() {
                let mut others = self.objects.iter().filter(|(other, _)| **other != ordinal);
                if !others.any(|(_, other)| other.published_state == Some(ShardState::Ready)) {
                    self.fail(&format!("the last shard, x-{ordinal}, is down"));
                }
                self.counts.add("lost", 1);
            }
            self.trace(|| format!("x-{ordinal} is published as {state:?}"));
            self.maybe_crash()?;
        }
        Ok(())
    }

    /// Returns the current objects, or sometimes a stale snapshot.
    fn view(&mut self) -> BTreeMap<u32, Object> {
        if self.fault(25) && !self.snapshots.is_empty() {
            let age = self.rng.random_range(0..self.snapshots.len());
            return self.snapshots[age].clone();
        }
        self.objects.clone()
    }

    fn reports(&mut self, ordinal: u32) -> Reports {
        let now = self.now;
        let running = self.conferences.iter().filter(|(shard, end, _)| *shard == ordinal && *end > now).count() as u64;
        let rooms = self.conferences.iter().filter(|(shard, _, pin)| *shard == ordinal && *pin > now).count() as u64;
        let silent = self.fault(20);
        let started = self.objects.get(&ordinal).is_some_and(|object| object.ready_at <= now);
        let outage = self.outages.get(&ordinal).copied().unwrap_or_default();
        let conferences = if silent || !started || outage.is_jicofo_down(now) {
            Err("no response".to_owned())
        } else {
            Ok(if outage.hides_conferences(now) { 0 } else { running })
        };
        let conferences = drain::trusted_conference_count(conferences, outage.is_steady(now));
        let proxies = (0..PROXIES)
            .map(|index| {
                let response = if self.fault(10) {
                    Err("no response".to_owned())
                } else {
                    let known = self.proxies[index].get(&ordinal).and_then(|(state, _)| *state);
                    Ok(known.map(|discovery| ProxyShard { discovery, rooms, tunnels: running }))
                };
                ProxyReport { pod: format!("proxy-{index}"), ready: true, response }
            })
            .collect();
        Reports { conferences, proxies, proxies_expected: true }
    }

    fn tick(&mut self) {
        // Without faults, time can advance in larger steps.
        self.now += if self.faults { 1 } else { 3 };
        self.propagate_labels();
        self.inject_outages();
        self.advance_conferences();
        if self.rng.random_range(0..3) == 0 {
            let _ = self.reconcile_jitsi();
        }
        let ordinals: Vec<u32> = self.objects.keys().copied().collect();
        for ordinal in ordinals {
            if self.rng.random_range(0..4) == 0 {
                let _ = self.reconcile_shard(ordinal);
            }
        }
        self.snapshots.push_front(self.objects.clone());
        self.snapshots.truncate(8);
    }

    fn settled(&self) -> bool {
        self.objects.len() == self.wanted
            && self.objects.values().all(|object| {
                !object.drain
                    && !object.deleting
                    && object.template == self.template
                    && object.phase == Some(Phase::Ready)
                    && object.published_state == Some(ShardState::Ready)
            })
    }
}

fn run(seed: u64, verbose: bool) -> Result<Counts, String> {
    let mut rng = StdRng::seed_from_u64(seed);
    let wanted = rng.random_range(1..5);
    let mut world = World {
        verbose,
        rng,
        now: 0,
        version: 0,
        objects: BTreeMap::new(),
        wanted,
        surge: [1, 2, 4][(seed % 3) as usize],
        template: 0,
        snapshots: VecDeque::new(),
        proxies: vec![BTreeMap::new(); PROXIES],
        conferences: Vec::new(),
        overdue: BTreeSet::new(),
        outages: BTreeMap::new(),
        faults: true,
        counts: Counts::default(),
        failed: None,
    };
    for _ in 0..1800 {
        world.operator();
        world.tick();
    }
    world.faults = false;
    let limit = world.now + 10 * 3600;
    while !world.settled() && world.failed.is_none() {
        world.tick();
        if world.now >= limit {
            world.fail(&format!(
                "expected {} shards of template {}: {:#?}",
                world.wanted, world.template, world.objects
            ));
        }
    }
    world.failed.map_or(Ok(world.counts), Err)
}

#[test]
fn no_conference_is_interrupted_and_shards_converge() {
    run_seeds(run, &[("removed", 100), ("lost", 100), ("crashes", 100)]);
}
