//! Checks observations against the invariants. It uses no clock and no I/O, so the result is deterministic.

use std::collections::BTreeMap;

use super::{
    history::History,
    room::{Room, Session},
};

/// A violation within this time after a replica's crash or restart is attributed to that event.
const RESTART_EFFECT_MS: u64 = 10_000;
/// A violation within this time after a partition is attributed to the partition.
const HEAL_EFFECT_MS: u64 = 30_000;

/// Uncertainty of a pin's expiry time, as seen from outside the proxy.
const TTL_SLACK_MS: u64 = 1_000;
/// Two responses for the same room count as concurrent if they are at most this far apart.
const CONCURRENT_MS: u64 = 3_000;

/// Time for replicas to agree after a partition. Sessions get [`SETTLE_MS`] to reach the room's shard after a partition
/// or a move.
const AGREE_MS: u64 = 2_000;
const SETTLE_MS: u64 = 5_000;
/// Rooms may still leave a shard for this long after it has recovered, because health checks lag.
const HEALTH_CHECK_LAG_MS: u64 = 5_000;

/// The guarantees of the proxy under test.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// Pin TTL, counted from the room's last request. A room that was idle for longer counts as new.
    pub ttl_ms: u64,
    /// Maximum number of pins in the cluster, or `None` if there is no limit.
    pub max_pins: Option<usize>,
    /// Number of rooms by which replicas may exceed `max_pins` when they admit rooms concurrently.
    pub max_overshoot: usize,
}

impl Default for Rules {
    fn default() -> Self {
        Self { ttl_ms: 600_000, max_pins: None, max_overshoot: 0 }
    }
}

/// A response from a shard.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShardResponse<'a> {
    pub(super) room: &'a str,
    pub(super) shard: &'a str,
    /// Index of the replica that forwarded the response.
    pub(super) replica: usize,
    /// ID of the session that carried the response, or `None` for a request that the proxy routed separately.
    pub(super) session: Option<u64>,
    /// Time at which the request was sent. `end` is the time at which the response arrived.
    pub(super) start: u64,
    pub(super) end: u64,
}

/// An invariant violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Number of the invariant in docs/concepts.md, from 1 to 5.
    pub invariant: u8,
    /// Time of the observation.
    pub t_ms: u64,
    /// The affected room.
    pub room: String,
    /// Description of the observation.
    pub text: String,
}

/// Counts that show whether the faults had an effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Sessions opened, over WebSocket or BOSH.
    pub sessions: u64,
    /// Sessions lost.
    pub disconnects: u64,
    /// Number of times that a room moved to another shard.
    pub moves: u64,
    /// Requests and handshakes that failed with status 503.
    pub refused: u64,
}

/// The history of a run and the violations found in it.
#[derive(Debug, Default)]
pub(super) struct InvariantChecker {
    rules: Rules,
    rooms: BTreeMap<String, Room>,
    pub(super) history: History,
    /// Whether the pin limit is currently exceeded. The violation is not reported again until the pin count has dropped
    /// back within the limit.
    over_pin_limit: bool,
    pub(super) violations: Vec<Violation>,
    pub(super) totals: Totals,
}

impl InvariantChecker {
    /// Creates a checker with an empty history.
    pub(super) fn new(rules: Rules) -> Self {
        Self { rules: Rules { ttl_ms: rules.ttl_ms.max(2 * TTL_SLACK_MS), ..rules }, ..Self::default() }
    }

    /// Records a new session on `shard` and returns its ID.
    pub(super) fn opened(&mut self, room: &str, shard: &str, now: u64) -> u64 {
        self.totals.sessions += 1;
        let room = self.rooms.entry(room.to_owned()).or_default();
        room.sessions.insert(self.totals.sessions, Session { shard: shard.to_owned(), seen: now });
        self.totals.sessions
    }

    /// Records the end of a session. `lost` is true for a disconnect.
    pub(super) fn closed(&mut self, room: &str, session: u64, lost: bool) {
        self.totals.disconnects += u64::from(lost);
        if let Some(room) = self.rooms.get_mut(room) {
            room.sessions.remove(&session);
        }
    }

    /// Records and checks a response from a shard.
    pub(super) fn record_response(&mut self, response: &ShardResponse<'_>) {
        let ShardResponse { shard, end, session, .. } = *response;
        // Take the room out of the map, so that the check can borrow the other rooms.
        let mut room = self.rooms.remove(response.room).unwrap_or_default();
        if let Some(session) = session.and_then(|id| room.sessions.get_mut(&id)) {
            session.seen = end;
        }
        self.check(&mut room, response);
        room.record_response(shard, end);
        self.rooms.insert(response.room.to_owned(), room);
    }

    fn check(&mut self, room: &mut Room, response: &ShardResponse<'_>) {
        let ShardResponse { shard, start, end, session, .. } = *response;
        // The exact expiry time of a pin is unknown, so around that time both the old shard and a new one are accepted.
        let ttl = self.rules.ttl_ms;
        let may_have_expired =
            |home: &str| room.is_expired(start, if home == shard { ttl + TTL_SLACK_MS } else { ttl - TTL_SLACK_MS });
        let Some(home) = room.home.clone().filter(|home| !may_have_expired(home)) else {
            room.settle(shard, end);
            room.disputed = false;
            room.tolerated.clear();
            self.check_placement(response);
            self.check_pin_limit(response);
            return;
        };
        let allowance = if session.is_some() { SETTLE_MS } else { AGREE_MS };
        if self.history.partitions.overlaps(start.saturating_sub(allowance), end) {
            // Once the room's shard has been determined after a partition, sessions on other shards are given time to
            // move. Their responses do not mark the room as `disputed` again.
            let settled = !self.history.partitions.is_open()
                && room.settled.is_some_and(|at| self.history.partitions.last_end(end) == Some(at));
            room.disputed |= home != shard && !settled;
            return;
        }
        if std::mem::take(&mut room.disputed) {
            // The first response after the partition determines the room's shard.
            self.totals.moves += u64::from(home != shard);
            room.settled = self.history.partitions.last_end(end);
            room.settle(shard, end);
            return;
        }
        if home == shard || room.tolerated.get(shard).is_some_and(|until| *until >= start) {
            return;
        }
        let since = room.home_seen.min(start.saturating_sub(HEALTH_CHECK_LAG_MS));
        if self.history.shards.get(&home).is_some_and(|history| history.unusable.overlaps(since, end)) {
            self.totals.moves += 1;
            // Sessions on the old shard get time to notice the move.
            room.tolerated.insert(home, end + SETTLE_MS);
            room.settle(shard, end);
            self.check_placement(response);
            return;
        }
        self.totals.moves += 1;
        let (invariant, text) = self.classify(room, &home, response);
        // A lasting split is reported once.
        room.tolerated.insert(shard.to_owned(), u64::MAX);
        self.record_violation(invariant, end, response.room, text);
    }

    /// Classifies a response from an unexpected shard while the room's expected shard is usable. Returns the number of
    /// the violated invariant and a description.
    fn classify(&self, room: &Room, home: &str, response: &ShardResponse<'_>) -> (u8, String) {
        let ShardResponse { shard, replica, start, end, .. } = *response;
        let seen = match response.session {
            None => format!("replica-{replica} sent a request to {shard}"),
            Some(_) => format!("a session through replica-{replica} is on {shard}"),
        };
        let restart_effect = start.saturating_sub(RESTART_EFFECT_MS).min(room.home_seen);
        if let Some(healed) = room.settled.filter(|healed| end < healed + HEAL_EFFECT_MS) {
            let after = end - healed.min(end);
            (2, format!("{seen}, {after} ms after a partition; the agreed shard was {home}"))
        } else if self.is_full(end) && end.saturating_sub(room.home_since) > CONCURRENT_MS {
            (5, format!("{seen} although the room is in use on {home}: evicted from a full table"))
        } else if self.history.restarts.overlaps(restart_effect, end) {
            (3, format!("{seen} after a replica's restart; the room was on {home}"))
        } else if self.history.shards.get(home).is_some_and(|history| history.draining.overlaps(room.home_seen, end)) {
            (4, format!("{seen}; the room was on {home}, which is draining and must keep its rooms"))
        } else if room.has_session_on(home, end) || end.saturating_sub(room.home_seen) <= CONCURRENT_MS {
            (1, format!("{seen} while other participants are on {home}"))
        } else {
            (4, format!("{seen}; the room was on {home}, which was healthy"))
        }
    }

    /// Checks that a room was not placed on a removed or draining shard.
    fn check_placement(&mut self, response: &ShardResponse<'_>) {
        let ShardResponse { room, shard, replica, start, end, .. } = *response;
        let Some(history) = self.history.shards.get(shard) else { return };
        if history.removed.open_before(start) {
            let text = format!("replica-{replica} placed the room on {shard}, which was removed");
            self.record_violation(4, end, room, text);
        } else if history.draining.open_before(start) {
            let text = format!("replica-{replica} placed the room on {shard}, which is draining");
            self.record_violation(4, end, room, text);
        }
    }

    /// Checks that a new room does not exceed the pin limit.
    fn check_pin_limit(&mut self, response: &ShardResponse<'_>) {
        let Some(bound) = self.rules.max_pins else { return };
        // Add the current room, which has been taken out of the map.
        let pinned_rooms = self.pinned_rooms(response.end) + 1;
        let was_over = std::mem::replace(&mut self.over_pin_limit, pinned_rooms > bound + self.rules.max_overshoot);
        if self.over_pin_limit && !was_over {
            let text = format!("new room number {pinned_rooms} was not refused, although the limit is {bound}");
            self.record_violation(5, response.end, response.room, text);
        }
    }

    /// Returns the number of rooms that the proxy must still have a pin for.
    fn pinned_rooms(&self, now: u64) -> usize {
        // Exclude pins that may have just expired.
        let ttl = self.rules.ttl_ms - TTL_SLACK_MS;
        self.rooms.values().filter(|room| room.home.is_some() && !room.is_expired(now, ttl)).count()
    }

    fn is_full(&self, now: u64) -> bool {
        self.rules.max_pins.is_some_and(|bound| self.pinned_rooms(now) + 1 >= bound)
    }

    /// Records a failed request, and checks that a full table refuses only new rooms, with 503.
    pub(super) fn record_failure(&mut self, name: &str, status: Option<u16>, replica: usize, start: u64, end: u64) {
        self.totals.refused += u64::from(status == Some(503));
        let Some(status) = status else { return };
        if self.rules.max_pins.is_none() || !self.is_full(end) {
            return;
        }
        let room = self.rooms.get(name).filter(|room| !room.is_expired(start, self.rules.ttl_ms - TTL_SLACK_MS));
        let Some(home) = room.and_then(|room| room.home.clone()) else {
            if status != 503 {
                let text = format!("replica-{replica} refused a new room with {status}; a full table must return 503");
                self.record_violation(5, end, name, text);
            }
            return;
        };
        let from = start.saturating_sub(HEALTH_CHECK_LAG_MS);
        let excused = self.history.shards.get(&home).is_some_and(|history| history.unusable.overlaps(from, end))
            || self.history.partitions.overlaps(from, end)
            || self.history.restarts.overlaps(from, end);
        if status == 503 && !excused {
            let text = format!("replica-{replica} refused a room that is in use on {home}");
            self.record_violation(5, end, name, text);
        }
    }

    fn record_violation(&mut self, invariant: u8, t_ms: u64, room: &str, text: String) {
        self.violations.push(Violation { invariant, t_ms, room: room.to_owned(), text });
    }
}
