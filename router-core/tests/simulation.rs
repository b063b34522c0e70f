//! Deterministic simulation of a cluster in one thread, with faults and requests generated from a seed.
//!
//! Each replica is a real [`router_core::cluster::Cluster`] with a real [`router_core::router::Router`]. The network,
//! clocks, shards and participants are simulated, and every message is encoded and decoded in transit. The invariants
//! are checked on every response and again at the end of the run; `check.rs` lists them.
//!
//! - `ROOMPIN_SIM_SEEDS=n` runs n seeds instead of 2,000.
//! - `ROOMPIN_SIM_FROM=s` starts at seed s instead of 0.
//! - `ROOMPIN_SIM_ALL=1` continues after a failure.
//! - `ROOMPIN_SIM_SEED=s` runs one seed and prints a trace.

mod simulation {
    mod balance;
    pub(super) mod bandwidth;
    mod calls;
    pub(super) mod check;
    mod claims;
    pub(super) mod clients;
    pub(super) mod faults;
    mod load;
    mod media_loss;
    mod meetings;
    mod membership;
    pub(super) mod net;
    pub(super) mod plan;
    pub(super) mod replica;
    pub(super) mod settle;
    mod sources;
    pub(super) mod world;
}

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use simulation::{
    plan::{Class, Plan},
    world::{Counts, World},
};

fn env_number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

/// Runs one seed and returns its scenario class, its event counts and the first failure, if any.
fn run(seed: u64, verbose: bool) -> (Class, Counts, Result<(), String>) {
    let plan = Plan::generate(seed);
    let class = plan.class;
    let outcome = catch_unwind(AssertUnwindSafe(|| World::new(plan, verbose).run()));
    let (counts, result) = outcome.unwrap_or_else(|_| (Counts::new(), Err("panicked, see the output above".into())));
    (class, counts, result)
}

fn replay_command(seed: u64) -> String {
    format!("ROOMPIN_SIM_SEED={seed} cargo test -p router-core --test simulation seeds -- --nocapture")
}

#[test]
fn random_seeds_uphold_invariants() {
    if let Some(seed) = env_number("ROOMPIN_SIM_SEED") {
        let (class, counts, result) = run(seed, true);
        println!("seed {seed} ({class:?}): {counts:?}");
        return result.unwrap_or_else(|why| panic!("seed {seed} ({class:?}): {why}"));
    }
    let seeds = env_number("ROOMPIN_SIM_SEEDS").unwrap_or(2_000);
    let from = env_number("ROOMPIN_SIM_FROM").unwrap_or(0);
    let keep_going = env_number("ROOMPIN_SIM_ALL").is_some();
    let next = AtomicU64::new(from);
    let done = Mutex::new((BTreeMap::<Class, Counts>::new(), BTreeMap::new()));
    let work = || {
        while keep_going || done.lock().expect("panics are caught").1.is_empty() {
            let seed = next.fetch_add(1, Relaxed);
            if seed >= from + seeds {
                break;
            }
            let (class, counts, result) = run(seed, false);
            let (totals, failures) = &mut *done.lock().expect("panics are caught");
            for (what, count) in counts.into_iter().chain([("worlds", 1)]) {
                *totals.entry(class).or_default().entry(what).or_default() += count;
            }
            failures.extend(result.err().map(|why| (seed, (class, why))));
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        work();
    });
    let (totals, failures) = done.into_inner().expect("panics are caught");
    for (class, counts) in &totals {
        println!("{class:?}: {counts:?}");
    }
    for (seed, (class, why)) in failures.iter().take(40) {
        println!("seed {seed} ({class:?}): {why}\n  {}", replay_command(*seed));
    }
    assert!(failures.is_empty(), "{} seeds failed", failures.len());
    if seeds >= 1_000 {
        // Check that the scenarios exercised the situations they are designed for.
        let calls = ["calls ended by an order", "calls that joined a larger part"];
        for what in ["splits", "moves", "closed", "fallbacks", "name conflicts"].into_iter().chain(calls) {
            assert!(totals.values().any(|counts| counts.contains_key(what)), "no {what}: {totals:?}");
        }
    }
}

/// Seeds that always run, because they exposed a bug or were the only ones to detect a code mutation. Each is listed
/// with the defect that it detects.
const REGRESSION_SEEDS: [(u64, &str); 3] = [
    (4_289, "a proposal accepted from a replica that then died was not broadcast"),
    (5_358, "two replicas that became ready together placed a room without its previous owner"),
    (5_796, "resolutions that a partition had delayed were taken for answers to an objection"),
];

#[test]
fn regression_seeds_uphold_invariants() {
    for (seed, what) in REGRESSION_SEEDS {
        let (class, _, result) = run(seed, false);
        result.unwrap_or_else(|why| panic!("seed {seed} ({class:?}), {what}: {why}\n  {}", replay_command(seed)));
    }
}

/// The same seed always produces the same event counts and result.
#[test]
fn simulation_is_deterministic() {
    for seed in 0..20 {
        assert_eq!(run(seed, false), run(seed, false), "seed {seed}");
    }
}
