//! The number of shards that a bridge has joined.

/// The number of shards that a bridge has joined, and the number that it is configured with. The bridge's statistics
/// give these as counts of brewery rooms, of which each shard has one. They do not name the shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Membership {
    pub joined: u64,
    pub configured: u64,
}

impl Membership {
    fn missing(self) -> u64 {
        self.configured.saturating_sub(self.joined)
    }

    /// Returns whether the bridge has joined all of its shards, and at least one. A bridge that has just started
    /// reports no configured shards, which does not count as complete.
    pub(super) fn is_complete(self) -> bool {
        self.joined > 0 && self.missing() == 0
    }

    /// Returns whether the bridge `other` has joined shards that this bridge should have joined too. The fault is then
    /// this bridge's, because an outage of a shard would affect all bridges alike. It proves nothing if `other` has
    /// joined more shards only because it is configured with more.
    pub(super) fn lags_behind(self, other: Self) -> bool {
        other.joined > self.joined && (other.missing() < self.missing() || self.configured == 0)
    }
}
