//! Pins, which map a room to a shard, and the rule that resolves conflicts between them.

#[cfg(test)]
mod tests;

use std::cmp::{Ordering, Reverse};

use serde::{Deserialize, Serialize};

use crate::{shard::ShardName, time::Timestamp};

/// `CAUSE_MASK` selects the bits of a [`DeciderId`] that record why a decision was made. They are `AUTOMATIC` if the
/// proxy decided by itself, and `BY_OPERATOR` if the decision follows from an operator's action.
const CAUSE_MASK: u64 = 0xff_ffff;
const AUTOMATIC: u64 = 0xa0_70a0;
const BY_OPERATOR: u64 = AUTOMATIC + 1;

/// Identifies the process that made a decision. A replica picks a new random value at each start.
///
/// The low 24 bits record whether the decision was automatic or ordered by an operator. That information is kept in
/// this ID because all releases store and forward the ID unchanged. Earlier releases fill these bits with random
/// values, and their decisions count as an operator's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DeciderId(pub u64);

impl DeciderId {
    /// Returns this ID marked for a decision that no operator has ordered. In a conflict, a pin with such an ID is
    /// replaced if another shard has more of the room's participants.
    #[must_use]
    pub fn automatic(self) -> Self {
        Self(self.0 & !CAUSE_MASK | AUTOMATIC)
    }

    /// Returns the identifier of the deciding process, which is the same for all of its decisions.
    #[must_use]
    pub fn process(self) -> Self {
        if self.0 & CAUSE_MASK == BY_OPERATOR { self.automatic() } else { self }
    }

    /// Returns this ID marked for a decision that follows from an operator's action.
    pub(crate) fn by_operator(self) -> Self {
        if self.is_automatic() { Self(self.0 & !CAUSE_MASK | BY_OPERATOR) } else { self }
    }

    pub(crate) fn is_automatic(self) -> bool {
        self.0 & CAUSE_MASK == AUTOMATIC
    }
}

/// A record that maps a room to a shard, in the form used for replication and snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Pin {
    /// The shard that hosts the room.
    pub shard: ShardName,
    /// Version of the pin. Each decision about a room uses the latest epoch known to the deciding replica, plus one.
    pub epoch: u32,
    /// Whether the pin was removed before it expired, which makes this record a tombstone.
    pub ended: bool,
    /// Time of the decision.
    pub created: Timestamp,
    /// The process that made the decision.
    pub decider: DeciderId,
    /// Time of the last request for the room.
    pub last_seen: Timestamp,
}

impl Pin {
    /// Returns the time at which this pin replaced an earlier one, and so the room may have moved.
    #[must_use]
    pub fn moved_at(&self) -> Option<Timestamp> {
        (self.epoch > 1).then_some(self.created)
    }

    /// Compares two pins of the same room. The greater one wins.
    ///
    /// A later epoch wins. Within an epoch, an ended pin beats a live one, and then the first writer wins. The
    /// remaining fields only make the order total. [`Pin::merge`] is therefore a maximum, which is commutative,
    /// associative and idempotent, so replicas converge regardless of the order in which pins arrive. Causality depends
    /// only on the epoch: clock skew can only affect which of two concurrent writers wins.
    #[must_use]
    pub fn rank(&self, other: &Self) -> Ordering {
        let sort_key = |pin: &Self| (pin.epoch, pin.ended, Reverse(pin.created), Reverse(pin.decider));
        sort_key(self)
            .cmp(&sort_key(other))
            .then_with(|| other.shard.cmp(&self.shard))
            .then_with(|| self.last_seen.cmp(&other.last_seen))
    }

    /// Returns the winner of two pins of the same room, according to [`Pin::rank`].
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        if self.rank(&other).is_lt() { other } else { self }
    }
}
