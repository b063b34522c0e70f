//! Checks the planner's rules in every state that a bounded number of disturbances can reach.
//!
//! A disturbance is an edit, a failure, a change of a node, the loss of a status, or silence of the proxies. Between
//! disturbances, any number of ordinary steps happen in any order: a pod starts, a status is written, a drain ends, or
//! one action is executed. `drain::exhaustive` checks how a drain ends.

mod resource;
mod rules;
mod world;

use std::collections::HashMap;

use self::{
    resource::Observer,
    world::{Disturbances, MAX_SHARDS, Step, World},
};
use super::plan;

/// The initial number of shards, the number of spares, the surge, and the disturbances with their maximum number.
const SEARCHES: [(u8, Option<u8>, u8, Disturbances, u8); 18] = [
    (1, None, 1, Disturbances::Operations, 3),
    (2, None, 1, Disturbances::Operations, 3),
    (3, None, 1, Disturbances::Operations, 2),
    (1, Some(1), 1, Disturbances::Operations, 2),
    (2, Some(0), 1, Disturbances::Operations, 2),
    (1, None, 1, Disturbances::Upgrades, 3),
    (2, None, 1, Disturbances::Upgrades, 2),
    (3, None, 1, Disturbances::Upgrades, 1),
    (1, None, 1, Disturbances::All, 2),
    (1, Some(1), 1, Disturbances::Upgrades, 2),
    (1, None, 1, Disturbances::FullCluster, 3),
    (2, None, 1, Disturbances::FullCluster, 3),
    (3, None, 1, Disturbances::FullCluster, 2),
    (2, None, 2, Disturbances::Operations, 2),
    (2, Some(1), 2, Disturbances::Upgrades, 1),
    (2, None, 2, Disturbances::Upgrades, 2),
    (3, None, 2, Disturbances::LateFailures, 3),
    (3, None, 3, Disturbances::LateFailures, 2),
];

#[derive(Default)]
struct Search {
    observer: Observer,
    /// The predecessor of each state, and whether all of its ordinary steps have been explored.
    visited: HashMap<World, (Option<(World, Step)>, bool)>,
    /// The states that have been found since the last round of disturbances.
    frontier: Vec<World>,
}

impl Search {
    /// Explores all ordinary steps from a state. They converge if they form no cycle and every final state is correct.
    fn explore(&mut self, world: World, origin: Option<(World, Step)>) {
        if let Some((_, is_complete)) = self.visited.get(&world) {
            return self.require(origin.map_or(world, |(before, _)| before), *is_complete, "the steps form no cycle");
        }
        self.visited.insert(world, (origin, false));
        self.frontier.push(world);

        let plan = plan(world.wanted(), &self.observer.observe(&world), &[].into(), None);
        let actions: Vec<_> = plan.actions.iter().map(|action| Step::of(action, &plan.new_shards)).collect();
        let steps = world.steps(&actions);
        self.require(
            world,
            plan.new_shards.keys().all(|ordinal| (*ordinal as usize) < MAX_SHARDS),
            "the shards are bounded",
        );

        for (rule, holds) in rules::check(world, &actions, steps.is_empty()) {
            self.require(world, holds, rule);
        }
        for step in steps {
            self.explore(world.after(step), Some((world, step)));
        }
        self.visited.insert(world, (origin, true));
    }

    #[track_caller]
    fn require(&self, world: World, holds: bool, rule: &str) {
        assert!(holds, "violated: {rule}\nafter {:?}\nin {world:?}", self.path_to(world));
    }

    fn path_to(&self, mut world: World) -> Vec<Step> {
        let mut steps = Vec::new();
        while let (Some((before, step)), _) = self.visited[&world] {
            steps.insert(0, step);
            world = before;
        }
        steps
    }
}

#[test]
fn rules_hold_in_every_reachable_state() {
    let extra_depth: u8 = std::env::var("ROOMPIN_EXTRA_DEPTH").map_or(0, |depth| depth.parse().unwrap());

    for (desired, spares, surge, disturbances, depth) in SEARCHES {
        let mut search = Search::default();
        search.explore(World::settled(desired, spares, surge, disturbances), None);

        for _ in 0..depth + extra_depth {
            for world in std::mem::take(&mut search.frontier) {
                for step in world.disturbances(disturbances) {
                    search.explore(world.after(step), Some((world, step)));
                }
            }
            let states = search.visited.len();
            println!("{desired} shards, {spares:?} spares, surge {surge}, {disturbances:?}: {states} states");
        }
    }
}
