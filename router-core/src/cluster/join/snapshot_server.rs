//! Serves snapshots of the table to joining replicas, chunk by chunk.
//!
//! Chunks are sent as fast as the receiver accepts them, but a large table is spread over at least [`HANDOVER_TICKS`]
//! ticks. This leaves CPU time for placing new rooms during the transfer, and a joining replica can wait a few seconds.

use std::collections::{BTreeMap, VecDeque};

use crate::{
    cluster::{
        ReplicaId,
        message::Message,
        repair::{Table, max_encoded_len},
    },
    pin::Pin,
    room::RoomKey,
};

/// Maximum number of concurrent snapshots. Each holds one group of the table in memory (4,000 of a million pins).
const MAX_ACTIVE_SNAPSHOTS: usize = 4;
/// Maximum number of queued snapshot requests. Further requests are ignored, and their senders try another replica.
const MAX_WAITING: usize = 64;
/// Maximum chunk size in bytes. The bulk lane limits frames to 32 KiB.
const MAX_CHUNK_BYTES: usize = 31 * 1024;

/// Minimum number of 10 ms ticks over which a large table is sent. The transfer then takes 3 s, which is within the
/// target of 5 s for joining.
pub(super) const HANDOVER_TICKS: usize = 300;
/// Lower bound for the number of chunks that may be sent per tick, regardless of the table's size.
const MIN_CHUNKS_PER_TICK: usize = 6;

/// Progress of one snapshot.
#[derive(Debug, Default)]
struct Cursor {
    /// Number of chunks that may still be sent in this tick.
    allowance: usize,
    /// Whether the next chunk is waiting only for a new `allowance`, while the send queue for bulk messages has space.
    throttled: bool,
    /// Number of chunks that may be sent per tick, estimated from the size of the last group read.
    per_tick: usize,
    /// Pins read from the table that did not fit into the last chunk.
    rest: Vec<(RoomKey, Pin)>,
    /// Index of the next group to read, or 256 once all groups have been read.
    group: u16,
    sent: u64,
}

/// Snapshots being sent to joining replicas, and queued requests.
#[derive(Debug, Default)]
pub(in crate::cluster) struct SnapshotServer {
    active: BTreeMap<ReplicaId, Cursor>,
    waiting: VecDeque<ReplicaId>,
}

impl SnapshotServer {
    /// Handles a snapshot request; a repeated request restarts the snapshot. Returns the messages for the bulk lane,
    /// which include the first chunk unless the request was queued.
    pub(in crate::cluster) fn request(&mut self, from: ReplicaId, table: Table<'_>) -> Vec<(ReplicaId, Message)> {
        self.active.remove(&from);
        if !self.waiting.contains(&from) && self.waiting.len() < MAX_WAITING {
            self.waiting.push_back(from);
        }
        self.admit(table)
    }

    /// Returns the next chunk for a replica whose bulk lane has space, if a snapshot is being sent to that replica.
    pub(in crate::cluster) fn drained(&mut self, to: ReplicaId, table: Table<'_>) -> Vec<(ReplicaId, Message)> {
        let mut out = self.send(to, table);
        out.extend(self.admit(table));
        out
    }

    /// Renews each snapshot's allowance of chunks, and returns the chunks that were held back. Called every 10 ms.
    pub(in crate::cluster) fn tick(&mut self, table: Table<'_>) -> Vec<(ReplicaId, Message)> {
        let mut ready = Vec::new();
        for (to, cursor) in &mut self.active {
            cursor.allowance = cursor.per_tick.max(MIN_CHUNKS_PER_TICK);
            if std::mem::take(&mut cursor.throttled) {
                ready.push(*to);
            }
        }

        let mut out: Vec<_> = ready.into_iter().flat_map(|to| self.send(to, table)).collect();
        out.extend(self.admit(table));
        out
    }

    /// Cancels the snapshot of a disconnected replica and starts a queued one.
    pub(in crate::cluster) fn link_down(&mut self, to: ReplicaId, table: Table<'_>) -> Vec<(ReplicaId, Message)> {
        self.active.remove(&to);
        self.waiting.retain(|waiting| *waiting != to);
        self.admit(table)
    }

    fn admit(&mut self, table: Table<'_>) -> Vec<(ReplicaId, Message)> {
        let mut out = Vec::new();
        while self.active.len() < MAX_ACTIVE_SNAPSHOTS
            && let Some(next) = self.waiting.pop_front()
        {
            self.active.insert(next, Cursor { allowance: MIN_CHUNKS_PER_TICK, ..Cursor::default() });
            out.extend(self.send(next, table));
        }
        out
    }

    /// Returns the next chunk, followed by the end marker if it is the last chunk. Returns nothing if this snapshot has
    /// already sent all the chunks that it may send in this tick.
    fn send(&mut self, to: ReplicaId, table: Table<'_>) -> Vec<(ReplicaId, Message)> {
        let Some(cursor) = self.active.get_mut(&to) else { return Vec::new() };
        let Some(allowance) = cursor.allowance.checked_sub(1) else {
            cursor.throttled = true;
            return Vec::new();
        };
        cursor.allowance = allowance;

        let pins = cursor.chunk(table);
        cursor.sent += pins.len() as u64;

        let mut out = Vec::new();
        if !pins.is_empty() {
            out.push((to, Message::SnapshotPins(pins)));
        }
        if cursor.is_at_end() {
            out.push((to, Message::SnapshotEnd { pins: cursor.sent }));
            self.active.remove(&to);
        }
        out
    }
}

impl Cursor {
    fn is_at_end(&self) -> bool {
        self.rest.is_empty() && self.group > u16::from(u8::MAX)
    }

    /// Returns a full chunk of pins. Only the last chunk can be smaller.
    fn chunk(&mut self, table: Table<'_>) -> Vec<(RoomKey, Pin)> {
        let mut chunk = Vec::new();
        let mut bytes = 0;
        loop {
            while let Some((key, pin)) = self.rest.pop() {
                bytes += max_encoded_len(&pin);
                if bytes > MAX_CHUNK_BYTES {
                    self.rest.push((key, pin));
                    return chunk;
                }
                chunk.push((key, pin));
            }

            let Ok(group) = u8::try_from(self.group) else { return chunk };
            self.rest = table.pins(group, None);
            let bytes = self.rest.first().map_or(0, |(_, pin)| self.rest.len() * max_encoded_len(pin));
            self.per_tick = (bytes * 256).div_ceil(MAX_CHUNK_BYTES * HANDOVER_TICKS);
            self.group += 1;
        }
    }
}
