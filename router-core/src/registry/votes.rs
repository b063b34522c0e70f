//! Health votes in the registry: applying the cluster's counts, and producing this replica's own votes.

use super::{Registry, Votes};
use crate::{
    registry::MAX_SHARD_NAMES,
    shard::{ShardId, ShardName},
    time::Timestamp,
};

impl Registry {
    /// Replaces the vote counts, ignoring entries without voters.
    pub(super) fn apply_votes(&mut self, votes: Vec<(ShardName, Votes)>, now: Timestamp) {
        let counted = votes.into_iter().filter(|(_, votes)| votes.voters > 0);
        self.votes = counted.take(MAX_SHARD_NAMES).collect();

        // If a removed shard no longer has a majority of down votes, other replicas can still reach it. Add a
        // placeholder, so that its rooms wait for it instead of moving.
        let votes = &self.votes;
        let revived =
            self.removed.iter().filter(|name| votes.get(*name).is_some_and(|votes| !votes.has_down_majority()));
        let revived: Vec<_> = revived.cloned().collect();
        for name in &revived {
            self.insert_placeholder(name, now);
        }
    }

    /// Returns this replica's vote on each shard, where `true` means down or removed. A removed shard is included as
    /// long as `matters` returns `true` for the shard or another replica reports the shard as up.
    pub(crate) fn local_votes(
        &self,
        now: Timestamp,
        matters: impl Fn(ShardId) -> bool,
    ) -> impl Iterator<Item = (ShardId, ShardName, bool)> {
        let present = self.entries.iter();
        let present = present.filter_map(move |(name, entry)| {
            Some((entry.id(), name.clone(), entry.local_vote(self.tunnels.is_referenced(entry.id()), now)?))
        });

        let gone = self.removed.iter().filter_map(move |name| {
            let id = self.names.id(name)?;
            let disputed = self.votes.get(name).is_some_and(|votes| votes.has_up_vote());
            (disputed || matters(id)).then(|| (id, name.clone(), true))
        });

        present.chain(gone)
    }
}
