//! Checks of the invariants in `docs/concepts.md`.
//!
//! - On every response: a room stays on one shard unless it is allowed to move (invariants 1, 3 and 4).
//! - On every new room: its shard accepts new rooms (invariant 4).
//! - On every closed tunnel: its call was allowed to end (`calls.rs`).
//! - After every event: no request has waited too long.
//! - Every second: the table is within its size limit (invariant 5), and expired pins stay expired.
//!
//! `settle.rs` has the checks that run after recovery from faults.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use router_core::{preference::Preference, room::RoomKey, shard::ShardState};

use super::{
    clients::key,
    plan::{Class, Plan},
    world::{MS, Micros, SECOND, Slot, World},
};

/// The placement of a room as observed by clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedRoom {
    shard: Option<usize>,
    /// The room's previous shard, and the time of the first response that named the current shard.
    before: Option<(usize, Micros)>,
    reported_by: BTreeSet<Slot>,
    used: Micros,
    expired: bool,
    /// Preferences of all requests for the room so far.
    preferences: Vec<Preference>,
}

pub(crate) struct Check {
    rooms: Vec<ObservedRoom>,
    /// Whether the network has recovered while some replicas have not reconnected yet.
    pub(crate) healing: bool,
    /// Tunnel counts by shard for each room, at the time when the network recovered.
    pub(crate) sides: Vec<Vec<(usize, u32)>>,
    /// Whether a connection closed while the replicas were reconnecting.
    pub(crate) broken: bool,
    /// The rooms that an operator has moved, each with its new shard, or with `None` if it was unpinned.
    pub(crate) operator_pins: BTreeSet<(usize, Option<usize>)>,
    /// The server that each room's requests have reached.
    pub(crate) servers: BTreeMap<usize, SocketAddr>,
    /// The rooms that a replica has reported as split.
    pub(crate) contested: BTreeSet<RoomKey>,
}

impl Check {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self {
            rooms: vec![ObservedRoom::default(); plan.rooms],
            healing: false,
            sides: Vec::new(),
            broken: false,
            operator_pins: BTreeSet::new(),
            servers: BTreeMap::new(),
            contested: BTreeSet::new(),
        }
    }

    pub(crate) fn used(&mut self, room: usize, now: Micros) {
        self.rooms[room].used = now;
        self.rooms[room].expired = false;
    }

    /// Records the preference of a request for a room that its replica does not know.
    pub(crate) fn record_preference(&mut self, room: usize, preference: &Option<Preference>) {
        self.rooms[room].preferences.extend(preference.clone());
    }

    pub(crate) fn used_at(&self, room: usize) -> Micros {
        self.rooms[room].used
    }
}

impl World {
    /// Time within which all replicas must learn that a room moved.
    const PROPAGATION_DELAY: Micros = 250 * MS;

    pub(crate) fn check_response(&mut self, slot: Slot, client: usize, shard: usize) {
        let room = self.clients.room_of(client);
        let now = self.now;
        let observed = &mut self.check.rooms[room];
        let Some(expected) = observed.shard else {
            observed.shard = Some(shard);
            observed.reported_by.insert(slot);
            return self.check_preferences(room, shard);
        };
        if expected == shard {
            observed.reported_by.insert(slot);
            return;
        }
        let late = observed.before.is_some_and(|(before, at)| before == shard && now < at + Self::PROPAGATION_DELAY);
        if late {
            return;
        }
        let may_move = self.shards[expected].lost_until.is_some_and(|until| now <= until);
        if self.plan.strict && !may_move {
            let others = format!("{:?}", observed.reported_by);
            return self.fail(&format!(
                "split: replica {slot} sends room {room} to shard-{shard}, replicas {others} sent it to shard-{expected}"
            ));
        }
        observed.before = Some((expected, now));
        observed.shard = Some(shard);
        observed.reported_by = BTreeSet::from([slot]);
        self.count(if may_move { "moves" } else { "splits" });
    }

    /// Checks that a new room's shard satisfies the preference of one of its requests, whichever replica placed it.
    fn check_preferences(&mut self, room: usize, shard: usize) {
        let shards_fail = matches!(self.plan.class, Class::Shards | Class::Chaos | Class::Calls | Class::Load);
        if !self.plan.has_preferences() || shards_fail || self.plan.class == Class::Sources {
            return;
        }
        let all = 0..self.plan.shards;
        let of = |shard| self.plan.labels(shard);
        let fulfils = |preference: &Preference| {
            // Each of the two releases has shards, but not necessarily in both regions.
            let matches_fully =
                |shard| of(shard).release == preference.release && of(shard).region == preference.region;
            matches_fully(shard) || of(shard).release == preference.release && !all.clone().any(matches_fully)
        };
        if !self.check.rooms[room].preferences.iter().any(fulfils) {
            let preferences = &self.check.rooms[room].preferences;
            let why =
                format!("room {room} is on shard-{shard} ({:?}), but the preferences were {preferences:?}", of(shard));
            self.fail(&why);
        }
    }

    /// Checks that a room was not placed on, or moved to, a shard that an operator drained or marked down.
    pub(crate) fn check_new_room(&mut self, slot: Slot, shard: router_core::shard::ShardId) {
        let shard = self.shard_at(slot, shard);
        if let Some((at, Some(ShardState::Draining | ShardState::Down))) = self.shards[shard].last_override
            && self.plan.strict
            && self.now > at + SECOND
        {
            self.fail(&format!("replica {slot} placed a new room on draining shard-{shard}"));
        }
    }

    /// Checks that no replica is declared down in scenarios without crashes, even if connections fail.
    pub(crate) fn check_down(&mut self, by: Slot, of: Slot) {
        if matches!(self.plan.class, Class::Calm | Class::Links | Class::Shards | Class::Full) {
            self.fail(&format!("replica {of} is alive, but replica {by} declared it down"));
        }
    }

    pub(crate) fn check_deadlines(&mut self) {
        while let Some(&(at, slot, ticket)) = self.clients.deadlines.front()
            && at < self.now
        {
            self.clients.deadlines.pop_front();
            if self.replicas[slot].alive && self.replicas[slot].waiting.contains_key(&ticket) {
                self.fail(&format!("replica {slot} did not respond to ticket {ticket} in time"));
            }
        }
    }

    /// Forgets the placements known only to a replica that died, because those rooms may be placed again.
    pub(crate) fn forget_lost_placements(&mut self, slot: Slot) {
        for room in 0..self.check.rooms.len() {
            if !self.check.rooms[room].reported_by.contains(&slot) {
                continue;
            }
            let key = key(self.plan.seed, room);
            let known = self
                .living()
                .into_iter()
                .any(|other| self.replicas[other].router.lookup(key, self.clock(other)).is_some());
            if !known && self.check.rooms[room].reported_by.len() == 1 {
                self.check.rooms[room].shard = None;
                self.check.rooms[room].reported_by.clear();
            }
        }
    }

    pub(crate) fn check_bounds(&mut self) {
        for slot in self.living() {
            let held = self.clients.all.iter().filter(|client| client.route.is_some_and(|(at, _)| at == slot)).count();
            let len = self.replicas[slot].router.len();
            if len > self.plan.max_pins + held {
                self.fail(&format!("replica {slot} holds {len} pins, but the limit is {}", self.plan.max_pins));
            }
        }
    }

    /// Checks that pins do not expire early and that expired pins do not reappear.
    pub(crate) fn check_expiry(&mut self) {
        if self.plan.class != Class::Expiry {
            return;
        }
        for room in 0..self.check.rooms.len() {
            let key = key(self.plan.seed, room);
            let held = self.clients.tunnels(room).next();
            let mut pinned_on = Vec::new();
            for slot in self.living() {
                if self.replicas[slot].router.lookup(key, self.clock(slot)).is_some() {
                    pinned_on.push(slot);
                }
            }
            let observed = &mut self.check.rooms[room];
            if observed.expired && !pinned_on.is_empty() {
                return self.fail(&format!("room {room} expired but reappeared on replicas {pinned_on:?}"));
            }
            if held.is_some() && pinned_on.is_empty() {
                return self.fail(&format!("room {room} has no pin although it has an open tunnel"));
            }
            if pinned_on.is_empty() && observed.shard.is_some() && observed.used + SECOND < self.now {
                observed.expired = true;
                observed.shard = None;
                let ttl = Micros::try_from(self.plan.ttl.as_micros()).expect("TTL fits in u64");
                if self.now < observed.used + ttl - 2 * SECOND {
                    return self.fail(&format!("room {room} expired before its TTL"));
                }
            }
        }
    }

    /// Checks that each replica's tunnel counts match its open tunnels.
    pub(crate) fn check_tunnel_counts(&mut self) {
        for slot in self.living() {
            for room in 0..self.check.rooms.len() {
                let key = key(self.plan.seed, room);
                let here = self.clients.tunnels(room).filter(|(_, at, _)| *at == slot).count();
                let counted = self.replicas[slot].router.lookup(key, self.clock(slot)).map_or(0, |view| view.tunnels);
                if u32::try_from(here) != Ok(counted) {
                    self.fail(&format!("replica {slot} counts {counted} tunnels of room {room}, but {here} are open"));
                }
            }
        }
    }
}
