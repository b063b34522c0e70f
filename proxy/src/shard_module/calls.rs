//! Keeps telephone callers out of a room that may have lost its rules.
//!
//! Jigasi rejoins by itself after a lost connection, and that looks like a new call. A shard's module refuses calls to a
//! room that has just moved to its shard without its rules. The proxy reports the time of the move to the module. If
//! the module is not connected, the proxy refuses the calls itself.

use std::time::{Duration, Instant};

use router_core::{cluster::ReplicaState, room::RoomKey, shard::ShardName, time::Timestamp};

use super::{Modules, Status};
use crate::{replicas::Member, routing::Routing};

/// Time within which Jigasi tries to rejoin. It waits up to 300 s between its attempts.
const RETRY_WINDOW: Duration = Duration::from_secs(310);
/// The gaps are updated every second, so a longer pause shows that this process was frozen. A shorter one cannot hide a
/// meeting that already has a lobby and a caller.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after a stall within which this replica notices dead peers, and receives the missed pins from live ones.
const CATCH_UP_DELAY: Duration = Duration::from_secs(5);

/// Gaps in this process's knowledge of recent meetings. During a gap, a missing pin or record does not prove that a
/// room is new.
#[derive(Clone, Copy)]
pub(super) struct Gaps {
    /// The time of this process's start or last stall while its pin table is incomplete, and `None` afterwards.
    pins: Option<Timestamp>,
    /// The last time at which a meeting could exist without a record in this process.
    records: Timestamp,
    last_update: Option<Timestamp>,
    last_stall: Option<Timestamp>,
}

impl Gaps {
    pub(super) fn new(started: Timestamp) -> Self {
        Self { pins: Some(started), records: started, last_update: None, last_stall: None }
    }

    /// Returns the time since a room may have moved from another shard, if that is less than `RETRY_WINDOW`. `moved` is
    /// the time at which the room's pin replaced an earlier one. Without such a time, and while the pin table is
    /// incomplete, the room is assumed to have moved when the table became incomplete.
    fn since_move(self, moved: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
        moved.or(self.pins).map(|time| now.since(time)).filter(|elapsed| *elapsed < RETRY_WINDOW)
    }

    /// Like [`Self::since_move`], but returns `None` if this process has missed no record within `RETRY_WINDOW`. A room
    /// without a record then had no meeting.
    fn since_unrecorded_move(self, moved: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
        self.since_move(moved, now).filter(|_| now.since(self.records) < RETRY_WINDOW)
    }
}

impl Modules {
    /// Returns whether the proxy must refuse a new call to a room on `shard`, and logs the reason.
    pub(crate) fn refuses_call(&self, room: RoomKey, shard: &ShardName) -> bool {
        let is_guarded = self.status(shard) == Some(Status::Connected);
        let now = self.routing.clock.now();
        let is_refused = !is_guarded && self.update_gaps().since_move(self.moved_at(room), now).is_some();

        if is_refused && let Some(times) = self.refused_calls.due(Instant::now()) {
            tracing::warn!(
                %room, %shard, times,
                "telephone call refused, because its room may have just lost its rules and the shard module is not \
                 connected"
            );
        }
        is_refused
    }

    /// Returns the time since a room may have moved, if that was recent and this process may have missed the record of
    /// its meeting.
    pub(super) fn since_unrecorded_move(&self, room: RoomKey) -> Option<Duration> {
        self.update_gaps().since_unrecorded_move(self.moved_at(room), self.routing.clock.now())
    }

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

        gaps.pins.take_if(|_| router.is_complete());
        *gaps
    }

    fn peer_has_complete_pins(&self) -> bool {
        let Some(cluster) = &self.routing.cluster else { return false };
        let reports = cluster.reports();
        let now = self.routing.clock.now();

        let has_complete_pins = |peer: &Member| match reports.of(peer.node.id) {
            Some(report) => report.condition.has_complete_pins,
            // A peer of an earlier release sends no reports, so its pins count as complete once it has run long enough.
            None => now.since(peer.node.started) >= RETRY_WINDOW,
        };

        // This replica has the peer's pins only once it has joined.
        let view = cluster.view();
        let has_joined = view.members.iter().any(|member| member.own && member.state != ReplicaState::Joining);
        has_joined && view.members.iter().filter(|member| member.link.is_some()).any(has_complete_pins)
    }

    fn moved_at(&self, room: RoomKey) -> Option<Timestamp> {
        let pin = self.routing.router.lookup(room, self.routing.clock.now())?.pin;
        (pin.epoch > 1).then_some(pin.created)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fixtures;

    #[test]
    fn room_is_in_doubt_only_if_it_may_have_left_an_unknown_meeting_recently() {
        let now = Timestamp(1_000_000);
        let ago = |seconds: u64| Timestamp(now.0 - seconds * 1000);

        for (case, pins, records, moved, expected) in [
            ("never moved", None, 0, None, None),
            ("moved while a shard had no module", None, 0, Some(20), Some(20)),
            ("moved long ago", None, 0, Some(310), None),
            ("moved while all meetings were known", None, 310, Some(20), None),
            ("started without pins", Some(60), 60, None, Some(60)),
            ("started without pins long ago", Some(310), 0, None, None),
        ] {
            let gaps = Gaps { pins: pins.map(ago), records: ago(records), ..Gaps::new(now) };
            assert_eq!(gaps.since_unrecorded_move(moved.map(ago), now), expected.map(Duration::from_secs), "{case}");
        }
    }

    #[tokio::test]
    async fn room_that_is_placed_again_after_an_unpin_has_moved() {
        let routing = Arc::new(fixtures::routing(&["a"]));
        let modules = Modules::new(&routing);
        let room = RoomKey(1);
        let place = || routing.router.decide(room, routing.clock.now(), &[], None).unwrap();

        place();
        assert_eq!(modules.moved_at(room), None);

        routing.unpin(room).await.unwrap();
        routing.router.expire(routing.clock.now());
        place();
        assert!(modules.moved_at(room).is_some());
    }
}
