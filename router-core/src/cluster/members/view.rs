//! Accessors of [`Members`].

use super::Members;
use crate::{
    cluster::{Node, ReplicaId, ReplicaState},
    time::Timestamp,
};

impl Members {
    /// Returns the live replicas, starting with this one.
    pub(in crate::cluster) fn live(&self) -> impl Iterator<Item = (Node, ReplicaState)> + '_ {
        let others = self.live.values().map(|node| (*node, self.state_of(node.id)));
        std::iter::once((self.me, self.state)).chain(others)
    }

    /// Returns whether a replica is live. This replica always is.
    pub(in crate::cluster) fn is_live(&self, id: ReplicaId) -> bool {
        id == self.me.id || self.live.contains_key(&id)
    }

    /// Returns whether a replica is connected.
    pub(in crate::cluster) fn is_linked(&self, id: ReplicaId) -> bool {
        self.links.contains_key(&id)
    }

    /// Returns the connected replicas with their reported states. A replica counts as joining until it reports a state.
    pub(in crate::cluster) fn linked(&self) -> impl Iterator<Item = (ReplicaId, ReplicaState)> + '_ {
        self.links.keys().map(|&id| (id, self.state_of(id)))
    }

    /// Returns the replicas that may own rooms, including this one if it is ready.
    pub(in crate::cluster) fn ready(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.live().filter(|(_, state)| *state == ReplicaState::Ready).map(|(node, _)| node.id)
    }

    /// Returns whether a replica may own rooms.
    pub(in crate::cluster) fn is_ready(&self, id: ReplicaId) -> bool {
        if id == self.me.id {
            return self.state == ReplicaState::Ready;
        }
        self.is_live(id) && self.state_of(id) == ReplicaState::Ready
    }

    /// Returns this replica's lifecycle state.
    pub(in crate::cluster) fn state(&self) -> ReplicaState {
        self.state
    }

    /// Sets this replica's lifecycle state. The caller must notify the other replicas.
    pub(in crate::cluster) fn set_state(&mut self, state: ReplicaState) {
        self.state = state;
    }

    pub(super) fn state_of(&self, id: ReplicaId) -> ReplicaState {
        self.states.get(&id).map_or(ReplicaState::Joining, |(state, _)| *state)
    }

    /// Returns the time at which another replica was seen to change its state, or 0 if it was not.
    pub(in crate::cluster) fn changed_at(&self, id: ReplicaId) -> Timestamp {
        self.states.get(&id).map_or(Timestamp(0), |(_, at)| *at)
    }
}
