//! Decides whether a drained shard takes the rooms of failed shards when no other shard is left.

use super::ShardRecord;
use crate::{
    registry::newcomers::Visibility,
    shard::ShardState,
    shard_set::{Fitness, Shard},
};

/// Whether the shard may be a last resort once it is drained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::registry) enum LastResort {
    Disabled,
    Barred,
    Allowed,
}

impl ShardRecord {
    pub(super) fn mark_last_resort(&self, shard: &mut Shard) {
        let is_drained = shard.state == ShardState::Draining && shard.is_withdrawn() && shard.weight > 0;
        let is_known = shard.present && !matches!(self.visibility, Visibility::PendingSince(_));
        let works = matches!(shard.fitness, Fitness::Fit | Fitness::Slow(_)) && !shard.is_lost();
        if !is_drained || !is_known || !works || shard.stricter.is_some() {
            return;
        }

        shard.is_last_resort = self.last_resort == LastResort::Allowed;
        shard.why += match self.last_resort {
            LastResort::Disabled => "",
            LastResort::Barred => "; it is not a last resort, because its login may be outdated or it is being deleted",
            LastResort::Allowed => "; it is a last resort for the rooms of failed shards",
        };
    }
}
