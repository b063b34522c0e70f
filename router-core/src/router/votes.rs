//! Shard state that replicas exchange: health votes and operator overrides.

use super::Router;
use crate::{
    registry::{ShardEvent, ShardOverride},
    shard::ShardName,
    time::Timestamp,
};

impl Router {
    /// Applies an override from another replica or a snapshot. The newest override of a shard wins, in any order of
    /// arrival.
    pub fn merge_override(&self, shard_override: ShardOverride, now: Timestamp) -> Vec<ShardEvent> {
        self.merge_overrides([shard_override], now)
    }

    /// Like [`Self::merge_override`] for each override, but publishes the changes together.
    pub fn merge_overrides(
        &self,
        overrides: impl IntoIterator<Item = ShardOverride>,
        now: Timestamp,
    ) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.merge_overrides(overrides, now);
        self.publish(&registry);
        events
    }

    /// Keeps new rooms off the shards that another replica has not discovered, until it has.
    pub(crate) fn withhold(&self, is_unknown: impl Fn(&ShardName) -> bool, now: Timestamp) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.withhold(is_unknown, now);
        self.publish(&registry);
        events
    }

    /// Returns the latest override of every shard that has one, including cleared overrides.
    #[must_use]
    pub fn overrides(&self) -> Vec<ShardOverride> {
        self.registry().overrides()
    }

    /// Returns the overrides that other replicas need.
    pub(crate) fn overrides_to_share(&self, now: Timestamp) -> Vec<ShardOverride> {
        self.registry().overrides_to_share(now)
    }

    /// Returns this replica's health votes, which are independent of the other replicas' votes. Each has the shard's
    /// name, whether the shard is down or removed, and the number of rooms pinned to it in the local table.
    ///
    /// Placeholders get no vote. A removed shard is included while rooms are pinned to it locally or another replica
    /// reports it as up.
    #[must_use]
    pub(crate) fn local_votes(&self, now: Timestamp) -> Vec<(ShardName, bool, u32)> {
        let registry = self.registry();
        let rooms = |id| self.table.rooms_on(id);
        registry.local_votes(now, |id| rooms(id) > 0).map(|(id, name, down)| (name, down, rooms(id))).collect()
    }
}
