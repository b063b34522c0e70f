//! The number of participants, for the admin API, the status page and the metrics.
//!
//! A participant is a signalling session that names a room: a WebSocket or a BOSH session. The router tracks them, and
//! each replica counts its own, so the replicas' numbers add up.

pub(crate) mod meetings;
mod usage;

use std::collections::BTreeMap;

use router_core::{
    room::RoomKey,
    router::{Attendees, Router},
    shard::{ShardId, ShardName},
};

pub use self::usage::UsageMeter;
use crate::routing::Routing;

/// The participants on each shard that has any.
pub(crate) type ByShard = BTreeMap<ShardName, u64>;

/// The participants on all replicas. Their number is unknown while a replica does not report its own.
#[derive(Debug)]
pub struct Participants(Option<ByShard>);

impl Participants {
    pub fn on(&self, shard: &ShardName) -> Option<u64> {
        Some(self.0.as_ref()?.get(shard).copied().unwrap_or(0))
    }

    pub fn total(&self) -> Option<u64> {
        Some(self.0.as_ref()?.values().sum())
    }
}

impl Routing {
    /// Counts the participants on all replicas. The other replicas' numbers are about a second old.
    pub fn participants(&self) -> Participants {
        let own = by_shard(&self.router, &self.local_participants());

        Participants(match &self.cluster {
            Some(cluster) => cluster.add_peer_participants(own),
            None => Some(own),
        })
    }

    /// Returns each replica's count of a room's participants, or `None` for a replica that sends no count.
    pub async fn participants_by_replica(&self, room: RoomKey) -> Vec<Option<u32>> {
        let mut counts = match &self.cluster {
            Some(cluster) => cluster.count_participants(room).await,
            None => Vec::new(),
        };
        counts.push(Some(self.router.participants_in(room, |session| self.counts_bosh_session(session))));
        counts
    }

    /// Stops counting a BOSH session on all replicas. `session` is the hash of its ID.
    pub fn bosh_terminated(&self, room: RoomKey, shard: ShardId, session: u64) {
        self.router.bosh_terminated(room, shard, session);
        if let Some(cluster) = &self.cluster {
            cluster.bosh_terminated(room, session);
        }
    }

    fn local_participants(&self) -> Vec<Attendees> {
        self.router.participants(|session| self.counts_bosh_session(session))
    }

    fn counts_bosh_session(&self, session: u64) -> bool {
        self.cluster.as_ref().is_none_or(|cluster| cluster.counts_bosh_session(session))
    }
}

pub(crate) fn by_shard(router: &Router, attendees: &[Attendees]) -> ByShard {
    let mut by_id = BTreeMap::new();
    for it in attendees {
        *by_id.entry(it.shard).or_default() += u64::from(it.count);
    }

    let shards = router.shards();
    by_id.into_iter().filter_map(|(id, count)| Some((shards.name(id)?.clone(), count))).collect()
}
