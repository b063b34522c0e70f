//! Tests of `choose` followed by `insert`, which replicas use to propose pins to each other.

use super::*;

fn choose(fixture: &Fixture, n: u64) -> Result<Pin, Refusal> {
    fixture.router.choose(key(n), fixture.now, None)
}

fn insert(fixture: &Fixture, n: u64, pin: Pin) -> Inserted {
    fixture.router.insert(key(n), pin, fixture.now).unwrap()
}

/// In every state of a room, `choose` followed by `insert` has the same result as `decide`.
#[test]
fn choose_then_insert_equals_decide() {
    let fresh = [Fixture::new(&["a", "b", "c"]), Fixture::new(&["a", "b", "c"])];
    let mut fixtures = fresh.map(|mut fixture| {
        for n in 0..40 {
            fixture.decide(n);
        }
        (0..10).for_each(|n| _ = fixture.router.end(key(n), fixture.now));
        fixture.operator(fixture.id("a"), ShardState::Down);
        fixture.advance(secs(300));
        (20..40).for_each(|n| _ = fixture.route(n));
        // Rooms 0 to 9 are ended, 10 to 19 have expired, some of 20 to 39 have lost their shard, and 40 to 49 are new.
        fixture.advance(secs(300));
        fixture
    });
    for n in 0..50 {
        let [deciding, choosing] = &mut fixtures;
        let before = choosing.router.digest();
        let chosen = choose(choosing, n).unwrap();
        assert_eq!(choosing.router.digest(), before, "choosing changes nothing");
        let decided = deciding.decide(n);
        let inserted = insert(choosing, n, chosen);
        assert_eq!(inserted.decision, decided, "{n}");
        assert_eq!(deciding.pin(n), inserted.pin);
        assert_eq!(choosing.pin(n), inserted.pin);
    }
    assert_eq!(fixtures[0].router.digest(), fixtures[1].router.digest());
    fixtures.iter().for_each(|fixture| _ = fixture.router.expire(fixture.now));
    assert_eq!(fixtures[0].router.len(), fixtures[1].router.len());
}

#[test]
fn choose_fails_like_decide() {
    let mut fixture = Fixture::bounded(&["a"], 2);
    fixture.decide(0);
    let pin = Pin { shard: name("x"), ..fixture.pin(0) };
    fixture.router.merge(key(1), pin, fixture.now);
    assert_eq!(choose(&fixture, 1), Err(Refusal::Awaited));
    assert_eq!(choose(&fixture, 2), Err(Refusal::TableFull));
    assert_eq!(choose(&fixture, 0).unwrap(), fixture.pin(0));
    fixture.operator(fixture.id("a"), ShardState::Down);
    assert_eq!(choose(&fixture, 0), Err(Refusal::NoShard));
    assert_eq!(choose(&fixture, 2), Err(Refusal::NoShard));
    fixture.list(&["a", "b"]);
    assert_eq!(choose(&fixture, 0).unwrap().epoch, 2, "a full table can still move existing rooms");
    fixture.operator(fixture.id("a"), ShardState::Ready);
    fixture.advance(TTL);
    assert_eq!(choose(&fixture, 2).unwrap().epoch, 1, "expired pins free capacity");
    let refused = {
        let full = Fixture::bounded(&["a"], 0);
        full.router.insert(key(1), choose(&fixture, 2).unwrap(), full.now)
    };
    assert_eq!(refused, Err(Refusal::TableFull));
}

/// Invariant 1: if two replicas choose different pins for a room, both end up with the same pin.
#[test]
fn higher_ranking_choice_wins_in_either_order() {
    let (one, other) = (Fixture::new(&["a", "b"]), Fixture::new(&["a", "b"]));
    let (a, b) = (one.id("a"), one.id("b"));
    let early = Pin { shard: name("b"), created: Timestamp(one.now.0 - 1), ..choose(&one, 1).unwrap() };
    let late = Pin { shard: name("a"), created: one.now, ..early.clone() };
    assert_eq!(insert(&one, 1, early.clone()).decision, Decision { shard: b, outcome: PinEffect::Made });
    let second = insert(&one, 1, late.clone());
    assert_eq!(second.decision, Decision { shard: b, outcome: PinEffect::Found });
    assert_eq!(second.merged, Merged::Conflict { ours: b, theirs: a, tunnels: 0 });
    assert_eq!(insert(&other, 1, late).decision.outcome, PinEffect::Made);
    let second = insert(&other, 1, early);
    assert_eq!(second.decision, Decision { shard: b, outcome: PinEffect::Moved { from: a } });
    assert_eq!(second.merged, Merged::Moved { from: a, to: b, tunnels: 0 });
    assert_eq!((second.pin, one.router.digest()), (one.pin(1), other.router.digest()));
    // Other requests may have used an inserted pin, so `decide_again` cannot move it.
    assert_eq!(one.router.decide_again(key(1), one.now, &[b], None).unwrap().outcome, PinEffect::Found);
}

#[test]
fn grant_older_than_tombstone_gets_next_epoch() {
    let fixture = Fixture::new(&["a", "b"]);
    let granted = choose(&fixture, 1).unwrap();
    fixture.router.pin(key(1), &name("a"), fixture.now).unwrap();
    fixture.router.pin(key(1), &name("b"), fixture.now).unwrap();
    fixture.router.end(key(1), fixture.now).unwrap();
    let shard = fixture.id(granted.shard.as_str());
    let inserted = insert(&fixture, 1, granted);
    assert_eq!(inserted.decision, Decision { shard, outcome: PinEffect::Moved { from: fixture.id("b") } });
    assert_eq!((inserted.pin.epoch, inserted.pin.ended, fixture.route(1)), (3, false, Route::Pinned(shard)));
}
