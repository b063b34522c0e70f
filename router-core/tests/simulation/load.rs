//! Slow shards, and load that follows a room.
//!
//! A shard's Prosody has one thread, which is modelled as a queue of work. Each arrival and departure costs time in
//! proportion to the size of its room, and a health check waits behind that work. The clients are not paced.

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use router_core::registry::{MAX_SILENCE, ProbeFailure, Sign};

use super::{
    faults::Fault,
    plan::{Arrival, BOOTED, Class, Plan},
    replica::shard_name,
    world::{Event, Host, MS, Micros, SECOND, World},
};

const SEEDS: u64 = 20;
const CHECK_INTERVAL: Micros = 2 * SECOND;
const CHECK_TIMEOUT: Micros = SECOND;
/// Time that a simulated presence takes. It is chosen so that the large room costs as much as a real room of 300.
const PRESENCE_COST: Micros = 8 * MS;
const LARGE_ROOM: usize = 0;
const LARGE_ROOM_SIZE: usize = 60;
const SMALL_ROOMS: usize = 12;
/// Time at which the large room is complete, and its shard is idle again.
const SETTLED: Micros = BOOTED + 35 * SECOND;

impl World {
    /// Adds work to a shard's queue.
    pub(crate) fn occupy(&mut self, shard: usize, duration: Micros) {
        let actual = &mut self.shards[shard];
        actual.busy_until = actual.busy_until.max(self.now) + duration;
    }

    /// Charges a shard for telling the occupants of a room about an arrival or a departure.
    pub(crate) fn broadcast_presence(&mut self, room: usize, shard: usize) {
        if self.plan.class != Class::Load {
            return;
        }

        let occupants = self.clients.tunnels(room).filter(|(_, _, at)| *at == shard).count();
        self.occupy(shard, occupants as u64 * PRESENCE_COST);
    }

    /// Returns the result of checking a shard that is reachable. A late response is delivered as an event.
    pub(crate) fn check_latency(&mut self, host: Host, shard: usize) -> Result<(), ProbeFailure> {
        let responds_at = self.shards[shard].busy_until;
        if responds_at <= self.now + CHECK_TIMEOUT {
            return Ok(());
        }

        self.count("slow checks");
        self.at(responds_at, Event::Responded { host, shard });
        Err(ProbeFailure { why: "no response within 1s".into(), sign: Sign::Slow })
    }

    pub(crate) fn responded(&mut self, host: Host, shard: usize) {
        let Some(slot) = self.hosts[host] else { return };
        self.replicas[slot].router.record_responses(&[shard_name(shard)], self.clock(slot));
    }

    /// Returns the shards on which a room has had tunnels, in that order.
    pub(crate) fn shards_of(&self, room: usize) -> Vec<usize> {
        let mut shards: Vec<_> = self.clients.stays[room].iter().map(|stay| stay.shard).collect();
        shards.dedup();
        shards
    }

    fn finish(&mut self) {
        self.run_until(self.plan.end);
        self.check_tunnel_shards();
        self.check_everybody_is_connected();

        assert_eq!(self.failure, None, "seed {}", self.plan.seed);
        assert!(self.counts.contains_key("slow checks"), "seed {}", self.plan.seed);
    }
}

/// Runs a large room and some small ones until `SETTLED`. Returns the world, and the shard of the large room.
fn meetings(seed: u64, duration: Micros) -> (World, usize) {
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut plan = Plan::empty(seed, Class::Load, rng.random_range(1..=3));
    plan.shards = rng.random_range(2..=4);
    plan.rooms = 1 + SMALL_ROOMS;
    plan.end = SETTLED + duration;

    let mut arrive = |at, room, stays| plan.arrivals.push(Arrival { at, room, host: None, stays, until: None });
    for n in 0..LARGE_ROOM_SIZE as u64 {
        arrive(BOOTED + n * 500 * MS, LARGE_ROOM, true);
    }
    for room in 1..=SMALL_ROOMS {
        // Half of the small rooms start later, while shards are slow.
        let start = if room % 2 == 0 { BOOTED } else { SETTLED + rng.random_range(0..15 * SECOND) };
        arrive(start, room, true);
        arrive(start + SECOND, room, true);
    }

    // Jitsi's client sends keep-alive requests, each of which could move the room.
    for at in (SETTLED..SETTLED + duration - 5 * SECOND).step_by(500_000) {
        arrive(at, rng.random_range(0..=SMALL_ROOMS), false);
    }

    let mut world = World::new(plan, false);
    for host in 0..world.plan.hosts {
        for shard in 0..world.plan.shards {
            let first = BOOTED + rng.random_range(0..CHECK_INTERVAL);
            for n in 0..world.plan.end / CHECK_INTERVAL {
                world.at(first + n * CHECK_INTERVAL, Event::Probe { host, shard });
            }
        }
    }

    world.run_until(SETTLED);
    let shard = world.shards_of(LARGE_ROOM)[0];
    (world, shard)
}

#[test]
fn large_room_moves_once_and_no_other_room_loses_its_shard() {
    for seed in 0..SEEDS {
        let (mut world, source) = meetings(seed, 50 * SECOND);
        if seed % 2 == 0 {
            world.fault(Fault::ShardDown { shard: source });
        } else {
            world.plan.strict = false;
            world.fault(Fault::OperatorPin {
                host: 0,
                room: LARGE_ROOM,
                shard: Some((source + 1) % world.plan.shards),
            });
        }
        world.finish();

        assert_eq!(world.shards_of(LARGE_ROOM).len(), 2, "seed {seed}");
    }
}

#[test]
fn rooms_start_and_stay_while_all_shards_are_slow() {
    for seed in 0..SEEDS {
        let (mut world, _) = meetings(seed, 100 * SECOND);
        for at in (SETTLED..world.plan.end).step_by(1_000_000) {
            world.run_until(at);
            for shard in 0..world.plan.shards {
                world.shards[shard].busy_until = at + 4 * SECOND;
            }
        }
        world.finish();

        assert_eq!(world.counts.get("refusals"), None, "seed {seed}");
    }
}

#[test]
fn rooms_wait_for_a_frozen_shard_as_long_as_their_clients_and_then_move() {
    let patience = Micros::try_from(MAX_SILENCE.as_micros()).unwrap();

    for seed in 0..SEEDS {
        let (mut world, source) = meetings(seed, patience + 60 * SECOND);
        world.occupy(source, 3_600 * SECOND);
        world.run_until(SETTLED + patience);
        assert_eq!(world.shards_of(LARGE_ROOM), [source], "seed {seed}");

        world.shards[source].lost_until = Some(Micros::MAX);
        world.run_until(world.now + 10 * SECOND);
        world.disconnect_clients(MS..SECOND, |(_, at)| at == source);
        world.finish();
        assert_eq!(world.shards_of(LARGE_ROOM).len(), 2, "seed {seed}");
    }
}
