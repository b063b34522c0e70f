//! Converts the records for the next process in an in-place upgrade.

use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use router_core::{room::RoomKey, shard::ShardName};
use serde::{Deserialize, Serialize};

use super::{Current, Meeting, NewestPart, Store};
use crate::shard_module::protocol::{MeetingId, Protections, Record};

/// A meeting's current record, with the state that decides whether another record replaces it.
#[derive(Clone, Deserialize, Serialize)]
pub struct TransferredRecord {
    id: MeetingId,
    shard: ShardName,
    record: Record,
    /// Time since the record was last confirmed.
    age: Duration,
    is_frozen: bool,
    is_outdated: bool,
    outranked: u64,
    /// The generation and the protections of the newest part, and whether it is occupied.
    newest: Option<(u64, Protections, bool)>,
}

/// Omits the record, because it contains the room's password.
impl fmt::Debug for TransferredRecord {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("TransferredRecord").finish_non_exhaustive()
    }
}

impl Store {
    pub(in crate::shard_module) fn export(&self, now: Instant) -> Vec<TransferredRecord> {
        // The next process gets the reports and the supported protections from the feeds.
        let Self { meetings, shards: _, bytes: _, max_bytes: _ } = self;

        let mut records = Vec::new();
        for (id, Meeting { current, is_outdated, newest, reports: _ }) in meetings {
            let Some(Current { shard, record, confirmed, is_frozen, outranked }) = current else { continue };

            records.push(TransferredRecord {
                id: *id,
                shard: shard.clone(),
                record: Record::clone(record),
                age: now.duration_since(*confirmed),
                is_frozen: *is_frozen,
                is_outdated: *is_outdated,
                outranked: *outranked,
                newest: newest.as_ref().map(|part| (part.generation, part.protections.clone(), part.is_occupied)),
            });
        }
        records
    }

    /// Makes an old process's record the current one. The reports that this process has already received then replace
    /// it by the usual rules. Returns `false` if the record does not fit.
    pub(in crate::shard_module) fn import(
        &mut self,
        transferred: TransferredRecord,
        now: Instant,
        is_home: impl Fn(RoomKey, &ShardName) -> bool,
    ) -> bool {
        let TransferredRecord { id, shard, record, age, is_frozen, is_outdated, outranked, newest } = transferred;

        // The record of a known meeting normally equals one of its reports, and so needs no additional space.
        let is_known = self.meetings.contains_key(&id);
        if !is_known && self.bytes + record.bytes() > self.max_bytes {
            return false;
        }

        let meeting = self.meetings.entry(id).or_default();
        self.bytes -= meeting.bytes();

        if let Some((generation, protections, is_occupied)) = newest
            && meeting.newest.as_ref().is_none_or(|own| own.generation < generation)
        {
            meeting.newest = Some(NewestPart { generation, protections, is_occupied, seen: now });
        }

        let has_home_report = meeting.reports.iter().any(|(shard, _)| is_home(id.room, shard));
        meeting.is_outdated |= is_outdated && !has_home_report;

        let confirmed = now.checked_sub(age).unwrap_or(now);
        meeting.current = Some(Current { shard, record: Arc::new(record), confirmed, is_frozen, outranked });
        meeting.select(now, |shard| is_home(id.room, shard));

        self.bytes += meeting.bytes();
        true
    }
}
