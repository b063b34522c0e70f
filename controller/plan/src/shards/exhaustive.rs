//! Checks the planner's rules in every state that a bounded number of disturbances can reach.
//!
//! A disturbance is an edit, a failure, a change of a node or the loss of a status. Between disturbances, any number of
//! ordinary steps happen in any order: a pod starts, a status is written, a drain ends, or one action is executed.

mod resource;
mod world;

use std::collections::HashMap;

use self::{
    resource::Observer,
    world::{Node, Pods, Step, Template, World},
};
use super::{Action, plan_observed};

/// The initial number of shards, the number of spares, and the maximum number of disturbances.
const SEARCHES: [(u8, Option<u8>, u8); 5] =
    [(1, None, 3), (2, None, 3), (3, None, 2), (1, Some(1), 2), (2, Some(0), 2)];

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

        let actions = plan_observed(world.wanted(), &self.observer.observe(&world), &[].into()).actions;
        self.check_plan(world, &actions);

        let steps = world.steps(&actions);
        if steps.is_empty() {
            self.check_final_state(world);
        }
        for step in steps {
            self.explore(world.after(step), Some((world, step)));
        }
        self.visited.insert(world, (origin, true));
    }

    fn check_plan(&self, world: World, actions: &[Action]) {
        let desired = usize::from(world.desired);
        let after = actions.iter().map(Step::from).fold(world, World::after);
        let limit = 2 * (desired + usize::from(world.spares.unwrap_or(0))) + 1;

        for step in actions.iter().map(Step::from) {
            match step {
                Step::Drain(ordinal) | Step::StandBy(ordinal) => {
                    let shard = world.shard(ordinal);
                    let is_useful = shard.is_active() && shard.announced && shard.reported().pods != Pods::Lost;
                    let required = if shard.reported().node == Node::Interrupted { 1 } else { desired };

                    let is_available =
                        after.count(|other| other.is_active() && other.is_reported_serving()) >= required;
                    self.require(world, !is_useful || is_available, "enough shards serve when another one leaves");
                }
                Step::Delete(ordinal) => {
                    self.require(world, world.shard(ordinal).drained, "only drained shards are deleted");
                }
                Step::Update(ordinal) => {
                    self.require(world, !world.shard(ordinal).announced, "no Prosody in service restarts");
                }
                Step::Create(_) => {
                    self.require(world, after.count(world::Shard::is_active) <= limit, "the surge is bounded");
                }
                _ => {}
            }
        }

        let is_controller_idle = actions.is_empty() && world.count(|shard| !shard.has_current_status()) == 0;
        if is_controller_idle {
            let able = world.count(|shard| shard.pods == Pods::Up && shard.announced && !shard.deleting);
            self.require(world, able == 0 || world.serving() > 0, "a shard serves if any is able to");

            let alive = world.count(|shard| shard.is_active() && shard.pods != Pods::Lost);
            self.require(world, alive >= desired || world.count(|_| true) >= limit, "lost shards are replaced at once");
        }
    }

    fn check_final_state(&self, world: World) {
        if world.template == Template::Broken {
            return;
        }

        let total = usize::from(world.desired + world.spares.unwrap_or(0));
        let good =
            world.count(|shard| (shard.template, shard.pods, shard.node) == (world.template, Pods::Up, Node::Ready));
        let has_converged =
            world.serving() == usize::from(world.desired) && [good, world.count(|_| true)] == [total; 2];
        self.require(world, has_converged, "the shards converge");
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

    for (desired, spares, depth) in SEARCHES {
        let mut search = Search::default();
        search.explore(World::settled(desired, spares), None);

        for _ in 0..depth + extra_depth {
            for world in std::mem::take(&mut search.frontier) {
                for step in world.disturbances() {
                    search.explore(world.after(step), Some((world, step)));
                }
            }
        }
        println!("{desired} shards, {spares:?} spares: {} states", search.visited.len());
    }
}
