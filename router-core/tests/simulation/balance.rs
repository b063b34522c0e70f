//! New rooms go to the shards with fewer participants, whichever replica places them.

use super::{
    plan::{Arrival, BOOTED, Class, Plan},
    world::{MS, Micros, SECOND, World},
};

const LECTURE: usize = 500;
const ROOM_SIZE: u64 = 5;

/// Opens `rooms` rooms at the given interval after a lecture has begun, through three replicas. Returns the ratio of the
/// two shards' participants.
fn imbalance(seed: u64, rooms: usize, interval: Micros) -> f64 {
    let mut plan = Plan::empty(seed, Class::Calm, 3);
    plan.shards = 2;
    plan.rooms = 1 + rooms;

    let arrival = |at, room| Arrival { at, room, host: None, stays: true, until: None };
    plan.arrivals = vec![arrival(BOOTED, 0); LECTURE];
    for room in 1..=rooms {
        let opens = BOOTED + 3 * SECOND + room as u64 * interval;
        plan.arrivals.extend((0..ROOM_SIZE).map(|n| arrival(opens + n * 100 * MS, room)));
        plan.end = opens + 2 * SECOND;
    }

    let mut world = World::new(plan, false);
    world.run_until(world.plan.end);
    assert_eq!(world.failure, None, "seed {seed}");

    let mut people = [0.0_f64; 2];
    for (_, _, shard) in (0..=rooms).flat_map(|room| world.clients.tunnels(room)) {
        people[shard] += 1.0;
    }
    people[0].max(people[1]) / people[0].min(people[1])
}

#[test]
fn shards_end_within_a_quarter_of_each_other_after_a_lecture() {
    // Every third seed has preferences, which take precedence over the load.
    for seed in (1..12_u64).filter(|seed| !seed.is_multiple_of(3)) {
        for (rooms, interval) in [(100, SECOND), (100, 100 * MS), (100, MS), (1_000, MS)] {
            let ratio = imbalance(seed, rooms, interval);
            println!("seed {seed}, {rooms} rooms, one every {interval} µs: {ratio:.3}");
            assert!(ratio <= 1.25, "seed {seed}, {rooms} rooms, one every {interval} µs: {ratio}");
        }
    }
}
