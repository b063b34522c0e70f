//! Calls keep a shard that discovery does not list.

use super::*;

/// Returns a router whose room 1 is on shard `b`, which has just disappeared from discovery.
fn unlisted() -> (Fixture, ShardId) {
    let fixture = Fixture::new(&["a", "b"]);
    fixture.router.pin(key(1), &name("b"), fixture.now).unwrap();
    fixture.list(&["a"]);

    let shard = fixture.id("b");
    (fixture, shard)
}

pub(super) fn tick(fixture: &mut Fixture, seconds: u64) {
    for _ in 0..seconds {
        fixture.advance(secs(1));
        fixture.router.handle(ShardInput::Tick, fixture.now);
    }
}

#[test]
fn unlisted_shard_drains_until_its_last_tunnel_has_closed() {
    let (mut fixture, b) = unlisted();
    fixture.router.tunnel_opened(key(1), b, fixture.now);
    tick(&mut fixture, 300);
    assert_eq!(fixture.route(1), Route::Pinned(b));
    assert!((2..30).all(|room| fixture.decide(room).shard != b));

    fixture.router.tunnel_closed(key(1), b, fixture.now);
    tick(&mut fixture, 10);
    assert_eq!(fixture.route(1), Route::Pinned(b), "the client may resume its session");
    tick(&mut fixture, 20);
    assert_eq!(fixture.route(1), Route::Lost(b));
}

#[test]
fn bosh_call_keeps_an_unlisted_shard() {
    let (mut fixture, b) = unlisted();
    for _ in 0..30 {
        fixture.router.bosh_responded(key(1), b, None, fixture.now);
        tick(&mut fixture, 10);
    }

    assert_eq!(fixture.route(1), Route::Pinned(b));
}

#[test]
fn tunnel_keeps_no_room_on_a_shard_that_fails_or_is_withdrawn_on_purpose() {
    let a = ShardSpec::new(name("a"), ([127, 0, 0, 1], 80).into());
    for input in [
        ShardInput::Probed { shard: name("b"), probe: ProbeKind::Tcp, result: Err("refused".into()) },
        ShardInput::Operator { shard: name("b"), state: Some(ShardState::Down) },
        ShardInput::Discovered { source: "dns".into(), shards: vec![a], hold_down: Duration::ZERO },
    ] {
        let (fixture, b) = unlisted();
        fixture.list(&["a", "b"]);
        fixture.router.tunnel_opened(key(1), b, fixture.now);

        fixture.router.handle_all(vec![input.clone(); 3], fixture.now);
        assert_eq!(fixture.route(1), Route::Lost(b), "{input:?}");
    }
}

#[test]
fn restored_room_waits_longer_while_lookups_fail() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.router.restore([(key(1), unlisted().0.pin(1))], fixture.now);
    let b = fixture.id("b");

    for second in 1..130 {
        fixture.router.await_discovery(fixture.now);
        tick(&mut fixture, 1);
        assert_eq!(fixture.route(1), if second < 120 { Route::Awaited(b) } else { Route::Lost(b) }, "{second}");
    }
}
