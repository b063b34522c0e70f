//! Updates the metrics of participants and meetings.

use std::time::Duration;

use router_core::time::Timestamp;

use super::{by_shard, meetings::Meetings};
use crate::{replicas::ClusterHandle, routing::Routing};

/// Maximum time that one sample stands for. A process that was suspended for longer does not know who stayed.
const MAX_SAMPLE_INTERVAL: Duration = Duration::from_secs(30);

/// Samples this replica's participants.
pub struct UsageMeter {
    meetings: Meetings,
    sampled: Timestamp,
}

impl UsageMeter {
    pub fn new(routing: &Routing) -> Self {
        let now = routing.clock.now();
        Self { meetings: Meetings::new(now, rand::random()), sampled: now }
    }

    /// Takes a sample. Call this about once a second.
    pub fn sample(&mut self, routing: &Routing) {
        let Routing { router, metrics, clock, cluster, .. } = routing;
        let now = clock.now();
        let attendees = routing.local_participants();

        let elapsed = now.since(std::mem::replace(&mut self.sampled, now)).min(MAX_SAMPLE_INTERVAL);
        metrics.record_participants(&by_shard(router, &attendees), elapsed);

        for announcement in cluster.iter().flat_map(ClusterHandle::take_announcements) {
            self.meetings.merge(announcement, now);
        }

        let pinned_at = |room| router.lookup(room, now).map(|view| view.pin.created);
        let (started, announcement) = self.meetings.update(attendees.iter().map(|it| it.room), pinned_at, now);
        metrics.meetings.inc_by(started);

        if let Some(cluster) = cluster {
            cluster.announce_meetings(&announcement, || self.meetings.announce_all(now));
        }
    }
}
