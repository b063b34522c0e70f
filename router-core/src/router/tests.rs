//! Tests of the router's guarantees. Invariant numbers refer to `docs/concepts.md`.

mod bound;
mod calls;
mod carried;
mod choose;
mod concurrent;
mod faults;
mod grace;
mod identifiers;
mod last_resort;
mod load;
mod media_loss;
mod merge;
mod model;
mod outage;
mod pages;
mod preference;
mod replication;
mod restore;
mod votes;

use super::*;
use crate::{pin::Pin, registry::ProbeKind, shard::ShardSpec, testing::name};

const TTL: Duration = Duration::from_secs(600);
const HOLD_DOWN: Duration = Duration::from_secs(30);
const DECIDER: DeciderId = DeciderId(42);

fn key(n: u64) -> RoomKey {
    let hash = blake3::hash(&n.to_be_bytes());
    RoomKey(u128::from_be_bytes(hash.as_bytes()[..16].try_into().unwrap()))
}

/// A router with a clock that tests advance manually.
struct Fixture {
    router: Router,
    now: Timestamp,
}

impl Fixture {
    fn new(shards: &[&str]) -> Self {
        Self::bounded(shards, 10_000)
    }

    fn bounded(shards: &[&str], max_pins: usize) -> Self {
        let registry = RegistrySettings::default().with(ProbeKind::Http, None);
        let settings = RouterSettings { ttl: TTL, max_pins, decider: DECIDER, registry, restored_hold: HOLD_DOWN };
        let fixture = Self { router: Router::new(settings), now: Timestamp(1_000_000) };
        fixture.list(shards);
        fixture
    }

    fn list(&self, shards: &[&str]) -> Vec<ShardEvent> {
        self.list_all(shards.iter().map(|shard| ShardSpec::new(name(shard), ([127, 0, 0, 1], 80).into())).collect())
    }

    fn list_all(&self, shards: Vec<ShardSpec>) -> Vec<ShardEvent> {
        let input = ShardInput::Discovered { source: "dns".into(), shards, hold_down: HOLD_DOWN };
        self.router.handle(input, self.now)
    }

    fn operator(&self, shard: ShardId, state: ShardState) {
        let shard = self.router.shards().name(shard).unwrap().clone();
        let input = ShardInput::Operator { shard, state: Some(state) };
        self.router.handle(input, self.now);
    }

    fn advance(&mut self, time: Duration) {
        self.now = self.now + time;
    }

    fn id(&self, shard: &str) -> ShardId {
        self.router.shards().by_name(shard).unwrap().id
    }

    fn decide(&self, n: u64) -> Decision {
        self.router.decide(key(n), self.now, &[], None).unwrap()
    }

    fn route(&self, n: u64) -> Route {
        self.router.route(key(n), self.now)
    }

    fn pin(&self, n: u64) -> Pin {
        self.router.lookup(key(n), self.now).unwrap().pin
    }
}

fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

#[test]
fn preview_predicts_placement_without_changing_table() {
    let mut fixture = Fixture::new(&["a", "b", "c"]);
    for n in 0..50 {
        let preview = fixture.router.preview(key(n), fixture.now, || None);
        assert_eq!((fixture.route(n), fixture.router.len() as u64), (Route::Unknown, n));
        assert_eq!(preview, Some(fixture.decide(n).shard));
        assert_eq!(preview, fixture.router.preview(key(n), fixture.now, || None));
    }
    // A preview does not refresh the pin.
    fixture.advance(TTL - secs(1));
    _ = fixture.router.preview(key(1), fixture.now, || None);
    fixture.advance(secs(1));
    assert_eq!(fixture.route(1), Route::Unknown);
}

#[test]
fn late_tunnel_restores_missing_pin_or_detects_move() {
    let fixture = Fixture::new(&["a", "b"]);
    let shard = fixture.decide(1).shard;
    assert!(fixture.router.unpin(key(1), fixture.now));
    // The pin is gone, but a participant is connected, so later requests must go to the same shard.
    assert!(fixture.router.tunnel_opened(key(1), shard, fixture.now));
    assert_eq!(fixture.route(1), Route::Pinned(shard));
    // The room has moved, so the tunnel goes to the wrong shard.
    let other = if shard == fixture.id("a") { name("b") } else { name("a") };
    assert_eq!(fixture.router.pin(key(1), &other, fixture.now), Ok(PinEffect::Moved { from: shard }));
    assert!(!fixture.router.tunnel_opened(key(1), shard, fixture.now));
    assert_eq!(fixture.router.lookup(key(1), fixture.now).unwrap().tunnels, 2);
}

#[test]
fn decide_again_moves_unshared_pin_off_failed_shard() {
    let fixture = Fixture::new(&["a", "b", "c"]);
    let first = fixture.decide(1).shard;
    let again = |failed: &[ShardId]| fixture.router.decide_again(key(1), fixture.now, failed, None);
    let moved = again(&[first]).unwrap();
    assert_eq!(moved.outcome, PinEffect::Moved { from: first });
    assert_ne!(moved.shard, first);
    assert_eq!(fixture.pin(1).epoch, 2);
    let last = again(&[first, moved.shard]).unwrap().shard;
    assert_eq!(again(&[first, moved.shard, last]), Err(Refusal::NoShard));
    assert_eq!(fixture.route(1), Route::Pinned(last));
    // Another request has used the pin, so the room stays (invariant 1).
    assert_eq!(again(&[last]), Ok(Decision { shard: last, outcome: PinEffect::Found }));
}

#[test]
fn decide_again_does_not_move_shared_pin() {
    let fixture = Fixture::new(&["a", "b"]);
    let found = |shard| Ok(Decision { shard, outcome: PinEffect::Found });
    // The room stays on its shard if it has had a second decision, has an open tunnel, or was pinned by an operator.
    let shard = fixture.decide(1).shard;
    fixture.decide(1);
    assert_eq!(fixture.router.decide_again(key(1), fixture.now, &[shard], None), found(shard));
    let shard = fixture.decide(2).shard;
    fixture.router.tunnel_opened(key(2), shard, fixture.now);
    assert_eq!(fixture.router.decide_again(key(2), fixture.now, &[shard], None), found(shard));
    fixture.router.pin(key(3), &name("a"), fixture.now).unwrap();
    let a = fixture.id("a");
    assert_eq!(fixture.router.decide_again(key(3), fixture.now, &[a], None), found(a));
    // The room stays after a later request has used the pin.
    let shard = fixture.decide(5).shard;
    let later = fixture.now + secs(1);
    assert_eq!(fixture.router.route(key(5), later), Route::Pinned(shard));
    assert_eq!(fixture.router.decide_again(key(5), later, &[shard], None), found(shard));
    // The room stays on its shard if the request failed to reach a different shard.
    let shard = fixture.decide(6).shard;
    let other = if shard == a { fixture.id("b") } else { a };
    assert_eq!(fixture.router.decide_again(key(6), fixture.now, &[other], None), found(shard));
    // `decide` never moves a room off a usable shard, even one in `avoid` (invariant 4).
    let shard = fixture.decide(4).shard;
    assert_eq!(fixture.router.decide(key(4), fixture.now, &[shard], None), found(shard));
}
