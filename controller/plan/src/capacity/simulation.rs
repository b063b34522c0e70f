//! Runs the planners of shards, bridges and recorders together, in a cluster with small nodes and a quota.
//!
//! The load changes, people record, nodes are lost, a proxy never fits, and an operator scales and upgrades.
//! [`progress`] lists how long each bad state may last. No call or recording may be cut. Faults of the controller
//! itself are left to the simulations of the single planners.

mod cluster;
mod controller;
mod people;
mod progress;
mod school;

use std::collections::BTreeSet;

use rand::{RngExt, seq::IndexedRandom};
use testkit::simulation::{Counts, run_seeds_with_default};

use self::{
    cluster::{Cluster, Kind},
    controller::Controller,
    people::People,
    progress::Progress,
};

/// Seconds between two reconciles.
const TICK: i64 = 10;
const MINUTE: i64 = 60;

struct World {
    cluster: Cluster,
    controller: Controller,
    people: People,
}

impl World {
    fn new(seed: u64, nodes: &[u32]) -> Self {
        Self { cluster: Cluster::new(seed, nodes), controller: Controller::new(), people: People::default() }
    }

    fn tick(&mut self) {
        self.cluster.advance();
        self.controller.reconcile(&mut self.cluster, &mut self.people);

        let serving = self.serving();
        self.people.advance(&mut self.cluster, &serving);
    }

    /// Returns the shards on which a meeting can start.
    fn serving(&self) -> Vec<u64> {
        self.controller.in_service().filter(|shard| self.cluster.hosts_meetings(*shard)).collect()
    }

    /// Returns the seconds that pass until the condition holds.
    fn until(&mut self, condition: impl Fn(&Self) -> bool) -> i64 {
        let start = self.cluster.now;
        while !condition(self) {
            assert!(self.cluster.now < start + 120 * MINUTE, "the condition is never met");
            self.tick();
        }
        self.cluster.now - start
    }

    fn disturb(&mut self) {
        let Self { cluster, controller, people } = self;

        match cluster.rng.random_range(0..400) {
            0 => {
                let node = cluster.rng.random_range(0..cluster.nodes.len());
                cluster.lose(node);
            }
            1 => controller.template += 1,
            2 => controller.wanted = cluster.rng.random_range(1..=3),
            3..=5 => {
                for _ in 0..cluster.rng.random_range(1..10) {
                    let length = cluster.rng.random_range(10..80) * MINUTE;
                    people.add_meeting(20, cluster.now, 3 * MINUTE, length);
                }
            }
            6..=12 => {
                let length = cluster.rng.random_range(5..60) * MINUTE;
                cluster.record(length, &controller.drained());
            }
            13 => controller.proxy_waits_since = Some(cluster.now),
            _ => {}
        }
    }
}

fn run(seed: u64, verbose: bool, configure: fn(&mut Controller)) -> Result<Counts, String> {
    let mut world = World::new(seed, &[]);
    let World { cluster, controller, .. } = &mut world;

    for _ in 0..cluster.rng.random_range(1..=4) {
        let size = *[3, 4, 6, 8, 12].choose(&mut cluster.rng).unwrap();
        cluster.add_node(size);
    }
    if cluster.rng.random_bool(0.3) {
        cluster.quota = cluster.rng.random_range(4..20) * 1024;
    }
    cluster.verbose = verbose;
    cluster.stop_secs = cluster.rng.random_range(1..=60);
    controller.wanted = cluster.rng.random_range(1..=2);
    controller.surge = [1, 3][(seed % 2) as usize];
    configure(controller);

    let mut progress = Progress::default();
    while world.cluster.now < 210 * MINUTE {
        if world.cluster.now < 70 * MINUTE {
            world.disturb();
        }
        world.tick();
        progress.check(&world)?;
    }
    Ok(world.cluster.counts)
}

#[test]
fn site_makes_progress_and_cuts_no_call() {
    let minimums = [("lost nodes", 30), ("unschedulable pods", 100), ("refused pods", 100), ("recordings", 100)];
    run_seeds_with_default(40, |seed, verbose| run(seed, verbose, |_| {}), &minimums);
}

#[test]
fn checks_fail_without_the_rules_for_capacity() {
    let mut missed = BTreeSet::from([progress::NO_MEETING, progress::BRIDGE_IS_DISPLACED, progress::ROLLOUT_WAITS]);

    let has_found_all = (0..200).any(|seed| {
        let result = run(seed, false, |controller| controller.ignores_capacity = true);
        missed.retain(|fault| !result.as_ref().is_err_and(|text| text.contains(fault)));
        missed.is_empty()
    });
    assert!(has_found_all, "never found: {missed:?}");
}

#[test]
fn recordings_do_not_delay_the_recovery_from_a_lost_node() {
    let outage = |recordings| {
        let mut world = World::new(0, &[12]);
        world.cluster.start_secs = 30..31;
        for _ in 0..recordings {
            world.until(|world| world.cluster.spares().next().is_some());
            world.cluster.record(60 * MINUTE, &[]);
        }
        world.until(|world| world.cluster.running(Kind::Recorder).count() > recordings);

        world.cluster.add_node(8);
        world.cluster.lose(0);
        world.until(|world| !world.serving().is_empty())
    };

    assert_eq!(outage(3), outage(0));
}

#[test]
fn replacement_gets_no_recorders_for_the_recordings_of_the_old_shard() {
    let mut world = World::new(0, &[24]);
    world.until(|world| !world.serving().is_empty());
    for _ in 0..3 {
        world.until(|world| world.cluster.spares().next().is_some());
        world.cluster.record(60 * MINUTE, &[]);
    }
    world.until(|world| world.cluster.running(Kind::Recorder).count() == 4);

    let old = world.serving();
    world.controller.template += 1;
    world.until(|world| world.serving() != old);

    let new = *world.serving().last().unwrap();
    assert_eq!(world.cluster.of(new, Kind::Recorder).count(), 1);
}

/// Returns a site with two shards and their spares, on full nodes. Each shard has a meeting of this size.
fn full_site(size: i64) -> World {
    let mut world = World::new(0, &[10]);
    world.controller.wanted = 2;
    world.until(|world| world.cluster.spares().count() == 2);

    (0..2).for_each(|_| world.people.add_meeting(size, world.cluster.now, MINUTE, 100 * MINUTE));
    world
}

#[test]
fn spares_give_way_only_to_overloaded_bridges() {
    let mut busy = full_site(75);
    while busy.cluster.now < 60 * MINUTE {
        busy.tick();
        assert_eq!(busy.cluster.spares().count(), 2);
    }
    assert!(busy.controller.desired_bridges() > 2);

    let seconds = full_site(90).until(|world| world.cluster.running(Kind::Bridge).count() == 4);
    assert!(seconds <= 5 * MINUTE, "{seconds} s");
}

#[test]
fn shard_that_cannot_start_leaves_its_space_to_an_overloaded_one() {
    // The node has room for one shard and its spare, and then for a further bridge or most of a second shard.
    let mut world = World::new(0, &[7]);
    world.until(|world| world.cluster.spares().count() == 1 && !world.serving().is_empty());
    world.cluster.record(100 * MINUTE, &[]);
    world.controller.wanted = 2;
    let start = world.cluster.now;
    world.until(|world| world.cluster.now == start + 10 * MINUTE);

    let shard = world.serving()[0];
    world.people.add_meeting(150, world.cluster.now, MINUTE, 100 * MINUTE);
    let seconds =
        world.until(|world| world.cluster.of(shard, Kind::Bridge).filter(|pod| pod.is_running()).count() == 2);
    assert!(seconds <= 5 * MINUTE, "{seconds} s");
}

#[test]
fn surge_that_does_not_fit_takes_no_spare_and_finishes() {
    // The node has room for four shards with their spares.
    let mut world = World::new(0, &[20]);
    (world.controller.wanted, world.controller.surge) = (3, 3);
    world.until(|world| world.cluster.spares().count() == 3);
    (0..3).for_each(|_| world.people.add_meeting(20, world.cluster.now, MINUTE, 100 * MINUTE));
    world.until(|world| world.cluster.now >= 10 * MINUTE);

    world.controller.template += 1;
    world.until(|world| world.cluster.spares().count() == 4);
    while world.cluster.now < 90 * MINUTE {
        world.tick();
        assert_eq!(world.cluster.spares().count(), 4, "second {}", world.cluster.now);
    }
    assert!(world.cluster.counts.of("unschedulable pods") > 0);

    world.until(|world| world.controller.outdated().is_empty() && world.serving().len() == 3);
    assert_eq!(world.cluster.counts.of("cut calls"), 0);
}
