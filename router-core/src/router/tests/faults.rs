//! Shards that fail the meeting check.

use super::{calls::tick, *};
use crate::registry::{ProbeFailure, Sign};

pub(super) fn failing(ends_calls: bool) -> Fitness {
    Fitness::Failing { why: "a fault".into(), ends_calls, is_unverified: false }
}

pub(super) fn report(fixture: &Fixture, shard: &str, fitness: Fitness) {
    fixture.router.set_fitness(vec![(name(shard), fitness)], fixture.now);
}

/// Returns a router whose shard `a` has an idle room 0, a tunnel in room 1, and a BOSH client in room 2.
fn rooms_on_a(fitness: Fitness) -> (Fixture, ShardId) {
    let fixture = Fixture::new(&["a", "b"]);
    let a = fixture.id("a");
    for room in 0..3 {
        fixture.router.pin(key(room), &name("a"), fixture.now).unwrap();
    }

    fixture.router.tunnel_opened(key(1), a, fixture.now);
    fixture.router.bosh_responded(key(2), a, None, fixture.now);
    report(&fixture, "a", fitness);
    (fixture, a)
}

fn lost_after(fixture: &mut Fixture, seconds: u64) -> [bool; 3] {
    tick(fixture, seconds);
    fixture.router.expire(fixture.now);
    [0, 1, 2].map(|room| matches!(fixture.route(room), Route::Lost(_)))
}

#[test]
fn call_keeps_only_its_own_room_until_a_fault_has_ended_it() {
    let (mut fixture, _) = rooms_on_a(failing(false));
    assert_eq!(lost_after(&mut fixture, 19), [false; 3]);
    assert_eq!(lost_after(&mut fixture, 22), [true, false, false]);

    report(&fixture, "a", failing(true));
    assert_eq!(lost_after(&mut fixture, 19), [true, false, false]);
    assert_eq!(lost_after(&mut fixture, 1), [true; 3]);
}

#[test]
fn interrupted_call_has_time_to_resume() {
    let (mut fixture, a) = rooms_on_a(failing(false));
    tick(&mut fixture, 100);
    fixture.router.tunnel_closed(key(1), a, fixture.now);

    assert_eq!(lost_after(&mut fixture, 5), [true, false, true]);
    assert_eq!(lost_after(&mut fixture, 1), [true; 3]);
}

#[test]
fn next_process_continues_with_the_fault_and_the_calls() {
    let (mut old, _) = rooms_on_a(failing(false));
    tick(&mut old, 30);

    let mut new = Fixture { now: old.now, ..Fixture::new(&["a", "b"]) };
    report(&new, "a", failing(false));
    new.router.restore((0..3).map(|room| (key(room), old.pin(room))), new.now);
    new.router.import(old.router.export(|time| time), |time| time, new.now);

    assert_eq!(lost_after(&mut new, 0), [true, false, false]);
}

#[test]
fn first_shard_to_recover_from_a_common_fault_takes_no_rooms_at_once() {
    let (mut fixture, _) = rooms_on_a(failing(true));
    report(&fixture, "b", failing(true));
    assert_eq!(lost_after(&mut fixture, 100), [false; 3]);

    report(&fixture, "b", Fitness::Fit);
    assert_eq!(lost_after(&mut fixture, 19), [false; 3]);
    assert_eq!(lost_after(&mut fixture, 1), [true; 3]);
}

#[test]
fn slow_shard_keeps_its_rooms_although_jicofo_seems_dead() {
    let (mut fixture, _) = rooms_on_a(failing(true));
    let result = Err(ProbeFailure { why: "timeout".into(), sign: Sign::Slow });
    fixture
        .router
        .handle_all(vec![ShardInput::Probed { shard: name("a"), probe: ProbeKind::Tcp, result }; 3], fixture.now);

    for _ in 0..10 {
        fixture.router.record_responses(&[name("a")], fixture.now);
        assert_eq!(lost_after(&mut fixture, 10), [false; 3]);
    }
}

#[test]
fn unverified_shard_gets_no_request_and_its_idle_rooms_leave() {
    let (mut fixture, a) = rooms_on_a(Fitness::Failing { why: "502".into(), ends_calls: false, is_unverified: true });
    assert_eq!(fixture.route(0), Route::Awaited(a));

    tick(&mut fixture, 20);
    assert_eq!([0, 1].map(|room| fixture.route(room)), [Route::Lost(a), Route::Awaited(a)]);
}
