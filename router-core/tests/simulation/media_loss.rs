//! A room that leaves its failing shard at once, while several replicas receive its reports at about the same time.

use std::time::Duration;

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use router_core::{cluster::Input, preference::Preference, router::MediaReports};

use super::{
    clients::key,
    faults::Fault,
    plan::{Arrival, BOOTED, Class, Plan},
    replica::shard_name,
    world::{Host, MS, Micros, SECOND, World},
};

const SEEDS: u64 = 40;
const ROOMS: usize = 12;
const HOSTS: usize = 3;
const FAILURE: Micros = BOOTED + 5 * SECOND;
/// Time at which the first room reports. Every replica has seen a check fail by then.
const REPORTS: Micros = FAILURE + 400 * MS;
/// Time between the reports of two rooms.
const ROOM_INTERVAL: Micros = 20 * MS;

impl World {
    /// Does what the proxy does with the report that completes a majority. Returns whether it has unpinned the room.
    fn report_lost_media(&mut self, host: Host, room: usize) -> bool {
        let slot = self.hosts[host].expect("no replica stops");
        let (key, now) = (key(self.plan.seed, room), self.clock(slot));
        let router = &self.replicas[slot].router;

        let reports = MediaReports::count([Some(Duration::ZERO)], None);
        let Some(destination) = router.destination_after_media_loss(key, reports, now, None) else { return false };
        router.end(key, now).expect("the room has a pin");
        self.input(slot, Input::Changed { key });

        // The room's first client opens no tunnel, so it can stand for this request.
        let preference =
            Some(Preference { shard: Some(shard_name(self.shard_at(slot, destination))), ..Default::default() });
        let replica = &mut self.replicas[slot];
        replica.tickets += 1;
        let ticket = replica.tickets;
        replica.waiting.insert(ticket, self.clients.by_room[room][0]);
        self.input(slot, Input::RoomRequest { key, ticket, preference });
        true
    }
}

/// Plans rooms with three participants, and with requests that arrive during their move.
fn plan(seed: u64, rng: &mut SmallRng) -> Plan {
    let mut plan = Plan::empty(seed, Class::Shards, HOSTS);
    // Replicas of the first release ignore preferences.
    plan.seed = 6 * seed + 1;
    plan.shards = 3;
    plan.rooms = ROOMS;
    plan.faults.push((FAILURE, Fault::ShardDown { shard: 0 }));
    plan.end = FAILURE + 3 * SECOND;

    for (room, start) in (0..ROOMS).zip((0..).map(|n| REPORTS + n * ROOM_INTERVAL)) {
        let mut arrive = |at, stays| plan.arrivals.push(Arrival { at, room, host: None, stays, until: None });
        arrive(BOOTED, false);
        (0..3).for_each(|_| arrive(BOOTED, true));
        (0..10).for_each(|_| arrive(start + rng.random_range(0..ROOM_INTERVAL), false));
    }
    plan
}

#[test]
fn simultaneous_reports_to_several_replicas_move_a_room_once() {
    let mut races = 0;

    for seed in 0..SEEDS {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut world = World::new(plan(seed, &mut rng), false);

        for (room, start) in (0..ROOMS).zip((0..).map(|n| REPORTS + n * ROOM_INTERVAL)) {
            world.run_until(start);
            let mut unpins = 0;
            for host in 0..HOSTS {
                world.run_until(world.now + rng.random_range(0..2 * MS));
                unpins += usize::from(world.report_lost_media(host, room));
            }
            races += usize::from(unpins > 1);
        }

        world.run_until(world.plan.end);
        world.check_tunnel_shards();
        world.check_everybody_is_connected();
        assert_eq!(world.failure, None, "seed {seed}");
    }

    assert!(races > 20, "{races}");
}
