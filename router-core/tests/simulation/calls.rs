//! Judges a run by its calls.
//!
//! A call on a working shard ends only by an operator's action, by the shard's real removal, or to join a part of its
//! room that is at least as large. A replica compares only the tunnels on its own side of a partition.

use std::collections::BTreeSet;

use router_core::shard::ShardId;

use super::{
    meetings::Defect,
    world::{MS, Micros, SECOND, Slot, World},
};

/// Time for which a tunnel count or a health check may be out of date.
const MAX_LAG: Micros = 2 * SECOND;
/// Age from which a link has delivered the peer's tunnel counts.
const MIN_LINK_AGE: Micros = 500 * MS;

/// The lifetime of a tunnel.
#[derive(Clone, Debug)]
pub(crate) struct Stay {
    pub(crate) client: usize,
    pub(crate) slot: Slot,
    pub(crate) shard: usize,
    /// The identifier of the shard on the replica.
    pub(crate) id: ShardId,
    pub(crate) opened: Micros,
    pub(crate) closed: Option<Micros>,
}

impl World {
    /// Checks that a replica may close a room's tunnels to `shard` in favour of `target`.
    pub(crate) fn check_call_may_end(&mut self, slot: Slot, room: usize, shard: usize, target: Option<usize>) {
        if self.check.operator_pins.contains(&(room, target)) || self.check.operator_pins.contains(&(room, None)) {
            return self.count("calls ended by an order");
        }
        if !self.works_for(slot, shard) || self.is_refused(room, shard) {
            return;
        }

        let stays = &self.clients.stays[room];
        let is_known = |stay: &&Stay| {
            let is_established = stay.closed.is_none() && stay.opened + MAX_LAG < self.now;
            is_established && self.works_for(stay.slot, shard) && self.hears_from(slot, stay.slot)
        };
        let size = stays.iter().filter(|stay| stay.shard == shard).filter(is_known).count();

        let is_recent = |stay: &&Stay| stay.closed.is_none_or(|closed| self.now < closed + MAX_LAG);
        let others = stays.iter().filter(|stay| Some(stay.shard) == target).filter(is_recent);
        let others = others.map(|stay| stay.client).collect::<BTreeSet<_>>().len();

        self.count("calls that joined a larger part");
        if others < size {
            self.fail(&format!(
                "replica {slot} ends a call of {size} in room {room} on shard-{shard} to join {others} on {target:?}"
            ));
        }
    }

    fn works_for(&self, slot: Slot, shard: usize) -> bool {
        let host = self.replicas[slot].host;
        let actual = &self.shards[shard];
        let has_just_recovered = actual.lost_until.is_some_and(|until| self.now <= until)
            || actual.reachable_since.get(&host).is_some_and(|since| self.now < since + MAX_LAG);
        let has_ended_calls = actual.defect.is_some_and(Defect::ends_calls);

        !self.fails_health_check(host, shard) && !has_ended_calls && !has_just_recovered && actual.removed_on.is_empty()
    }

    fn hears_from(&self, slot: Slot, other: Slot) -> bool {
        let is_settled = self.net.full.is_empty() && self.net.released + MIN_LINK_AGE < self.now;
        let is_stable = |conn: usize| self.net.conns[conn].up_at.iter().all(|at| at + MIN_LINK_AGE < self.now);

        slot == other
            || is_settled && self.net.blocked.is_empty() && self.conn_between(slot, other).is_some_and(is_stable)
    }

    /// Checks that no participant is still locked out, long after the last fault.
    pub(crate) fn check_everybody_is_connected(&mut self) {
        let mut clients = self.clients.all.iter().zip(&self.plan.arrivals);
        if let Some(client) = clients.position(|(client, arrival)| arrival.stays && !client.open) {
            self.fail(&format!("client {client} cannot join room {}", self.clients.room_of(client)));
        }
    }
}
