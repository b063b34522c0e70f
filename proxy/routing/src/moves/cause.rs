//! The reasons for which a room moves.

use router_core::{shard::ShardState, shard_set::Shard};
use serde::{Deserialize, Serialize};

use crate::shards::updates::is_in_service;

common::label! {
    /// The reason for a move. Replicas exchange and store it, so the names are fixed.
    #[derive(Deserialize, Serialize)]
    #[serde(rename_all = "snake_case")]
    pub enum Cause {
        ShardDown = "shard_down",
        ShardRemoved = "shard_removed",
        TakenDown = "taken_down",
        /// The room has not waited until its shard is down, as after a loss of media.
        ShardFailing = "shard_failing",
        /// The request that had just placed the room could not connect to its shard.
        Unreachable = "unreachable",
        Evacuated = "evacuated",
        Unpinned = "unpinned",
        Operator = "operator",
        Haproxy = "haproxy",
        Split = "split",
    }
}

impl Cause {
    /// Returns why a room was placed anew, from the state of its previous shard. A room leaves a shard that is not down
    /// only after its pin was removed, possibly by another replica.
    pub(super) fn of_leaving(shard: Option<&Shard>, fails_check: bool) -> Self {
        let Some(shard) = shard else { return Self::ShardRemoved };

        match shard.state {
            ShardState::Down if shard.operator == Some(ShardState::Down) => Self::TakenDown,
            // DNS also stops listing a container that has crashed.
            ShardState::Down if !shard.present && shard.health != ShardState::Down => Self::ShardRemoved,
            ShardState::Down => Self::ShardDown,
            _ if fails_check => Self::ShardFailing,
            _ if !is_in_service(shard) => Self::Evacuated,
            _ => Self::Unpinned,
        }
    }

    /// Returns the phrase for operators.
    pub fn describe(self) -> &'static str {
        match self {
            Self::ShardDown => "the shard was down",
            Self::ShardRemoved => "the shard was removed",
            Self::TakenDown => "an operator took the shard down",
            Self::ShardFailing => "the shard was failing a check",
            Self::Unreachable => "the shard could not be reached",
            Self::Evacuated => "evacuated from a draining shard",
            Self::Unpinned => "its pin was removed",
            Self::Operator => "moved by an operator",
            Self::Haproxy => "placed there by HAProxy",
            Self::Split => "reunited after it was on two shards",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{NOW, router, settings};

    #[test]
    fn failing_check_takes_precedence_over_a_drain_but_not_over_an_outage() {
        let shards = router(settings(), &["a"], NOW).shards();
        let mut shard = shards.by_name("a").unwrap().clone();
        let causes = |shard: &Shard| [false, true].map(|fails_check| Cause::of_leaving(Some(shard), fails_check));
        assert_eq!(causes(&shard), [Cause::Unpinned, Cause::ShardFailing]);

        (shard.state, shard.operator) = (ShardState::Draining, Some(ShardState::Draining));
        assert_eq!(causes(&shard), [Cause::Evacuated, Cause::ShardFailing]);

        (shard.state, shard.health) = (ShardState::Down, ShardState::Down);
        assert_eq!(causes(&shard), [Cause::ShardDown; 2]);
    }
}
