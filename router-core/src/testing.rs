//! Values that the tests of several modules use.

use crate::{
    placement::mix,
    room::RoomKey,
    shard::{Label, ShardName},
};

pub(crate) fn name(text: &str) -> ShardName {
    ShardName::new(text).unwrap()
}

/// Returns `None` for an empty text.
pub(crate) fn label(text: &str) -> Option<Label> {
    (!text.is_empty()).then(|| Label::new(text).unwrap())
}

/// Returns a uniformly distributed key, like those from the keyed hash.
pub(crate) fn key(n: u64) -> RoomKey {
    RoomKey((u128::from(mix(n)) << 64) | u128::from(mix(!n)))
}
