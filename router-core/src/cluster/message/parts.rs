//! Divides the lists that grow with the number of shards into messages.

use super::{MAX_MESSAGE, Message, ShardOverride, ShardReport, Status};
use crate::{cluster::ReplicaState, shard::ShardName};

/// Maximum size of these messages without their items.
const HEADER_BYTES: usize = 8;
/// Maximum size of an item without the shard's name.
const REPORT_BYTES: usize = 6;
const OVERRIDE_BYTES: usize = 20;

impl Message {
    /// Returns the messages that carry a status, which are at least one.
    pub(in crate::cluster) fn status(state: ReplicaState, reports: Vec<ShardReport>) -> impl Iterator<Item = Self> {
        let parts = divide(reports, REPORT_BYTES, |report| &report.shard);
        let count = parts.len();

        let part =
            move |(shards, number)| Status { is_continued: number < count, state, shards, overrides: Vec::new() };
        parts.into_iter().zip(1..).map(part).map(Self::Status)
    }

    pub(in crate::cluster) fn overrides(overrides: Vec<ShardOverride>) -> Vec<Self> {
        let parts = divide(overrides, OVERRIDE_BYTES, |shard_override| &shard_override.shard);
        parts.into_iter().filter(|part| !part.is_empty()).map(Self::Overrides).collect()
    }
}

/// Returns as few parts as possible, but at least one.
fn divide<T>(items: Vec<T>, item_bytes: usize, shard: impl Fn(&T) -> &ShardName) -> Vec<Vec<T>> {
    let mut parts = Vec::new();
    let mut part = Vec::new();
    let mut bytes = HEADER_BYTES;

    for item in items {
        let size = item_bytes + shard(&item).as_str().len();
        if bytes + size > MAX_MESSAGE {
            parts.push(std::mem::take(&mut part));
            bytes = HEADER_BYTES;
        }
        bytes += size;
        part.push(item);
    }

    parts.push(part);
    parts
}
