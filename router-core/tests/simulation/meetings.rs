//! Shards that accept connections, but on which participants cannot meet.
//!
//! Besides the invariants, these scenarios check progress: a room that cannot meet on its shard ends up on one where it
//! can.

use std::ops::Range;

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use router_core::{router::Route, shard::ShardState, shard_set::Fitness};

use super::{
    clients::key,
    faults::Fault,
    plan::{Arrival, BOOTED, Class, Plan},
    replica::shard_name,
    world::{Event, Host, MS, Micros, SECOND, World},
};

const SEEDS: u64 = 24;
const ROOMS: usize = 18;
/// Time at which the rooms are placed and the defect appears.
const START: Micros = BOOTED + 5 * SECOND;
/// Delay after which Jitsi Meet reloads a meeting that has failed.
const RELOAD_DELAY: Range<Micros> = 10 * SECOND..30 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    DeadJicofo,
    LostBridge,
    UnhealthyBridge,
    /// The only bridge carries its conferences to their end, but refuses new ones.
    StoppingBridge,
}

impl Defect {
    fn of(seed: u64) -> Self {
        [Self::DeadJicofo, Self::LostBridge, Self::UnhealthyBridge, Self::StoppingBridge][(seed % 4) as usize]
    }

    pub(crate) fn ends_calls(self) -> bool {
        self != Self::StoppingBridge
    }
}

/// What a room does when the defect appears.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    InCall,
    /// One participant waits, and needs no bridge.
    Waiting,
    /// The room has a pin, and its participants come later.
    Idle,
}

impl Phase {
    fn of(room: usize) -> Self {
        [Self::InCall, Self::Waiting, Self::Idle][room % 3]
    }
}

impl World {
    pub(crate) fn check_meetings(&mut self, host: Host) {
        let interval = self.rng.random_range(250 * MS..SECOND);
        self.after(interval, Event::MeetingCheck { host });
        let Some(slot) = self.hosts[host] else { return };

        let fitness = |defect: Defect| Fitness::Failing {
            why: format!("{defect:?}"),
            ends_calls: defect.ends_calls(),
            is_unverified: false,
        };
        let results = self.shards.iter().map(|shard| shard.defect.map_or(Fitness::Fit, fitness));
        self.replicas[slot].router.set_fitness((0..).map(shard_name).zip(results).collect(), self.clock(slot));

        // Jicofo keeps trying a stopping bridge, so the participants stay connected until the proxy sends them away.
        for room in 0..ROOMS {
            let router = &self.replicas[slot].router;
            let (key, now, shards) = (key(self.plan.seed, room), self.clock(slot), router.shards());
            let shard = shards.by_name(shard_name(0).as_str()).expect("no shard is removed");

            let has_failed = self.is_refused(room, 0) && self.clients.tunnels(room).count() > 1;
            if has_failed && router.call_failed(key, shard, now) && router.peek(key, now) == Route::Lost(shard.id) {
                self.close_tunnels(slot, key, None);
            }
        }
    }

    /// Returns whether the shard's bridge refuses the room's conference.
    pub(crate) fn is_refused(&self, room: usize, shard: usize) -> bool {
        self.shards[shard].defect == Some(Defect::StoppingBridge) && Phase::of(room) != Phase::InCall
    }

    /// Ends the meeting of a client's room if the shard cannot carry it. Its pages then reload.
    pub(crate) fn try_to_meet(&mut self, client: usize, shard: usize) {
        let Some(defect) = self.shards[shard].defect else { return };
        let room = self.clients.room_of(client);
        let present: Vec<_> = self.clients.tunnels(room).filter(|(.., at)| *at == shard).collect();

        let fails = match defect {
            Defect::DeadJicofo => true,
            Defect::LostBridge | Defect::UnhealthyBridge => present.len() > 1,
            Defect::StoppingBridge => false,
        };
        if fails {
            present.into_iter().for_each(|(client, ..)| self.reconnect(client, RELOAD_DELAY));
        }
    }

    fn damage(&mut self, shard: usize, defect: Defect) {
        self.shards[shard].defect = Some(defect);
        (0..self.clients.all.len()).for_each(|client| self.try_to_meet(client, shard));
    }

    fn assert_everybody_meets(&mut self) {
        self.run_until(self.plan.end);
        self.check_tunnel_shards();
        self.check_everybody_is_connected();
        assert_eq!(self.failure, None, "seed {}", self.plan.seed);
    }
}

/// Runs rooms in each phase until `START`.
fn site(seed: u64, duration: Micros) -> World {
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut plan = Plan::empty(seed, Class::Meetings, rng.random_range(1..=3));
    // Replicas of the first release do not report their calls.
    plan.seed = 6 * seed + 1;
    plan.shards = rng.random_range(2..=3);
    plan.rooms = ROOMS;
    plan.end = START + duration;

    for room in 0..ROOMS {
        let mut arrive = |at, stays| plan.arrivals.push(Arrival { at, room, host: None, stays, until: None });
        let later = START + rng.random_range(SECOND..40 * SECOND);
        arrive(if Phase::of(room) == Phase::Idle { later } else { BOOTED }, true);
        arrive(if Phase::of(room) == Phase::InCall { BOOTED } else { later }, true);

        // Jitsi's client sends keep-alive requests, each of which could move the room.
        arrive(BOOTED, false);
        (0..40).for_each(|_| arrive(START + rng.random_range(0..duration), false));
    }

    let mut world = World::new(plan, false);
    (0..world.plan.hosts).for_each(|host| world.check_meetings(host));
    world.run_until(START);
    world
}

#[test]
fn room_that_cannot_meet_moves_and_a_working_call_stays() {
    for seed in 0..SEEDS {
        let mut world = site(seed, 100 * SECOND);
        let defect = Defect::of(seed);
        world.damage(0, defect);
        world.shards[0].lost_until = Some(Micros::MAX);

        if seed % 3 == 0 {
            world.replicas.iter().for_each(|replica| _ = replica.router.set_last_resort(true));
            for shard in 1..world.plan.shards {
                world.fault(Fault::Override { host: 0, shard, state: Some(ShardState::Draining) });
                // All rooms exist by now, so none is new to a drained shard.
                world.shards[shard].last_override = None;
            }
        }

        // nginx restarts, and one of several replicas shuts down.
        world.run_until(START + 45 * SECOND);
        world.disconnect_clients(1_500 * MS..3 * SECOND, |(_, at)| at == 0);
        if world.plan.hosts > 1 {
            world.after(10 * SECOND, Event::Fault(Fault::Leave { host: 0 }));
        }
        world.assert_everybody_meets();

        for room in 0..ROOMS {
            let shards = world.shards_of(room);
            if Phase::of(room) == Phase::InCall && !defect.ends_calls() {
                assert_eq!(shards.len(), 1, "seed {seed}: the call in room {room} was moved");
            } else {
                assert_ne!(shards.last(), Some(&0), "seed {seed}: room {room} stays with a {defect:?}");
            }
        }
    }
}

#[test]
fn restart_of_jicofo_or_a_bridge_moves_no_room() {
    for seed in 0..SEEDS {
        let mut world = site(seed, 50 * SECOND);
        world.damage(0, Defect::of(seed));
        world.run_until(START + 15 * SECOND);

        world.shards[0].defect = None;
        world.assert_everybody_meets();
    }
}
