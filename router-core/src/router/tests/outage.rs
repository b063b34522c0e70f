//! Tests in which all shards fail and then recover one at a time.

use super::{votes::probe, *};

const RECOVERY: Duration = Duration::from_secs(8);

/// Places rooms on three shards and then fails all shards. Also returns the shard of each room.
fn outage() -> (Fixture, Vec<ShardId>) {
    let fixture = Fixture::new(&["a", "b", "c"]);
    let rooms: Vec<_> = (0..60).map(|n| fixture.decide(n).shard).collect();
    for shard in ["a", "b", "c"] {
        assert!(rooms.contains(&fixture.id(shard)));
        probe(&fixture, shard, false);
    }
    assert_eq!(fixture.router.decide(key(1), fixture.now, &[], None), Err(Refusal::NoShard));
    (fixture, rooms)
}

/// Returns the outcome of a decision for one of the shard's rooms.
fn decide_room_of(fixture: &Fixture, rooms: &[ShardId], shard: &str) -> Result<PinEffect, Refusal> {
    let shard = fixture.id(shard);
    let room = rooms.iter().position(|at| *at == shard).unwrap();
    fixture.router.decide(key(room as u64), fixture.now, &[], None).map(|decision| decision.outcome)
}

#[test]
fn first_recovered_shard_does_not_get_all_rooms() {
    let (mut fixture, rooms) = outage();
    fixture.advance(secs(60));
    probe(&fixture, "a", true);
    assert_eq!(decide_room_of(&fixture, &rooms, "a"), Ok(PinEffect::Found));
    assert_eq!(decide_room_of(&fixture, &rooms, "b"), Err(Refusal::Awaited));
    assert!(matches!(fixture.route(1000), Route::Unknown) && fixture.decide(1000).shard == fixture.id("a"), "new room");
    fixture.advance(secs(2));
    probe(&fixture, "b", true);
    assert_eq!(decide_room_of(&fixture, &rooms, "b"), Ok(PinEffect::Found));
    // Rooms stop waiting for a shard that stays down.
    fixture.advance(RECOVERY - secs(3));
    assert_eq!(decide_room_of(&fixture, &rooms, "c"), Err(Refusal::Awaited));
    fixture.advance(secs(1));
    assert_eq!(decide_room_of(&fixture, &rooms, "c"), Ok(PinEffect::Moved { from: fixture.id("c") }));
}

#[test]
fn flapping_shard_does_not_extend_wait_for_dead_shard() {
    let (mut fixture, rooms) = outage();
    probe(&fixture, "a", true);
    fixture.advance(RECOVERY - secs(1));
    probe(&fixture, "a", false);
    fixture.advance(secs(1));
    probe(&fixture, "a", true);
    assert_eq!(decide_room_of(&fixture, &rooms, "b"), Ok(PinEffect::Moved { from: fixture.id("b") }));
    // Shard `b` recovers, and then fails again in another full outage.
    probe(&fixture, "b", true);
    for shard in ["a", "b"] {
        probe(&fixture, shard, false);
    }
    probe(&fixture, "b", true);
    assert_eq!(decide_room_of(&fixture, &rooms, "a"), Err(Refusal::Awaited));
}

/// Rooms do not wait for a shard that fails alone, or that an operator has set to down.
#[test]
fn recovery_period_does_not_apply_to_single_failure_or_override() {
    let (fixture, rooms) = outage();
    fixture.operator(fixture.id("b"), ShardState::Down);
    probe(&fixture, "a", true);
    assert_eq!(decide_room_of(&fixture, &rooms, "b"), Ok(PinEffect::Moved { from: fixture.id("b") }));
    let mut fixture = Fixture::new(&["a", "b", "c"]);
    fixture.advance(secs(60));
    let rooms: Vec<_> = (0..60).map(|n| fixture.decide(n).shard).collect();
    probe(&fixture, "a", false);
    assert_eq!(decide_room_of(&fixture, &rooms, "a"), Ok(PinEffect::Moved { from: fixture.id("a") }));
}
