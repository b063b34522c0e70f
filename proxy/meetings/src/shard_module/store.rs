//! Decides which record of a meeting is current. This module performs no I/O.
//!
//! The current record is the last one that the room's shard reported while the room was still there. After a move, the
//! old shard reports that all participants have left. That report must neither remove their rights (seats) from the
//! record nor end the meeting.
//!
//! A meeting's generation increases whenever it starts or is restored, and a later generation normally prevails. The
//! exception is a room that was split into parts on two shards. If the part with the older generation continues, it
//! outranks the abandoned newer part, whose rules may be weaker.

#[cfg(test)]
mod tests;
mod transfer;

use std::{
    collections::{BTreeMap, HashMap},
    ops::RangeInclusive,
    sync::Arc,
    time::{Duration, Instant},
};

use router_core::{room::RoomKey, shard::ShardName};

pub(crate) use self::transfer::TransferredRecord;
use super::{
    attendance::MeetingCounts,
    protocol::{MeetingId, Protections, Record},
};

/// Time for which a record is kept after its shard has stopped confirming it. That is enough for a shard to reboot, and
/// for a participant to reload the page and click to join.
const RECORD_TTL: Duration = Duration::from_secs(300);
/// Replaces `RECORD_TTL` while the room is on a shard that responds but has no usable module. The meeting continues
/// there and its rules may change unreported, so the record soon becomes unreliable.
const UNREPORTED_TTL: Duration = Duration::from_secs(3);
/// Time that a move may take. During it, a shard that the room has left cannot replace the record, even if the room
/// returns there.
const MOVE_TIME: Duration = Duration::from_secs(30);
/// Maximum size of one record. It is enough for the module's limit of 2,000 seats (one for each participant).
const MAX_RECORD_BYTES: usize = 256 * 1024;

/// A prediction of whether a meeting would keep its rules if its room moved.
#[derive(Debug, PartialEq, Eq)]
pub struct Outlook {
    /// The meeting's protections, such as `password`.
    pub protections: Vec<String>,
    /// The first destination that would not restore the meeting's rules, and the reason.
    pub loss: Option<(ShardName, Loss)>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Loss {
    NoModule,
    /// The latest record did not fit into the store.
    Outdated,
    /// The shard lacks Jitsi's module for this protection.
    Unsupported(String),
    /// The shard hosts another meeting in a room of the same name.
    Occupied,
}

#[derive(Default)]
pub(super) struct Store {
    meetings: BTreeMap<MeetingId, Meeting>,
    /// The protections that each connected shard can restore.
    shards: HashMap<ShardName, Protections>,
    bytes: usize,
    pub(super) max_bytes: usize,
}

#[derive(Default)]
struct Meeting {
    /// The latest record from each connected shard on which the meeting has not ended.
    reports: Vec<(ShardName, Arc<Record>)>,
    current: Option<Current>,
    /// Whether a record newer than `current` was refused because of the store's size limits.
    is_outdated: bool,
    newest: Option<NewestPart>,
}

/// The last known state of the meeting's highest generation on any shard. If the room is split across shards, this is
/// its newest part.
struct NewestPart {
    generation: u64,
    protections: Protections,
    is_occupied: bool,
    seen: Instant,
}

struct Current {
    shard: ShardName,
    record: Arc<Record>,
    /// The last time at which the room's shard was known to have this record.
    confirmed: Instant,
    is_frozen: bool,
    /// The highest generation that started elsewhere while this part of the room continued, or else 0.
    outranked: u64,
}

impl Store {
    pub(super) fn count(&self) -> usize {
        self.meetings.values().filter(|meeting| meeting.current.is_some()).count()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn contains(&self, id: MeetingId) -> bool {
        self.meetings.contains_key(&id)
    }

    /// Gives a meeting another ID. After an upgrade, it can exist under both, and the copy that a shard reports is kept.
    pub(super) fn rename(&mut self, old: MeetingId, new: MeetingId) {
        let Some(meeting) = self.meetings.remove(&old) else { return };

        if meeting.reports.is_empty() && self.contains(new) {
            self.bytes -= meeting.bytes();
        } else if let Some(replaced) = self.meetings.insert(new, meeting) {
            self.bytes -= replaced.bytes();
        }
    }

    pub(super) fn connect(&mut self, shard: &ShardName, supported: Protections) {
        self.shards.insert(shard.clone(), supported);
    }

    /// Discards a shard's reports. The current records stay until they expire.
    pub(super) fn disconnect(&mut self, shard: &ShardName) {
        if self.shards.remove(shard).is_some() {
            self.update_all(|_, meeting| meeting.reports.retain(|(from, _)| from != shard));
        }
    }

    /// Stores a record that `shard` has reported. `is_home` returns whether a room is on a shard. Returns `false` if
    /// the record is refused because of the size limits.
    pub(super) fn report(
        &mut self,
        id: MeetingId,
        shard: &ShardName,
        mut record: Record,
        now: Instant,
        is_home: impl Fn(RoomKey, &ShardName) -> bool,
    ) -> bool {
        let has_ended = record.state.is_empty();
        let is_known = self.meetings.contains_key(&id);

        // The last quarter of `max_bytes` is reserved for known meetings, so that they can grow and move.
        let limit = if is_known { self.max_bytes } else { self.max_bytes / 4 * 3 };
        let replaced = match self.meetings.get(&id) {
            Some(meeting) if is_home(id.room, shard) => meeting.replaced_by(shard),
            _ => 0,
        };
        let fits = |record: &Record, limit| {
            record.bytes() <= MAX_RECORD_BYTES && self.bytes - replaced + record.bytes() <= limit
        };

        // Any participant can enlarge the extras, so they are accepted only into the first quarter.
        if !fits(&record, self.max_bytes / 4) {
            record.extras = String::new();
        }
        if !has_ended && !fits(&record, limit) {
            // Keep the previous record, because outdated protection is better than none.
            self.meetings.entry(id).and_modify(|meeting| meeting.is_outdated = true);
            return false;
        }

        let mut meeting = self.meetings.remove(&id).unwrap_or_default();
        self.bytes -= meeting.bytes();
        meeting.reports.retain(|(from, _)| from != shard);

        if meeting.newest.as_ref().is_none_or(|newest| newest.generation <= record.generation) {
            meeting.newest = Some(NewestPart::new(&record, now));
        }
        meeting.is_outdated &= !is_home(id.room, shard);

        if has_ended {
            meeting.current.take_if(|current| is_home(id.room, shard) && current.yields_to(&record, now));
        } else {
            meeting.reports.push((shard.clone(), Arc::new(record)));
            // Accept a meeting's first record from any shard, because a replica that starts during a move can get it
            // only from the old shard.
            meeting.select(now, |shard| !is_known || is_home(id.room, shard));
        }

        self.bytes += meeting.bytes();
        if !meeting.is_empty() {
            self.meetings.insert(id, meeting);
        }
        true
    }

    /// Selects each meeting's current record again, because its room may have moved, and removes expired records.
    /// `is_unreported` returns whether a room is on a shard that responds without a usable module. Returns whether the
    /// record of a protected meeting has expired.
    pub(super) fn sweep(
        &mut self,
        now: Instant,
        is_home: impl Fn(RoomKey, &ShardName) -> bool,
        is_unreported: impl Fn(RoomKey) -> bool,
    ) -> bool {
        let mut has_lost_protection = false;

        self.update_all(|id, meeting| {
            meeting.expire_newest(now);
            meeting.select(now, |shard| is_home(id.room, shard));

            let expired = meeting.current.take_if(|current| {
                let age = now.duration_since(current.confirmed);
                age > RECORD_TTL || age > UNREPORTED_TTL && is_unreported(id.room)
            });
            has_lost_protection |= expired.is_some_and(|current| !current.record.protections.is_empty());
        });
        has_lost_protection
    }

    /// Keeps the room's current records from `shard` unchanged for `MOVE_TIME`. Only a later generation, which a shard
    /// reports when it starts or restores a meeting, can replace them earlier.
    pub(super) fn freeze(&mut self, room: RoomKey, shard: &ShardName, now: Instant) {
        let records = self.meetings.range_mut(meetings_of(room)).filter_map(|(_, meeting)| meeting.current.as_mut());

        for current in records.filter(|current| current.shard == *shard) {
            current.is_frozen = true;
            current.confirmed = now;
        }
    }

    /// Returns the record for a lookup. `home` is the requesting shard, if the room is pinned to it.
    pub(super) fn record(&self, id: MeetingId, home: Option<&ShardName>) -> Option<Record> {
        let meeting = self.meetings.get(&id)?;
        let current = meeting.current.as_ref()?;
        let mut record = Record::clone(&current.record);

        let must_restore = |shard| meeting.report_of(shard).is_none_or(|own| own.generation != record.generation);
        if home.is_some_and(must_restore) {
            record.generation = current.rank();
        }
        Some(record)
    }

    /// Returns the current record of the room's meeting whose rules have this ID.
    pub(super) fn record_with_rules(&self, room: RoomKey, rules: &str) -> Option<Arc<Record>> {
        let mut records = self.meetings.range(meetings_of(room)).filter_map(|(_, meeting)| meeting.current.as_ref());
        records.find(|current| current.record.rules == rules).map(|current| Arc::clone(&current.record))
    }

    /// Returns the outlook of the room's meeting whose rules have the ID `rules`. If `rules` is `None`, returns that of
    /// the room's meeting with the most protections.
    pub(super) fn outlook(&self, room: RoomKey, rules: Option<&str>, destinations: &[ShardName]) -> Option<Outlook> {
        let outlook = |meeting: &Meeting| {
            let current =
                meeting.current.as_ref().filter(|current| rules.is_none_or(|id| current.record.rules == id))?;
            Some(self.predict(meeting, current, destinations))
        };

        let outlooks = self.meetings.range(meetings_of(room)).filter_map(|(_, meeting)| outlook(meeting));
        outlooks.max_by_key(|outlook| outlook.protections.len())
    }

    pub(super) fn keeps_rules(&self, room: RoomKey, rules: Option<&str>, destinations: &[ShardName]) -> bool {
        !destinations.is_empty() && self.outlook(room, rules, destinations).is_some_and(|it| it.loss.is_none())
    }

    pub(super) fn connected(&self) -> impl Iterator<Item = &ShardName> {
        self.shards.keys()
    }

    /// Returns the latest records of the connected shards.
    pub(super) fn reports(&self) -> impl Iterator<Item = (RoomKey, &ShardName, &Record)> {
        let meetings = self.meetings.iter();
        meetings.flat_map(|(id, meeting)| meeting.reports.iter().map(|(shard, record)| (id.room, shard, &**record)))
    }

    /// Counts the meetings of each connected shard. They include those that a shard has lost in a restart, for as long
    /// as it could restore them.
    pub(super) fn meeting_counts(&self) -> HashMap<ShardName, MeetingCounts> {
        let mut shards: HashMap<_, _> =
            self.connected().map(|shard| (shard.clone(), MeetingCounts::default())).collect();

        for meeting in self.meetings.values() {
            let reported = meeting.reports.iter().map(|(shard, record)| (shard, record.occupied));
            let lost = meeting.current.iter().filter(|current| meeting.report_of(&current.shard).is_none());

            for (shard, is_occupied) in reported.chain(lost.map(|current| (&current.shard, false))) {
                if let Some(counts) = shards.get_mut(shard) {
                    counts.all += 1;
                    counts.occupied += u64::from(is_occupied);
                }
            }
        }
        shards
    }

    pub(super) fn outlooks(&self, shard: &ShardName, destinations: &[ShardName]) -> Vec<Outlook> {
        let outlook = |meeting: &Meeting| {
            let current = meeting.current.as_ref().filter(|current| current.shard == *shard)?;
            Some(self.predict(meeting, current, destinations))
        };
        self.meetings.values().filter_map(outlook).collect()
    }

    fn predict(&self, meeting: &Meeting, current: &Current, destinations: &[ShardName]) -> Outlook {
        let record = &current.record;
        let loss_on = |shard: &ShardName| {
            let Some(supported) = self.shards.get(shard) else { return Some(Loss::NoModule) };
            if meeting.is_outdated {
                return Some(Loss::Outdated);
            }
            if let Some(name) = record.protections.keys().find(|name| !supported.contains_key(*name)) {
                return Some(Loss::Unsupported(name.clone()));
            }

            // If the destination already has this meeting, its module does not restore the record while that meeting
            // is occupied or its generation is at least as high.
            let other = meeting.report_of(shard)?;
            let prevails = other.occupied || other.generation >= current.rank();
            (prevails && other.rules != record.rules).then_some(Loss::Occupied)
        };

        Outlook {
            protections: record.protections.keys().cloned().collect(),
            loss: destinations.iter().find_map(|shard| Some((shard.clone(), loss_on(shard)?))),
        }
    }

    fn update_all(&mut self, mut update: impl FnMut(MeetingId, &mut Meeting)) {
        self.bytes = 0;
        self.meetings.retain(|id, meeting| {
            update(*id, meeting);
            self.bytes += meeting.bytes();
            !meeting.is_empty()
        });
    }
}

impl Meeting {
    fn is_empty(&self) -> bool {
        self.reports.is_empty() && self.current.is_none()
    }

    fn bytes(&self) -> usize {
        let reported = || self.reports.iter().map(|(_, record)| record);
        let current = self.current.as_ref().map(|current| &current.record);
        let unshared = current.filter(|current| !reported().any(|record| Arc::ptr_eq(record, current)));

        reported().chain(unshared).map(|record| record.bytes()).sum()
    }

    fn report_of(&self, shard: &ShardName) -> Option<&Record> {
        self.reports.iter().find(|(from, _)| from == shard).map(|(_, record)| &**record)
    }

    /// Returns the number of bytes that are freed if a new record from `shard` replaces the current one.
    fn replaced_by(&self, shard: &ShardName) -> usize {
        let current = self.current.as_ref().filter(|current| current.shard == *shard && !current.is_frozen);
        current.map_or(0, |current| current.record.bytes())
    }

    /// Forgets the newest part once no shard or replica can have its record.
    fn expire_newest(&mut self, now: Instant) {
        self.newest.take_if(|newest| {
            if self.reports.iter().any(|(_, record)| record.generation == newest.generation) {
                newest.seen = now;
            }
            now.duration_since(newest.seen) > RECORD_TTL
        });
    }

    /// Makes the report of the room's shard the current record.
    fn select(&mut self, now: Instant, is_home: impl Fn(&ShardName) -> bool) {
        let reports = self.reports.iter().filter(|(shard, _)| is_home(shard));
        let Some((shard, record)) = reports.max_by_key(|(_, record)| record.generation) else { return };

        if self.current.as_ref().is_some_and(|current| !current.yields_to(record, now)) {
            return;
        }

        let outranked = match &self.current {
            _ if record.occupied => {
                self.newest.as_ref().filter(|newest| newest.yields_to(record)).map_or(0, |it| it.generation)
            }
            Some(current) if current.record.generation == record.generation => current.outranked,
            _ => 0,
        };
        let record = Arc::clone(record);
        self.current = Some(Current { shard: shard.clone(), record, confirmed: now, is_frozen: false, outranked });
    }
}

impl NewestPart {
    fn new(record: &Record, now: Instant) -> Self {
        Self {
            generation: record.generation,
            protections: record.protections.clone(),
            is_occupied: record.occupied,
            seen: now,
        }
    }

    /// Returns whether `older`, the record of a continuing part of a split room, outranks this newer part. `older` was
    /// selected by a pin that may be out of date, so it only wins if it has all protections of this part.
    fn yields_to(&self, older: &Record) -> bool {
        let keeps_all = self.protections.keys().all(|name| older.protections.contains_key(name));
        let adds_one = older.protections.len() > self.protections.len();
        let is_preferable = adds_one || (!self.is_occupied && !older.protections.is_empty());

        older.generation < self.generation && keeps_all && is_preferable
    }
}

impl Current {
    /// Returns the generation that a shard which has to restore this record receives with it. It is higher than any
    /// generation that the record has outranked, so that the shard's module prefers this record.
    fn rank(&self) -> u64 {
        self.record.generation.max(self.outranked.saturating_add(1))
    }

    /// Returns whether a record from the room's shard replaces this one.
    fn yields_to(&self, other: &Record, now: Instant) -> bool {
        let is_settled = now.duration_since(self.confirmed) > MOVE_TIME;

        match other.generation.cmp(&self.record.generation) {
            std::cmp::Ordering::Greater => other.occupied || other.generation > self.outranked,
            std::cmp::Ordering::Equal => !self.is_frozen || is_settled,
            // The room was split by a partition, and its older part has continued.
            std::cmp::Ordering::Less => other.occupied && is_settled,
        }
    }
}

fn meetings_of(room: RoomKey) -> RangeInclusive<MeetingId> {
    MeetingId { room, jid: [0; 32] }..=MeetingId { room, jid: [u8::MAX; 32] }
}
