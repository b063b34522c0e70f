//! Simulates days of load on a shard's bridges, with faults: lost writes and responses, stale views, leaders that crash
//! between two writes, clock skew and jumps, failed or cordoned nodes, bridges that never start, respond or exit,
//! missing reports, template changes and operator interventions.
//!
//! Checked at every step:
//! - No bridge with participants is deleted before both deadlines have passed, unless its node is lost.
//! - An autoscaler's scale-down deletes no responsive bridge with participants.
//! - At most `max` pods are not terminated.
//! - While there are participants, a bridge is active, unless nodes or bridges failed recently.
//! - A drain is not restarted while it runs, nor for the same reason shortly after it was cancelled.
//! - Load does not make the desired count oscillate.
//! - After the faults end, the desired number of bridges is active, all use the latest template, and none drains.

mod checks;
mod cluster;
mod leader;
mod participants;
mod world;

use testkit::simulation::run_seeds;

use self::world::World;
pub(crate) use self::{cluster::Process, world::timestamp};

/// Verifies that the oscillation check can fail.
#[test]
fn oscillation_is_detected() {
    let runs: Vec<_> = (0..60).map(|seed| World::new(seed, false).with_swinging_load().run()).collect();
    let found = runs.iter().filter(|day| day.as_ref().is_err_and(|why| why.contains("oscillates"))).count();
    println!("{found} of {} days oscillate", runs.len());
    assert!(found >= 12, "only {found} of {} days oscillate: the check is too lenient", runs.len());
}

#[test]
fn invariants_hold_under_faults() {
    let minimums = [
        ("drains", 100),
        ("drains cancelled", 10),
        ("ended", 100),
        ("deleted in use", 1),
        ("lost", 1),
        ("failed writes", 100),
    ];
    run_seeds(|seed, verbose| World::new(seed, verbose).run(), &minimums);
}
