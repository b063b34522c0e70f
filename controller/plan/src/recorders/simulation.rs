//! Simulates half a day of a recorder group per run, with random recordings, lost reports, unresponsive or hung
//! recorders, node failures, API errors, leader changes and template changes. The leader sees the state only with a
//! delay, as it would in a real cluster.

mod world;

use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::simulation::{Counts, run_seeds};

use self::world::{STEP, World};

/// Parameters that vary between runs.
#[derive(Clone, Copy, Debug)]
struct Scenario {
    steps: u64,
    spares: i32,
    max: i32,
    nodes: u32,
    /// Probability that a recording starts in a step.
    demand: f64,
    /// Factor applied to all fault probabilities.
    fault_rate: f64,
}

impl Scenario {
    fn from_seed(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed ^ 0x5eed);
        let spares = rng.random_range(0..=4);
        Self {
            steps: rng.random_range(150..450),
            spares,
            max: (spares + rng.random_range(0..=6)).max(1),
            nodes: rng.random_range(1..=4),
            demand: rng.random_range(0.0..0.2),
            fault_rate: [0.0, 0.2, 1.0][rng.random_range(0..3)],
        }
    }
}

/// Runs one simulation, and fails at the first violated invariant.
fn run(seed: u64, verbose: bool) -> Result<Counts, String> {
    let scenario = Scenario::from_seed(seed);
    let mut world = World::new(seed, scenario, verbose);
    // A calm phase follows, without new recordings or faults. It is long enough for the longest recording to finish.
    for step in 0..scenario.steps + 3 * 3600 / STEP {
        world.step(step < scenario.steps)?;
    }
    world.check_settled()?;
    Ok(world.counts)
}

#[test]
fn recordings_are_never_interrupted_and_spares_are_replenished() {
    let minimums = [
        "recordings",
        "finished",
        "lost with a node",
        "lost with a recorder",
        "crashed",
        "waited",
        "deleted",
        "surplus",
        "outdated",
        "raced",
        "silent",
        "hung",
        "nodes lost",
        "webhooks lost",
        "API faults",
        "leaders",
        "at the maximum",
        "templates",
    ];
    run_seeds(run, &minimums.map(|what| (what, 1)));
}
