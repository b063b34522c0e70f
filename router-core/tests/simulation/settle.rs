//! Checks after recovery: all replicas agree, every tunnel is on its room's shard, and no operation is left pending.

use std::collections::{BTreeMap, BTreeSet};

use router_core::cluster::ReplicaState;

use super::{
    clients::key,
    faults::Fault,
    plan::Class,
    replica::shard_number,
    world::{Event, MS, SECOND, World, trace},
};

impl World {
    /// Records that the network has recovered, and each room's tunnel counts at that time.
    pub(crate) fn healed(&mut self) {
        self.check.healing = true;
        self.check.sides = (0..self.plan.rooms)
            .map(|room| {
                let mut sides: BTreeMap<usize, u32> = BTreeMap::new();
                for (_, _, shard) in self.clients.tunnels(room) {
                    *sides.entry(shard).or_default() += 1;
                }
                sides.into_iter().collect()
            })
            .collect();
        self.links_changed();
    }

    /// Starts the convergence deadlines once all replicas have reconnected.
    pub(crate) fn links_changed(&mut self) {
        if self.check.healing && self.all_linked() {
            self.check.healing = false;
            trace!(self, "*** all replicas are connected");
            self.after(2 * SECOND, Event::Fault(Fault::CheckAgreement));
            self.after(5 * SECOND, Event::Fault(Fault::CheckTunnels));
        }
    }

    /// Groups the replicas by the shard and epoch that they have for a room. The time of last use is ignored.
    fn placements(&self, room: usize) -> BTreeMap<Option<(usize, u32)>, Vec<usize>> {
        let key = key(self.plan.seed, room);
        let mut replicas_by_placement: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for slot in self.living() {
            let view = self.replicas[slot].router.lookup(key, self.clock(slot));
            let placement = view.map(|view| (shard_number(&view.pin.shard), view.pin.epoch));
            replicas_by_placement.entry(placement).or_default().push(slot);
        }
        replicas_by_placement
    }

    pub(crate) fn check_agreement(&mut self) {
        // If a connection stayed open but lost messages, membership recovers only through the announcements sent every
        // 5 s.
        let still_converging = matches!(self.plan.class, Class::Chaos | Class::Calls) && self.now < self.plan.end;
        for slot in self.living().into_iter().filter(|_| !still_converging) {
            if self.replicas[slot].cluster.state() != ReplicaState::Ready {
                self.fail(&format!("replica {slot} is not ready"));
            }
            let live = self.replicas[slot].cluster.live().count();
            if live != self.living().len() {
                self.fail(&format!("replica {slot} sees {live} members"));
            }
        }
        if matches!(self.plan.class, Class::Full | Class::Expiry) {
            return;
        }
        for room in 0..self.plan.rooms {
            let mut replicas_by_placement = self.placements(room);
            if matches!(self.plan.class, Class::Churn | Class::Chaos | Class::Calls) {
                // Pins that a dead replica failed to broadcast spread later through repair. Until then, a replica that
                // lacks the pin sends a claim.
                replicas_by_placement.remove(&None);
            }
            // Skip recently used rooms, whose pins may still be in flight.
            if replicas_by_placement.len() > 1 && self.check.used_at(room) + 300 * MS < self.now {
                self.fail(&format!("replicas do not agree on room {room} (shard, epoch): {replicas_by_placement:?}"));
            }
        }
        if self.plan.class == Class::Heal && !self.plan.one_way && !self.check.broken {
            self.check_larger_side_stayed();
        }
    }

    /// Checks that the larger side of a split room was not moved. This requires complete tunnel counts, so it does not
    /// apply if a one-way partition delivered pins but not counts, or if connections broke during the tally.
    fn check_larger_side_stayed(&mut self) {
        for room in 0..self.plan.rooms {
            let mut sides = self.check.sides[room].clone();
            if sides.len() < 2 {
                continue;
            }
            sides.sort_unstable_by_key(|(_, size)| std::cmp::Reverse(*size));
            let [(larger, n), (_, second), ..] = sides[..] else { continue };
            let now = self.placements(room).into_keys().next().flatten();
            if n > second && now.is_none_or(|(shard, _)| shard != larger) {
                self.fail(&format!("room {room} had tunnels {sides:?}, and is now at {now:?}"));
            }
        }
    }

    /// Checks that a replica has reported each room whose calls were on several shards when the network recovered.
    fn check_splits_were_reported(&mut self) {
        let is_reported = |room| self.check.contested.contains(&key(self.plan.seed, room));
        let mut rooms = self.check.sides.iter().enumerate();
        if let Some((room, sides)) = rooms.find(|(room, sides)| sides.len() > 1 && !is_reported(*room)) {
            self.fail(&format!("no replica has reported that room {room} had the tunnels {sides:?}"));
        }
    }

    pub(crate) fn check_tunnel_shards(&mut self) {
        for room in 0..self.plan.rooms {
            let shards: BTreeSet<_> = self.clients.tunnels(room).map(|(_, _, shard)| shard).collect();
            if shards.len() > 1 {
                let tunnels: Vec<_> = self.clients.tunnels(room).collect();
                self.fail(&format!("room {room} is still on several shards (client, replica, shard): {tunnels:?}"));
            }
            for (client, slot, shard) in self.clients.tunnels(room).collect::<Vec<_>>() {
                let view = self.replicas[slot].router.lookup(key(self.plan.seed, room), self.clock(slot));
                let pinned = view.map(|view| shard_number(&view.pin.shard));
                if pinned != Some(shard) {
                    self.fail(&format!("client {client} is on shard-{shard}, but room {room} is on {pinned:?}"));
                }
            }
        }
    }

    pub(crate) fn check_final_state(&mut self) {
        if matches!(self.plan.class, Class::Calm | Class::Churn | Class::Links | Class::Shards | Class::Chaos) {
            self.check_agreement();
        }
        if matches!(self.plan.class, Class::Calls | Class::Lookups | Class::Sources) {
            self.check_agreement();
            self.check_everybody_is_connected();
        }
        if self.plan.class == Class::Sources {
            self.check_conflict_is_reported();
        }
        self.check_splits_were_reported();
        self.check_tunnel_shards();
        self.check_tunnel_counts();
        if self.check.healing {
            self.fail("not all replicas reconnected");
        }
        for slot in self.living() {
            let waiting = self.replicas[slot].waiting.len();
            let left = self.replicas[slot].cluster.in_progress();
            if waiting > 0 || left.claims > 0 || left.questions > 0 {
                self.fail(&format!("replica {slot} has {left:?} in progress and {waiting} waiting requests"));
            }
            if left.contests > 0 {
                self.fail(&format!("replica {slot} has {left:?} in progress"));
            }
        }
        if self.plan.class == Class::Expiry {
            for room in 0..self.plan.rooms {
                if !self.placements(room).contains_key(&None) || self.placements(room).len() > 1 {
                    let replicas_by_placement = self.placements(room);
                    self.fail(&format!("room {room} should have expired: {replicas_by_placement:?}"));
                }
            }
        }
    }
}
