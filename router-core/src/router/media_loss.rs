//! The rule for a room whose participants no longer receive anything from their bridge.
//!
//! Rooms wait for a failing shard because their calls may still work. That does not apply to such a room, so a single
//! failed check is enough to move it. Neither the reports nor that check would move it alone.

use super::Router;
use crate::{preference::Preference, room::RoomKey, shard::ShardId, time::Timestamp};

/// The participants of a room who have recently reported the loss of their media.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MediaReports {
    lost: usize,
    participants: usize,
}

impl FromIterator<bool> for MediaReports {
    /// Takes one value for each participant, which is true if that participant has reported.
    fn from_iter<I: IntoIterator<Item = bool>>(reports: I) -> Self {
        reports.into_iter().fold(Self::default(), |sum, has_reported| Self {
            lost: sum.lost + usize::from(has_reported),
            participants: sum.participants + 1,
        })
    }
}

impl MediaReports {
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
