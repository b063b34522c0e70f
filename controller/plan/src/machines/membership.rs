//! The number of shards that a bridge has joined.

/// A bridge's counts of brewery rooms, of which each shard has one. The statistics do not name the shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Membership {
    pub joined: u64,
    pub configured: u64,
}

impl Membership {
    fn missing(self) -> u64 {
        self.configured.saturating_sub(self.joined)
    }

    /// Returns whether the bridge has joined all of its shards. A bridge that has just started reports none.
    pub(super) fn is_complete(self) -> bool {
        self.joined > 0 && self.missing() == 0
    }

    /// Returns whether another bridge shows that the fault is this bridge's. An outage of a shard affects all bridges
    /// alike, and a bridge that knows of more shards proves nothing by joining them.
    pub(super) fn lags_behind(self, other: Self) -> bool {
        other.joined > self.joined && (other.missing() < self.missing() || self.configured == 0)
    }
}
