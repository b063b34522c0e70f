//! Tracks the gaps in this process's knowledge of recent meetings. During a gap, a missing pin or record does not prove
//! that a room is new.

use std::time::Duration;

use proxy_routing::{replicas::Member, routing::Routing};
use router_core::{cluster::ReplicaState, time::Timestamp};

use super::{Modules, Status, rules::RETRY_WINDOW};

/// The gaps are updated every second, so a longer pause shows that this process was frozen. A shorter one cannot hide a
/// meeting that already has a lobby and a caller.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after a stall within which this replica notices dead peers, and receives the missed pins from live ones.
const CATCH_UP_DELAY: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub(super) struct Gaps {
    /// The time of this process's start or last stall while its pin table is incomplete, and `None` afterwards.
    pub(super) pins: Option<Timestamp>,
    /// The last time at which a meeting could exist without a record in this process.
    pub(super) records: Timestamp,
    pub(super) last_update: Option<Timestamp>,
    pub(super) last_stall: Option<Timestamp>,
}

impl Gaps {
    pub(super) fn new(started: Timestamp) -> Self {
        Self { pins: Some(started), records: started, last_update: None, last_stall: None }
    }
}

impl Modules {
    /// Notes that the store has lost a record or had no space for it.
    pub(super) fn note_lost_record(&self) {
        self.gaps.lock().records = self.routing.clock.now();
    }

    /// Updates the gaps from the states of the feeds and of the cluster, and returns them.
    pub(super) fn update_gaps(&self) -> Gaps {
        // A shard whose module is unusable or not yet contacted may host meetings without reporting them. An
        // unreachable shard does not count, because no meeting can start there.
        let shards = self.routing.router.shards();
        if shards.iter().any(|shard| self.status(&shard.name).is_none_or(Status::is_unusable)) {
            self.note_lost_record();
        }

        let Routing { router, clock, cluster, .. } = &*self.routing;
        let mut gaps = self.gaps.lock();
        let now = clock.now();

        // While this replica was frozen, the others may have opened rooms, and then failed.
        let pause = gaps.last_update.replace(now).map_or(Duration::ZERO, |time| now.since(time));
        if pause > STALL_TIMEOUT && cluster.is_some() {
            tracing::warn!(seconds = pause.as_secs(), "this replica was frozen, and may have missed new rooms");
            *gaps = Gaps { last_update: Some(now), last_stall: Some(now), ..Gaps::new(now) };
            router.set_incomplete();
        }

        let has_outlasted_retries = gaps.pins.is_some_and(|time| now.since(time) >= RETRY_WINDOW);
        let has_caught_up = gaps.last_stall.is_none_or(|time| now.since(time) >= CATCH_UP_DELAY);
        let has_copied_pins = || has_caught_up && self.peer_has_complete_pins();
        if !router.is_complete() && (has_outlasted_retries || has_copied_pins()) {
            router.set_complete();
        }

        if router.is_complete() {
            gaps.pins = None;
        }
        *gaps
    }

    fn peer_has_complete_pins(&self) -> bool {
        let Some(cluster) = &self.routing.cluster else { return false };
        let reports = cluster.reports();
        let now = self.routing.clock.now();

        let has_complete_pins = |peer: &Member| match reports.of(peer.node.id) {
            Some(report) => report.condition.has_complete_pins,
            // The pins of a peer without a report count as complete once it has run long enough.
            None => now.since(peer.node.started) >= RETRY_WINDOW,
        };

        // This replica has the peer's pins only once it has joined.
        let view = cluster.view();
        let has_joined = view.members.iter().any(|member| member.own && member.state != ReplicaState::Joining);
        has_joined && view.members.iter().filter(|member| member.link.is_some()).any(has_complete_pins)
    }
}
