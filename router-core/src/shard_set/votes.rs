//! Counts of the replicas' votes on a shard's health.

use std::fmt;

/// Health votes on one shard from all replicas that have a verdict, including this replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Votes {
    /// Number of replicas that report the shard as down or removed.
    pub down: u32,
    /// Number of replicas that voted.
    pub voters: u32,
}

impl Votes {
    /// Returns whether more than half of the voters report the shard as down. A tie is not enough.
    #[must_use]
    pub fn has_down_majority(self) -> bool {
        u64::from(self.down) * 2 > u64::from(self.voters)
    }

    /// Returns whether at least one replica reports the shard as up.
    #[must_use]
    pub(crate) fn has_up_vote(self) -> bool {
        self.down < self.voters
    }
}

impl fmt::Display for Votes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} replicas report it down", self.down, self.voters)
    }
}
