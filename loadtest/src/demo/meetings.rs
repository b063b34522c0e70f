//! What the demo's participants experience, without I/O or a clock.
//!
//! A visitor can move rooms in ways that the demo does not see. A move is therefore distinguished from a split only by
//! its result: after a move, the old shard stops responding to the room's participants.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::{Duration, Instant},
};

use crate::table::{Cell, Table};

/// Time for which two shards may serve one room while it moves (invariant 2).
pub(super) const MOVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time without a disconnect after which an incident is over. The proxy spreads a shard's disconnects over 3 s.
const QUIET_INTERVAL: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct Meetings {
    participants: Vec<Participant>,
    incident: Option<Incident>,
    pub(super) split_rooms: BTreeSet<&'static str>,
    /// Errors that have not been printed yet.
    pub(super) errors: Vec<String>,
}

#[derive(Debug)]
struct Participant {
    room: &'static str,
    /// The current or most recent session.
    session: Option<Session>,
}

#[derive(Debug)]
struct Session {
    shard: String,
    proxy: usize,
    opened: Instant,
    /// Time at which the participant sent the last message that the shard has answered.
    confirmed: Instant,
    is_open: bool,
}

impl Session {
    /// Returns the time for which both sessions are known to have worked.
    fn overlap(&self, other: &Self) -> Duration {
        self.confirmed.min(other.confirmed).saturating_duration_since(self.opened.max(other.opened))
    }
}

/// The cost of one action, or of several that overlap.
#[derive(Debug)]
pub(super) struct Incident {
    last_event: Instant,
    participants: usize,
    /// The total time without a working connection, for each affected participant.
    interruptions: BTreeMap<usize, Duration>,
    /// The new shard of each room that has moved.
    moves: BTreeMap<&'static str, String>,
}

impl Meetings {
    /// Adds a participant, and returns its ID.
    pub(super) fn add(&mut self, room: &'static str) -> usize {
        self.participants.push(Participant { room, session: None });
        self.participants.len() - 1
    }

    pub(super) fn connect(&mut self, id: usize, shard: &str, proxy: usize, now: Instant) {
        let participant = &mut self.participants[id];
        let session = Session { shard: shard.into(), proxy, opened: now, confirmed: now, is_open: true };
        let (Some(previous), Some(incident)) = (participant.session.replace(session), &mut self.incident) else {
            return;
        };

        *incident.interruptions.entry(id).or_default() += now - previous.confirmed;
        if previous.shard != shard {
            incident.moves.insert(participant.room, shard.into());
        }
    }

    /// Records that the shard has answered a message, and checks whether the room is split.
    pub(super) fn confirm(&mut self, id: usize, sent: Instant) {
        if let Some(session) = &mut self.participants[id].session {
            session.confirmed = sent;
        }

        let Participant { room, session: Some(own) } = &self.participants[id] else { return };
        if self.sessions(room).any(|other| other.shard != own.shard && other.overlap(own) > MOVE_TIMEOUT) {
            self.split_rooms.insert(room);
        }
    }

    pub(super) fn disconnect(&mut self, id: usize, now: Instant) {
        if let Some(session) = &mut self.participants[id].session {
            session.is_open = false;
        }
        self.begin_incident(now);
    }

    /// Begins an incident, or extends the current one.
    pub(super) fn begin_incident(&mut self, now: Instant) {
        let incident = self.incident.get_or_insert_with(|| Incident {
            last_event: now,
            participants: self.participants.len(),
            interruptions: BTreeMap::new(),
            moves: BTreeMap::new(),
        });
        incident.last_event = now;
    }

    /// Removes and returns the incident if it is over.
    pub(super) fn end_incident(&mut self, now: Instant) -> Option<Incident> {
        let has_recovered = self.disconnected() == 0 && !self.is_moving();
        self.incident.take_if(|incident| has_recovered && now >= incident.last_event + QUIET_INTERVAL)
    }

    pub(super) fn has_incident(&self) -> bool {
        self.incident.is_some()
    }

    /// Returns whether a room is on two shards, but does not count as split yet.
    pub(super) fn is_moving(&self) -> bool {
        self.rooms().difference(&self.split_rooms).any(|room| self.shards(room).len() > 1)
    }

    pub(super) fn disconnected(&self) -> usize {
        self.participants.iter().filter(|it| it.session.as_ref().is_none_or(|session| !session.is_open)).count()
    }

    /// Returns the number of participants who have ever connected.
    pub(super) fn joined(&self) -> usize {
        self.participants.iter().filter(|participant| participant.session.is_some()).count()
    }

    /// Returns the rooms to which a participant has ever connected.
    pub(super) fn rooms(&self) -> BTreeSet<&'static str> {
        self.participants.iter().filter(|it| it.session.is_some()).map(|participant| participant.room).collect()
    }

    /// Returns the shard with the most rooms.
    pub(super) fn busiest_shard(&self) -> Option<String> {
        let shards: Vec<_> = self.rooms().into_iter().flat_map(|room| self.shards(room)).collect();
        let busiest = shards.iter().max_by_key(|shard| shards.iter().filter(|other| other == shard).count());

        busiest.map(ToString::to_string)
    }

    pub(super) fn table(&self) -> Table {
        let mut table = Table::new(["Room", "Shard", "Participants via proxy-1", "via proxy-2"]);

        for room in self.rooms() {
            let shards = Vec::from_iter(self.shards(room)).join(", ");
            let via = |proxy| Cell::number(self.sessions(room).filter(|it| it.proxy == proxy).count().to_string());
            table.rows.push(vec![Cell::text(room), Cell::text(shards), via(0), via(1)]);
        }
        table
    }

    fn sessions(&self, room: &'static str) -> impl Iterator<Item = &Session> {
        let participants = self.participants.iter().filter(move |participant| participant.room == room);
        participants.filter_map(|participant| participant.session.as_ref()).filter(|session| session.is_open)
    }

    fn shards(&self, room: &'static str) -> BTreeSet<&str> {
        self.sessions(room).map(|session| session.shard.as_str()).collect()
    }
}

impl fmt::Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times = self.interruptions.values();
        let Some((shortest, longest)) = times.clone().min().zip(times.max()) else {
            return f.write_str("Nobody was interrupted.");
        };

        write!(
            f,
            "{} of {} participants were interrupted for {:.1} to {:.1} s. All are back.",
            self.interruptions.len(),
            self.participants,
            shortest.as_secs_f64(),
            longest.as_secs_f64(),
        )?;
        if self.moves.is_empty() {
            return f.write_str("\nNo room moved.");
        }
        self.moves.iter().try_for_each(|(room, shard)| write!(f, "\nThe meeting {room} continues on {shard}."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a room of two on shard a, whose first participant has been disconnected at 1 s and reached b at 3 s.
    fn half_moved() -> (Meetings, impl Fn(u64) -> Instant) {
        let start = Instant::now();
        let at = move |seconds| start + Duration::from_secs(seconds);
        let mut meetings = Meetings::default();

        for _ in 0..2 {
            let id = meetings.add("retro");
            meetings.connect(id, "a", id, at(0));
            meetings.confirm(id, at(1));
        }
        meetings.disconnect(0, at(1));
        meetings.connect(0, "b", 0, at(3));
        (meetings, at)
    }

    #[test]
    fn move_is_reported_with_its_cost_once_everybody_is_back() {
        let (mut meetings, at) = half_moved();
        meetings.confirm(1, at(4));
        meetings.confirm(0, at(10));
        assert!(meetings.end_incident(at(10)).is_none(), "one participant is still on the old shard");

        meetings.disconnect(1, at(10));
        assert!(meetings.end_incident(at(20)).is_none(), "one participant is disconnected");

        meetings.connect(1, "b", 1, at(20));
        assert_eq!(
            meetings.end_incident(at(20)).unwrap().to_string(),
            "2 of 2 participants were interrupted for 2.0 to 16.0 s. All are back.\nThe meeting retro continues on b."
        );
        assert!(meetings.split_rooms.is_empty());
    }

    #[test]
    fn room_is_split_if_both_shards_keep_responding() {
        let (mut meetings, at) = half_moved();
        meetings.confirm(0, at(9));
        meetings.confirm(1, at(9));

        assert_eq!(meetings.split_rooms, ["retro"].into());
    }
}
