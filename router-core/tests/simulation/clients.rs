//! Simulated participants. Each requests a room, opens a tunnel to its shard, and reconnects when the tunnel closes.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

use rand::RngExt;
use router_core::{cluster::Input, pin::Pin, room::RoomKey, router::Route, shard::ShardId};

use super::{
    calls::Stay,
    plan::{Arrival, Plan},
    replica::shard_name,
    world::{Event, Host, MS, Micros, Slot, World, trace},
};

/// Maximum response time: the claim timeout, the confirmation timeout, one tick and a margin.
const RESPONSE_TIMEOUT: Micros = (150 + 25 + 10 + 5) * MS;

#[derive(Debug)]
pub(crate) struct Client {
    plan: Arrival,
    /// Incremented on every connect and close, so that stale events are ignored.
    generation: u32,
    /// The replica and shard that the client was routed to.
    pub(crate) route: Option<(Slot, usize)>,
    /// Whether the client's tunnel is open.
    pub(crate) open: bool,
    done: bool,
}

pub(crate) struct Clients {
    pub(crate) all: Vec<Client>,
    pub(crate) by_room: Vec<Vec<usize>>,
    /// All tunnels so far, by room.
    pub(crate) stays: Vec<Vec<Stay>>,
    pub(crate) rooms: BTreeMap<RoomKey, usize>,
    pub(crate) deadlines: VecDeque<(Micros, Slot, u64)>,
    /// Snapshots that stopped processes left on disk, by host.
    pub(crate) snapshots: BTreeMap<Host, Vec<(RoomKey, Pin)>>,
}

/// Returns the key of a room, distributed like a hash.
pub(crate) fn key(seed: u64, room: usize) -> RoomKey {
    let mut halves = [0; 2];
    for (n, half) in (0..).zip(&mut halves) {
        // The finalizer of splitmix64.
        let mut x = (seed ^ 0x9e37_79b9_7f4a_7c15).wrapping_mul(0x2545_f491_4f6c_dd1d) ^ ((room as u64) * 2 + n);
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        *half = x ^ (x >> 31);
    }
    RoomKey((u128::from(halves[0]) << 64) | u128::from(halves[1]))
}

impl Clients {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut by_room = vec![Vec::new(); plan.rooms];
        for (n, arrival) in plan.arrivals.iter().enumerate() {
            by_room[arrival.room].push(n);
        }
        let client =
            |plan: &Arrival| Client { plan: plan.clone(), generation: 0, route: None, open: false, done: false };
        Self {
            all: plan.arrivals.iter().map(client).collect(),
            by_room,
            stays: vec![Vec::new(); plan.rooms],
            rooms: (0..plan.rooms).map(|room| (key(plan.seed, room), room)).collect(),
            deadlines: VecDeque::new(),
            snapshots: BTreeMap::new(),
        }
    }

    pub(crate) fn arrivals(&self) -> Vec<(Micros, usize, Option<Host>)> {
        self.all.iter().enumerate().map(|(n, client)| (client.plan.at, n, client.plan.host)).collect()
    }

    pub(crate) fn room_of(&self, client: usize) -> usize {
        self.all[client].plan.room
    }

    /// Returns the open tunnels of a room, as client, replica and shard.
    pub(crate) fn tunnels(&self, room: usize) -> impl Iterator<Item = (usize, Slot, usize)> + '_ {
        let open = |&client: &usize| {
            let Client { route, open: true, .. } = self.all[client] else { return None };
            route.map(|(slot, shard)| (client, slot, shard))
        };
        self.by_room[room].iter().filter_map(open)
    }
}

impl World {
    /// Routes a client's request the way the proxy does.
    pub(crate) fn request(&mut self, client: usize, host: Option<Host>) {
        // Send no requests near the end of the run, so that all requests get a response.
        if self.clients.all[client].done || self.now + 300 * MS > self.plan.end {
            return;
        }
        if let Some(until) = self.clients.all[client].plan.until {
            if until <= self.now {
                self.clients.all[client].done = true;
                return;
            }
            self.at(until, Event::Leaves { client });
        }
        let open = |slot: &Slot| !self.replicas[*slot].leaving;
        let requested = host.and_then(|host| self.hosts[host]).filter(open);
        let available: Vec<_> = self.living().into_iter().filter(open).collect();
        let random = (!available.is_empty()).then(|| available[self.rng.random_range(0..available.len())]);
        let Some(slot) = requested.or(random) else { return self.reconnect(client, 100 * MS..500 * MS) };
        let room = self.clients.room_of(client);
        let key = key(self.plan.seed, room);
        let now = self.clock(slot);
        let route = self.replicas[slot].router.route(key, now);
        trace!(self, "client {client} sends replica {slot} a request for room {room} = {key}: {route:?}");
        self.check.used(room, self.now);
        match route {
            Route::Pinned(shard) => self.on_routed(slot, client, shard),
            Route::Awaited(_) => self.reconnect(client, 400 * MS..900 * MS),
            Route::Unknown | Route::Lost(_) => {
                let replica = &mut self.replicas[slot];
                replica.tickets += 1;
                let ticket = replica.tickets;
                replica.waiting.insert(ticket, client);
                self.clients.deadlines.push_back((self.now + RESPONSE_TIMEOUT, slot, ticket));
                let host = self.replicas[slot].host;
                let preference = self.plan.preference(room, host);
                self.check.record_preference(room, &preference);
                self.input(slot, Input::RoomRequest { key, ticket, preference });
            }
        }
    }

    /// Checks the shard that a client was routed to, and schedules its tunnel.
    pub(crate) fn on_routed(&mut self, slot: Slot, client: usize, shard: ShardId) {
        let number = self.shard_at(slot, shard);
        self.count("responses");
        self.check_response(slot, client, number);
        self.check_server(slot, self.clients.room_of(client), shard);
        if self.fails_health_check(self.replicas[slot].host, number) {
            return self.reconnect(client, 300 * MS..800 * MS);
        }
        if self.clients.all[client].plan.stays {
            let connects = self.rng.random_range(MS..30 * MS);
            let state = &mut self.clients.all[client];
            state.route = Some((slot, number));
            state.generation += 1;
            let generation = state.generation;
            self.after(connects, Event::Opened { client, generation });
        }
    }

    pub(crate) fn opened(&mut self, client: usize, generation: u32) {
        let state = &self.clients.all[client];
        if state.generation != generation || state.done {
            return;
        }
        let Some((slot, shard)) = state.route else { return };
        if self.fails_health_check(self.replicas[slot].host, shard) {
            return self.reconnect(client, 300 * MS..800 * MS);
        }
        let (key, now) = (key(self.plan.seed, state.plan.room), self.clock(slot));
        let router = &self.replicas[slot].router;
        let shards = router.shards();
        let Some(known) = shards.by_name(shard_name(shard).as_str()).filter(|known| !known.addresses.is_empty()) else {
            return self.reconnect(client, 50 * MS..500 * MS);
        };
        if router.tunnel_opened(key, known.id, now) {
            let stay = Stay { client, slot, shard, id: known.id, opened: self.now, closed: None };
            self.clients.stays[state.plan.room].push(stay);
            self.clients.all[client].open = true;
            self.broadcast_presence(self.clients.room_of(client), shard);
            self.try_to_meet(client, shard);
        } else {
            trace!(self, "client {client} has a stale route to shard-{shard} through replica {slot}");
            router.tunnel_closed(key, known.id, now);
            self.reconnect(client, 50 * MS..500 * MS);
        }
    }

    /// Closes the client's tunnel, if it has one.
    fn close(&mut self, client: usize) {
        let state = &mut self.clients.all[client];
        state.generation += 1;
        state.route = None;
        if !std::mem::take(&mut state.open) {
            return;
        }

        let room = state.plan.room;
        let stay = self.clients.stays[room].iter_mut().rfind(|stay| stay.client == client).expect("an open tunnel");
        stay.closed = Some(self.now);

        let Stay { slot, shard, id, .. } = *stay;
        self.broadcast_presence(room, shard);
        if self.replicas[slot].alive {
            self.check.used(room, self.now);
            self.replicas[slot].router.tunnel_closed(key(self.plan.seed, room), id, self.clock(slot));
        }
    }

    pub(crate) fn reconnect(&mut self, client: usize, within: Range<Micros>) {
        self.close(client);
        let after = self.rng.random_range(within);
        self.after(after, Event::Request { client, host: None });
    }

    pub(crate) fn client_leaves(&mut self, client: usize) {
        self.close(client);
        self.clients.all[client].done = true;
    }

    /// Closes a replica's tunnels of a room, except those to the given shard.
    pub(crate) fn close_tunnels(&mut self, slot: Slot, key: RoomKey, except: Option<usize>) {
        let Some(&room) = self.clients.rooms.get(&key) else { return };
        let elsewhere: Vec<_> =
            self.clients.tunnels(room).filter(|&(_, at, shard)| at == slot && Some(shard) != except).collect();
        for (client, _, shard) in elsewhere {
            trace!(self, "client {client} is disconnected from shard-{shard} by replica {slot}");
            self.check_call_may_end(slot, room, shard, except);
            self.count("closed");
            self.reconnect(client, 50 * MS..500 * MS);
        }
    }

    /// Disconnects the clients whose replica and shard match the filter, and schedules their reconnects. Returns their
    /// number.
    pub(crate) fn disconnect_clients(&mut self, within: Range<Micros>, filter: impl Fn((Slot, usize)) -> bool) -> u64 {
        let all = self.clients.all.iter().enumerate();
        let gone: Vec<_> = all.filter(|(_, client)| client.route.is_some_and(&filter)).map(|(n, _)| n).collect();
        for &client in &gone {
            trace!(self, "client {client} leaves {:?} (replica, shard)", self.clients.all[client].route);
            self.reconnect(client, within.clone());
        }
        gone.len() as u64
    }

    /// Makes the clients of a stopped replica reconnect through other replicas.
    pub(crate) fn on_replica_stopped(&mut self, slot: Slot) {
        for client in std::mem::take(&mut self.replicas[slot].waiting).into_values() {
            self.reconnect(client, 50 * MS..500 * MS);
        }
        self.disconnect_clients(50 * MS..500 * MS, |(at, _)| at == slot);
        self.forget_lost_placements(slot);
    }
}
