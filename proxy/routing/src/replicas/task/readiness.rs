//! Marks this replica as not ready while it cannot join, or only other replicas can reach the shards.

use std::time::{Duration, Instant};

use router_core::{
    cluster::{Input, ReplicaState},
    shard::ShardState,
};

use super::Task;
use crate::replicas::reports::{CLOCK_TOLERANCE, Condition};

/// Time for which only other replicas must be able to reach a shard before this replica becomes unready. The delay
/// avoids a false alarm when all shards fail, which the replicas notice at slightly different times.
const ISOLATION_DELAY: Duration = Duration::from_secs(3);

impl Task {
    pub(super) fn send_report(&self) {
        let has_joined = self.cluster.state() != ReplicaState::Joining;
        let can_serve = self.parts.readiness.is_ready() && self.has_usable_shard();
        let is_isolated = self.isolated_since.is_some();
        let has_complete_pins = self.parts.router.is_complete();

        let condition = Condition { has_joined, can_serve, is_isolated, has_complete_pins };
        self.reports.send(&self.mesh, self.parts.clock.now(), condition, self.parts.router.bindings());
    }

    /// Keeps a joining replica unready, and logs why, while a peer rejects it, its clock is wrong, its peers are
    /// unknown or it would rename a shard. A replica that is already ready stays ready.
    pub(super) fn check_refusals(&mut self) {
        let refusal = self.mesh.refusal().map(|(address, why)| {
            format!("{address} refuses this replica: {}", why.refusal().unwrap_or_else(|| why.as_str()))
        });
        self.handle(Input::Refused(refusal.is_some()));

        let clock_problem = self.check_clock().map(|offset| {
            format!("its clock differs from the other replicas' by about {} min", (offset.as_secs() + 30) / 60)
        });
        let lookup_problem = self.mesh.lookup_problem().filter(|_| self.mesh.links().is_empty());

        // After an in-place upgrade, the process has the pins and has checked the names, so these do not make it unready.
        let start_problem = self.parts.readiness.is_joining().then(|| lookup_problem.or_else(|| self.renamed_shard()));
        let why = refusal.or(clock_problem).or(start_problem.flatten());
        self.set_obstacle(why.filter(|_| self.cluster.state() == ReplicaState::Joining));
    }

    /// Keeps a starting replica from replacing the others until it knows its shards, and renames none that has rooms.
    pub(super) fn check_names(&mut self) {
        let readiness = &self.parts.readiness;
        if self.cluster.state() == ReplicaState::Joining && readiness.is_joining() {
            self.cluster.defer_readiness(readiness.is_starting() || self.renamed_shard().is_some());
        }
    }

    /// Describes a shard with rooms that another replica has, and whose server has another name on this replica.
    fn renamed_shard(&self) -> Option<String> {
        let router = &self.parts.router;
        let shards = router.shards();
        let mut missing = shards
            .iter()
            .filter(|it| !it.present && it.operator != Some(ShardState::Down) && router.rooms_on(it.id) > 0);

        missing.find_map(|old| {
            let addresses = self.reports.addresses_of(&old.name);
            let new = shards.iter().find(|it| it.present && it.addresses.iter().any(|at| addresses.contains(at)))?;
            Some(format!("it would rename the shard {} to {}, and so move its rooms", old.name, new.name))
        })
    }

    pub(super) fn set_obstacle(&mut self, why: Option<String>) {
        if why == self.obstacle {
            return;
        }

        if let Some(why) = &why {
            tracing::warn!("this replica cannot become ready: {why}");
        }
        self.parts.readiness.set_refused(why.clone());
        self.obstacle = why;
    }

    /// Checks whether the local clock differs so much from the other replicas' that they would treat each other's pins
    /// as expired. If so, suspends joining the cluster and returns the difference. Otherwise lets joining continue.
    pub(super) fn check_clock(&mut self) -> Option<Duration> {
        let (ttl, _) = self.parts.router.limits();
        let offset = self.reports.clock_offset().filter(|offset| *offset >= ttl.max(CLOCK_TOLERANCE));

        self.cluster.hold_join(offset.is_some());
        offset
    }

    /// Returns `false` after a restart during an outage of discovery. Shards that were restored from the snapshot then
    /// carry their calls, but get no new rooms.
    fn has_discovered_shard(&self) -> bool {
        self.parts.router.shards().iter().any(|shard| shard.present || shard.takes_rooms())
    }

    fn has_usable_shard(&self) -> bool {
        self.has_discovered_shard() && self.parts.router.shards().is_any_reachable()
    }

    /// Makes this replica unready while it has no usable shard and another replica does.
    pub(super) fn check_isolation(&mut self) {
        let is_cut_off = !self.has_usable_shard() && self.reports.another_can_serve();
        self.isolated_since = is_cut_off.then(|| self.isolated_since.unwrap_or_else(Instant::now));

        let delay = if self.has_discovered_shard() { ISOLATION_DELAY } else { Duration::ZERO };
        let is_isolated = self.isolated_since.is_some_and(|since| since.elapsed() >= delay);
        let was_isolated = self.parts.readiness.set_isolated(is_isolated);
        if is_isolated && !was_isolated {
            tracing::warn!("this replica is not ready, because it reaches no shard while another replica does");
        }
    }
}
