//! Decides when a meeting starts, so that exactly one replica counts it. This module performs no I/O.
//!
//! A replica on which somebody has stayed in a room announces a meeting, unless it knows of one. If several replicas do
//! so at once, the lowest ID wins, and its replica counts the meeting. All replicas remember it for as long as any of
//! them has a participant in the room, so neither a move nor a change of the replicas starts another.

#[cfg(test)]
mod tests;

use std::{collections::HashMap, time::Duration};

use router_core::{room::RoomKey, time::Timestamp};
use serde::{Deserialize, Serialize};

/// Time for which a room must have participants on one replica before it has a meeting.
const START_DELAY: Duration = Duration::from_secs(10);
/// Time for which a replica waits for competing announcements before it counts a meeting.
const COUNT_DELAY: Duration = Duration::from_secs(3);
/// Time for which a meeting outlasts its participants. It covers a resumption, and a reload after a shard has failed.
const MEETING_TTL: Duration = Duration::from_secs(120);
/// Interval at which a running meeting is announced again.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(20);
/// Maximum number of running meetings. Further ones are not counted. All of them fit into half of a link's queue.
pub(crate) const MAX_MEETINGS: usize = 30_000;

/// The time at which a meeting was first announced, and the tag of the process that did so.
type MeetingId = (Timestamp, u32);

/// Meetings that a replica reports to the others. Replicas exchange it, so the field names are fixed.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Announcement {
    /// See [`Meetings::watched_since`].
    pub(crate) watched_since: Timestamp,
    /// Each meeting's room and ID, and the seconds until it ends if it has no participant.
    pub(crate) meetings: Vec<(RoomKey, MeetingId, u32)>,
}

#[derive(Debug)]
struct Meeting {
    id: MeetingId,
    ends: Timestamp,
    announce_at: Timestamp,
    /// The time at which this replica counts the meeting, if it still has to.
    count_at: Option<Timestamp>,
}

/// A room that has local participants, but no meeting yet.
#[derive(Clone, Copy, Debug)]
struct Visit {
    since: Timestamp,
    pinned_at: Timestamp,
}

/// The running meetings of all replicas.
#[derive(Debug)]
pub(super) struct Meetings {
    /// A random number that distinguishes this process's meeting IDs from those of other processes.
    tag: u32,
    /// Start of the period in which every meeting was recorded, by this replica or by its peers.
    watched_since: Timestamp,
    running: HashMap<RoomKey, Meeting>,
    visits: HashMap<RoomKey, Visit>,
}

impl Meetings {
    pub(super) fn new(now: Timestamp, tag: u32) -> Self {
        Self { tag, watched_since: now, running: HashMap::new(), visits: HashMap::new() }
    }

    /// Merges another replica's announcement.
    pub(super) fn merge(&mut self, announcement: Announcement, now: Timestamp) {
        self.watched_since = self.watched_since.min(announcement.watched_since);

        for (room, id, ttl) in announcement.meetings {
            let ends = now + Duration::from_secs(ttl.into()).min(MEETING_TTL);
            let has_space = self.running.len() < MAX_MEETINGS;

            if let Some(meeting) = self.running.get_mut(&room) {
                meeting.ends = meeting.ends.max(ends);
                if id < meeting.id {
                    (meeting.id, meeting.count_at) = (id, None);
                }
            } else if has_space {
                self.running.insert(room, Meeting { id, ends, announce_at: now + ANNOUNCE_INTERVAL, count_at: None });
            }
        }
    }

    /// Records the rooms that have local participants. Returns the number of new meetings for this replica to count,
    /// and its announcement to the others.
    pub(super) fn update(
        &mut self,
        occupied: impl Iterator<Item = RoomKey>,
        pinned_at: impl Fn(RoomKey) -> Option<Timestamp>,
        now: Timestamp,
    ) -> (u64, Announcement) {
        let earlier = std::mem::take(&mut self.visits);
        let mut due = Vec::new();

        for room in occupied {
            if !self.running.contains_key(&room) {
                let first = || Visit { since: now, pinned_at: pinned_at(room).unwrap_or(now) };
                self.visit(room, earlier.get(&room).copied().unwrap_or_else(first), now);
            }

            let Some(meeting) = self.running.get_mut(&room) else { continue };
            meeting.ends = now + MEETING_TTL;
            if meeting.announce_at <= now {
                meeting.announce_at = now + ANNOUNCE_INTERVAL;
                due.push(meeting.entry(room, now));
            }
        }

        let mut started = 0;
        self.running.retain(|_, meeting| {
            started += u64::from(meeting.count_at.take_if(|at| *at <= now).is_some());
            now < meeting.ends
        });
        (started, Announcement { watched_since: self.watched_since, meetings: due })
    }

    /// Returns all running meetings, for a replica that may not know them.
    pub(super) fn announce_all(&self, now: Timestamp) -> Announcement {
        let meetings = self.running.iter().map(|(room, meeting)| meeting.entry(*room, now)).collect();
        Announcement { watched_since: self.watched_since, meetings }
    }

    /// Starts a meeting if the visit has lasted long enough, and otherwise remembers the visit.
    fn visit(&mut self, room: RoomKey, visit: Visit, now: Timestamp) {
        if now < visit.since + START_DELAY || self.running.len() >= MAX_MEETINGS {
            self.visits.insert(room, visit);
            return;
        }

        // After a restart or an upgrade of the only replica, the pins show which meetings its predecessor has counted.
        let was_counted = visit.pinned_at + START_DELAY + COUNT_DELAY < self.watched_since
            && visit.since < self.watched_since + MEETING_TTL;

        let count_at = (!was_counted).then(|| now + COUNT_DELAY);
        self.running.insert(room, Meeting { id: (now, self.tag), ends: now, announce_at: now, count_at });
    }
}

impl Meeting {
    fn entry(&self, room: RoomKey, now: Timestamp) -> (RoomKey, MeetingId, u32) {
        (room, self.id, self.ends.since(now).as_secs().try_into().unwrap_or(u32::MAX))
    }
}
