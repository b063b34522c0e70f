//! The rule for a room whose participants no longer receive anything from their bridge.
//!
//! Rooms wait for a failing shard because their calls may still work. That does not apply to such a room, so a single
//! failed check is enough to move it. Neither the reports nor that check would move it alone.

use std::time::Duration;

use super::Router;
use crate::{preference::Preference, room::RoomKey, shard::ShardId, time::Timestamp};

/// Time for which a report counts. A page repeats it at least every 4 s.
const REPORT_TTL: Duration = Duration::from_secs(6);

/// The participants of a room who have recently reported the loss of their media.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MediaReports {
    lost: usize,
    participants: usize,
}

impl MediaReports {
    /// Counts the reports that are still valid. `ages` has the age of each participant's latest report, if it has made
    /// one. A report from before the room's last move concerns another shard.
    pub fn count(ages: impl IntoIterator<Item = Option<Duration>>, since_move: Option<Duration>) -> Self {
        let max_age = since_move.map_or(REPORT_TTL, |since_move| since_move.min(REPORT_TTL));

        ages.into_iter().fold(Self::default(), |sum, age| Self {
            lost: sum.lost + usize::from(age.is_some_and(|age| age < max_age)),
            participants: sum.participants + 1,
        })
    }

    /// Returns whether most participants have reported. Fewer may have a fault in their own network.
    #[must_use]
    pub fn is_majority(self) -> bool {
        2 * self.lost > self.participants
    }
}

impl Router {
    /// Returns whether the shard fails any check of this replica at the moment.
    #[must_use]
    pub fn fails_check(&self, shard: ShardId) -> bool {
        self.registry().failing_shards().contains(&shard)
    }

    /// Returns the shard to which a room should move because of `reports`, or `None` if it stays.
    #[must_use]
    pub fn destination_after_media_loss(
        &self,
        key: RoomKey,
        reports: MediaReports,
        now: Timestamp,
        preference: Option<&Preference>,
    ) -> Option<ShardId> {
        if !reports.is_majority() {
            return None;
        }

        let current = self.lookup(key, now)?.shard;
        let failing = self.registry().failing_shards();
        if !failing.contains(&current) {
            return None;
        }

        self.place(key, &self.set.load(), &failing, preference)
    }
}
