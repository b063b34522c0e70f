//! Tests how quickly failed replicas are detected, and that live ones are not declared down. `check.rs` also checks the
//! latter in all scenarios without crashes.

use std::collections::BTreeSet;

use rand::RngExt;

use super::{
    faults::Fault,
    plan::{Class, Plan},
    world::{Host, MS, Micros, SECOND, Slot, World},
};

const SEEDS: u64 = 200;

fn replicas(seed: u64) -> usize {
    2 + usize::try_from(seed % 19).expect("small")
}

impl World {
    /// Returns a world without rooms, in which connections to a silent replica stay open.
    fn of_members(seed: u64, replicas: usize) -> Self {
        let mut plan = Plan::empty(seed, Class::Chaos, replicas);
        plan.keep_alive_timeout = 3_600 * SECOND..3_601 * SECOND;
        Self::new(plan, false)
    }

    /// Like `of_members`, but runs until all replicas know each other.
    fn settled(seed: u64, replicas: usize) -> Self {
        let mut world = Self::of_members(seed, replicas);
        let span = 3 * SECOND + world.rng.random_range(0..SECOND);
        world.run_for(span);
        world.assert_stable_membership();
        world
    }

    fn run_for(&mut self, span: Micros) {
        self.run_until(self.now + span);
        assert_eq!(self.failure, None);
    }

    fn slot(&self, host: Host) -> Slot {
        self.hosts[host].expect("a replica runs on the host")
    }

    /// Returns whether every running replica sees exactly the running replicas as live.
    fn has_full_membership(&self) -> bool {
        let living = self.living();
        let all: BTreeSet<_> = living.iter().map(|&slot| self.replicas[slot].node.id).collect();
        let seen = |slot: Slot| self.replicas[slot].cluster.live().map(|(node, _)| node.id).collect::<BTreeSet<_>>();
        living.into_iter().all(|slot| seen(slot) == all)
    }

    fn assert_stable_membership(&self) {
        assert!(self.has_full_membership() && self.downs.is_empty(), "seed {}: {:?}", self.plan.seed, self.downs);
    }

    fn cut(&mut self, links: &[(Host, Host)]) {
        let paths = links.iter().flat_map(|&(a, b)| [(a, b), (b, a)]).collect();
        self.fault(Fault::Block { paths, reset: true });
    }

    fn restore_links(&mut self, links: &[(Host, Host)]) {
        self.fault(Fault::Unblock);
        for &(a, b) in links {
            self.connect(self.slot(a), self.slot(b));
        }
    }

    /// Crashes a replica and returns the milliseconds until all others have declared it down.
    fn crash_and_measure(&mut self, host: Host, silent: bool, limit: Micros) -> u64 {
        let (victim, begin) = (self.slot(host), self.now);
        self.fault(Fault::Crash { host, silent });
        self.run_for(limit);
        assert!(self.downs.iter().all(|(.., of)| *of == victim), "{:?}", self.downs);
        assert_eq!(self.downs.len(), self.living().len(), "each survivor must report the failure exactly once");
        self.downs.iter().map(|(at, ..)| at - begin).max().expect("at least one survivor") / MS
    }
}

/// All replicas must detect a failure within 2.5 s at p99, even if the failed replica only goes silent.
#[test]
fn dead_replica_is_detected_in_time() {
    for (silent, limit) in [(true, 2_500), (false, 1_200)] {
        let detection_time = |seed| {
            let mut world = World::settled(seed, replicas(seed));
            let victim = world.rng.random_range(0..world.hosts.len());
            world.crash_and_measure(victim, silent, 6 * SECOND)
        };
        let mut times: Vec<_> = (0..SEEDS).map(detection_time).collect();
        times.sort_unstable();
        let [p50, p99, last] = [100, 197, 199].map(|at| times[at]);
        println!("silent={silent}: detected by all replicas after {p50} ms (p50), {p99} ms (p99), {last} ms (max)");
        assert!(p99 <= limit, "silent {silent}: {p99}");
    }
}

/// With round trips of 200 ms to 1 s, no live replica is declared down, even at startup, and failures are still
/// detected.
#[test]
fn distant_replicas_do_not_suspect_each_other() {
    for seed in 0..20 {
        let latency = [100, 160, 250, 350, 500][usize::try_from(seed % 5).expect("small")] * MS;
        let mut world = World::of_members(seed, replicas(seed));
        let paths = (1..world.hosts.len()).flat_map(|host| [(0, host), (host, 0)]);
        world.net.slow = paths.map(|path| (path, latency..=latency)).collect();
        world.run_for(60 * SECOND);
        world.assert_stable_membership();
        let took = world.crash_and_measure(0, true, 6 * SECOND + 30 * latency);
        assert!(took <= 2_500 + 14 * 2 * latency / MS, "seed {seed}, {} ms: {took}", latency / MS);
    }
}

/// Round trips suddenly rise from almost nothing to between 400 and 800 ms, as after a route change.
#[test]
fn sudden_rise_in_latency_marks_no_replica_down() {
    for seed in 0..SEEDS {
        let latency = [200, 250, 300, 400][usize::try_from(seed % 4).expect("small")] * MS;
        let mut world = World::settled(seed, replicas(seed));

        let hosts = world.hosts.len();
        let paths = (0..hosts).flat_map(|from| (0..hosts).map(move |to| (from, to)));
        world.net.slow = paths.map(|path| (path, latency - 10 * MS..=latency + 10 * MS)).collect();

        world.run_for(15 * SECOND);
        world.assert_stable_membership();
    }
}

/// Two replicas that lose their connection reach each other indirectly. A replica with no indirect path stays up if it
/// reconnects in time.
#[test]
fn lost_connection_marks_no_replica_down() {
    for seed in 0..SEEDS {
        let mut world = World::settled(seed, replicas(seed));
        if world.hosts.len() > 2 {
            world.counts.clear();
            world.cut(&[(0, 1)]);
            world.run_for(5 * SECOND);
            let dials = world.counts.get("dials").copied().unwrap_or_default();
            assert!((1..=12).contains(&dials), "seed {seed}: expected one dial per second from each end, got {dials}");
            world.restore_links(&[(0, 1)]);
            world.run_for(SECOND);
        }
        let all: Vec<_> = (1..world.hosts.len()).map(|host| (0, host)).collect();
        world.cut(&all);
        let pause = world.rng.random_range(20 * MS..400 * MS);
        world.run_for(pause);
        world.restore_links(&all);
        world.run_for(5 * SECOND);
        world.assert_stable_membership();
    }
}

/// The cluster is partitioned for 30 s.
#[test]
fn membership_recovers_quickly_after_partition() {
    for seed in 0..50 {
        let mut world = World::settled(seed, replicas(seed));
        let all = world.hosts.len();
        let half = world.rng.random_range(1..all);
        let across: Vec<_> = (0..half).flat_map(|a| (half..all).map(move |b| (a, b))).collect();
        world.cut(&across);
        world.run_for(30 * SECOND);
        for host in 0..all {
            let side = if host < half { half } else { all - half };
            assert_eq!(world.replicas[world.slot(host)].cluster.live().count(), side, "seed {seed}");
        }
        world.restore_links(&across);
        world.run_for(SECOND);
        world.downs.clear();
        world.assert_stable_membership();
        world.run_for(5 * SECOND);
        world.assert_stable_membership();
    }
}

/// A paused process is declared down. After resuming, it rejoins quickly and declares no other replica down. This holds
/// even if it suspected a peer when it was paused, because it reads the refutation before the suspicion times out.
#[test]
fn paused_replica_rejoins_without_marking_others_down() {
    for seed in 0..100 {
        let mut world = World::settled(seed, replicas(seed).max(3));
        if seed % 2 == 0 {
            world.cut(&[(0, 1)]);
            world.run_for(4 * MS);
        }
        let (paused, span) = (world.slot(0), world.rng.random_range(700 * MS..8 * SECOND));
        world.replicas[paused].stopped_until = world.now + span;
        world.run_for(span + 3 * SECOND);
        assert!(
            world.has_full_membership() && world.downs.iter().all(|(.., of)| *of == paused),
            "seed {seed}: {:?}",
            world.downs
        );
    }
}
