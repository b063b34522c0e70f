//! The history of faults, as time intervals.

use std::collections::BTreeMap;

/// The start or end of a fault. Report a start before it happens and an end afterwards, so that the fault's effects are
/// never attributed to the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultEvent<'a> {
    /// The named shard is about to be killed or removed.
    ShardStopping(&'a str),
    /// A killed shard is serving again.
    ShardStarted(&'a str),
    /// All replicas know that a shard is draining.
    Draining(&'a str),
    /// All replicas know that a shard was removed.
    Removed(&'a str),
    /// A partition is about to start.
    PartitionStarting,
    /// The partition has ended.
    PartitionHealed,
    /// A replica is about to be killed or restarted.
    ReplicaStopping,
    /// All replicas are ready again.
    ReplicasReady,
}

/// The faults of a run.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) shards: BTreeMap<String, ShardHistory>,
    pub(super) partitions: Spans,
    /// Times when a replica was not running.
    pub(super) restarts: Spans,
}

impl History {
    pub(super) fn record(&mut self, event: FaultEvent<'_>, now: u64) {
        match event {
            FaultEvent::ShardStopping(name) => self.shard(name).unusable.begin(now),
            FaultEvent::ShardStarted(name) => self.shard(name).unusable.end(now),
            FaultEvent::Draining(name) => self.shard(name).draining.begin(now),
            FaultEvent::Removed(name) => self.shard(name).removed.begin(now),
            FaultEvent::PartitionStarting => self.partitions.begin(now),
            FaultEvent::PartitionHealed => self.partitions.end(now),
            FaultEvent::ReplicaStopping => self.restarts.begin(now),
            FaultEvent::ReplicasReady => self.restarts.end(now),
        }
    }

    fn shard(&mut self, name: &str) -> &mut ShardHistory {
        self.shards.entry(name.to_owned()).or_default()
    }
}

/// The faults of one shard.
#[derive(Debug, Default)]
pub(super) struct ShardHistory {
    /// Times when the shard was killed or removed. Rooms may leave it then.
    pub(super) unusable: Spans,
    /// Times when all replicas knew that the shard was draining.
    pub(super) draining: Spans,
    /// Times when all replicas knew that the shard was removed.
    pub(super) removed: Spans,
}

/// Time intervals in milliseconds, ordered by start. Only the last one can be open.
#[derive(Clone, Debug, Default)]
pub(super) struct Spans(Vec<(u64, Option<u64>)>);

impl Spans {
    /// Starts a span, unless one is already open.
    fn begin(&mut self, now: u64) {
        if !self.is_open() {
            self.0.push((now, None));
        }
    }

    /// Ends the open span, if there is one.
    fn end(&mut self, now: u64) {
        if let Some((_, end @ None)) = self.0.last_mut() {
            *end = Some(now);
        }
    }

    /// Returns whether a span is open.
    pub(super) fn is_open(&self) -> bool {
        matches!(self.0.last(), Some((_, None)))
    }

    /// Returns whether any span overlaps `from..=to`.
    pub(super) fn overlaps(&self, from: u64, to: u64) -> bool {
        self.0.iter().any(|(begin, end)| *begin <= to && end.is_none_or(|end| end >= from))
    }

    /// Returns whether a span is open and started before `moment`.
    pub(super) fn open_before(&self, moment: u64) -> bool {
        matches!(self.0.last(), Some((begin, None)) if *begin < moment)
    }

    /// Returns the latest end of a span at or before `moment`.
    pub(super) fn last_end(&self, moment: u64) -> Option<u64> {
        self.0.iter().rev().find_map(|(_, end)| end.filter(|end| *end <= moment))
    }
}
