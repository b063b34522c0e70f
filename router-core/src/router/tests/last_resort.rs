//! A drained shard as the last resort for the rooms of a failed one.

use super::{
    faults::{failing, report},
    votes::probe,
    *,
};

/// Returns a router with room 1 on shard `a`, and a drained shard `b`.
fn drained(shards: &[&str]) -> Fixture {
    let fixture = Fixture::new(shards);
    fixture.router.set_last_resort(true);
    fixture.router.pin(key(1), &name("a"), fixture.now).unwrap();
    fixture.operator(fixture.id("b"), ShardState::Draining);
    fixture
}

/// Returns the room's next shard, which must be the same in a cluster and on a single replica.
fn destination(fixture: &Fixture, room: u64) -> Result<ShardId, Refusal> {
    let proposed = fixture.router.choose(key(room), fixture.now, None).map(|pin| fixture.id(pin.shard.as_str()));
    assert_eq!(fixture.router.decide(key(room), fixture.now, &[], None).map(|decision| decision.shard), proposed);
    proposed
}

#[test]
fn drained_shard_takes_only_lost_rooms_and_only_if_no_other_shard_works() {
    let fixture = drained(&["a", "b", "c"]);
    probe(&fixture, "a", false);
    assert_eq!(destination(&fixture, 1), Ok(fixture.id("c")));

    probe(&fixture, "c", false);
    assert_eq!(destination(&fixture, 1), Ok(fixture.id("b")));
    assert_eq!(destination(&fixture, 2), Err(Refusal::NoShard));

    fixture.router.end(key(1), fixture.now);
    assert_eq!(destination(&fixture, 1), Err(Refusal::NoShard));
}

#[test]
fn shard_that_is_more_than_drained_is_no_last_resort() {
    let changes: [fn(&Fixture); 11] = [
        |it| _ = it.router.set_last_resort(false),
        |it| _ = it.router.bar_from_last_resort("test", [name("b")].into()),
        |it| _ = it.router.handle(ShardInput::OperatorWeight { shard: name("b"), weight: Some(0) }, it.now),
        |it| _ = it.list(&["a"]),
        |it| it.operator(it.id("b"), ShardState::Down),
        |it| probe(it, "b", false),
        |it| report(it, "b", failing(false)),
        |it| report(it, "b", Fitness::Unchecked),
        |it| report(it, "b", Fitness::Unverified),
        |it| report(it, "b", Fitness::Suspect("guests".into())),
        |it| report(it, "b", Fitness::Exposed("open".into())),
    ];

    for (index, change) in changes.iter().enumerate() {
        let fixture = drained(&["a", "b"]);
        change(&fixture);
        probe(&fixture, "a", false);
        assert_eq!(destination(&fixture, 1), Err(Refusal::NoShard), "change {index}");
    }
}

#[test]
fn last_resort_that_recovers_first_takes_no_rooms_at_once() {
    let fixture = drained(&["a", "b"]);
    for (shard, is_up) in [("a", false), ("b", false), ("b", true)] {
        probe(&fixture, shard, is_up);
    }

    assert_eq!(destination(&fixture, 1), Err(Refusal::Awaited));
}

#[test]
fn shard_that_an_operator_returns_to_service_takes_rooms_at_once() {
    let fixture = drained(&["a", "b"]);
    fixture.router.set_last_resort(false);
    probe(&fixture, "a", false);

    fixture.router.handle(ShardInput::Operator { shard: name("b"), state: None }, fixture.now);
    assert_eq!(destination(&fixture, 1), Ok(fixture.id("b")));
}
