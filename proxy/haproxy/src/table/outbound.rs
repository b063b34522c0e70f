//! Builds the updates that are sent to HAProxy.

use std::time::Duration;

use router_core::time::Timestamp;

use super::{Effect, PeerTable, UpdateOut};
use crate::table::record::RoomRecord;

impl PeerTable {
    /// Returns the updates to send when HAProxy has finished sending its table: the unexpired entries whose shard
    /// HAProxy has not confirmed. With `all`, returns every unexpired entry, to answer a resync request from HAProxy.
    pub(crate) fn updates_for_resync(&self, all: bool, now: Timestamp) -> Vec<UpdateOut> {
        if !self.teach {
            return Vec::new();
        }

        let should_send = |entry: &&RoomRecord| entry.expires > now && (all || entry.is_unconfirmed());
        let left = |entry: &RoomRecord| Some(Duration::from_millis(entry.expires.0.saturating_sub(now.0)));
        self.entries.values().filter(should_send).flat_map(|entry| self.updates(entry, left(entry))).collect()
    }

    pub(super) fn send_placement(&mut self, entry: &mut RoomRecord, now: Timestamp) {
        entry.sent_at = Some(now);
        entry.expires = now + self.expire;
        self.queue_updates(entry, None);
    }

    pub(super) fn queue_updates(&mut self, entry: &RoomRecord, left: Option<Duration>) {
        if self.teach {
            let updates = self.updates(entry, left);
            self.effects.extend(updates.into_iter().map(Effect::SendUpdate));
        }
    }

    fn updates(&self, entry: &RoomRecord, left: Option<Duration>) -> Vec<UpdateOut> {
        let Some(server) = self.servers.server(&entry.shard, &self.router.shards()) else { return Vec::new() };
        entry.keys().map(|key| UpdateOut { key: key.clone(), server: server.clone(), left }).collect()
    }
}
