//! Tests of merging pins (invariant 2: replicas converge regardless of the order in which pins arrive).

use proptest::prelude::*;

use super::*;

const NOW: Timestamp = Timestamp(1_000_000);

fn pin(shard: &str, epoch: u32) -> Pin {
    Pin {
        shard: name(shard),
        epoch,
        ended: false,
        created: Timestamp(NOW.0 - 100),
        decider: DeciderId(7),
        last_seen: Timestamp(NOW.0 - 50),
    }
}

fn merge(fixture: &Fixture, n: u64, pin: Pin) -> Merged {
    fixture.router.merge(key(n), pin, fixture.now)
}

fn get(fixture: &Fixture, n: u64) -> Option<Pin> {
    fixture.router.get(key(n), fixture.now).map(|(pin, ..)| pin)
}

#[test]
fn merge_reports_each_outcome() {
    let fixture = Fixture::new(&["a", "b"]);
    let (a, b) = (fixture.id("a"), fixture.id("b"));
    assert_eq!(merge(&fixture, 1, pin("a", 2)), Merged::Taken);
    assert_eq!(merge(&fixture, 1, pin("a", 2)), Merged::Unchanged);
    assert_eq!(merge(&fixture, 1, pin("a", 1)), Merged::Unchanged, "same shard, so no conflict");
    assert_eq!(merge(&fixture, 1, pin("b", 1)), Merged::Conflict { ours: a, theirs: b, tunnels: 0 });
    assert_eq!(merge(&fixture, 1, Pin { ended: true, ..pin("b", 1) }), Merged::Unchanged);
    assert_eq!(get(&fixture, 1), Some(pin("a", 2)));
    assert!(fixture.router.tunnel_opened(key(1), a, fixture.now));
    assert_eq!(merge(&fixture, 1, pin("b", 1)), Merged::Conflict { ours: a, theirs: b, tunnels: 1 });
    assert_eq!(merge(&fixture, 1, pin("b", 3)), Merged::Moved { from: a, to: b, tunnels: 1 });
    assert_eq!(merge(&fixture, 1, Pin { ended: true, ..pin("b", 3) }), Merged::Taken);
    assert_eq!((fixture.route(1), fixture.router.rooms_on(a), fixture.router.rooms_on(b)), (Route::Unknown, 0, 0));
    assert_eq!(merge(&fixture, 1, pin("a", 3)), Merged::Unchanged, "a tombstone wins within its epoch");
    assert_eq!(merge(&fixture, 1, pin("a", 4)), Merged::Taken);
    let (found, shard, tunnels) = fixture.router.get(key(1), fixture.now).unwrap();
    assert_eq!((found.epoch, shard, tunnels), (4, a, 1), "the tunnel is still counted");
    assert_eq!((fixture.router.len(), fixture.router.rooms_on(a)), (1, 1));
}

#[test]
fn expired_pin_is_not_revived() {
    let mut fixture = Fixture::new(&["a", "b"]);
    let copy = Pin { last_seen: fixture.now, ..pin("a", 5) };
    let end = Pin { ended: true, ..copy.clone() };
    assert_eq!(merge(&fixture, 1, copy.clone()), Merged::Taken);
    fixture.advance(TTL);
    // An expired pin is rejected both before and after the sweep.
    assert_eq!(merge(&fixture, 1, copy.clone()), Merged::Stale);
    fixture.router.expire(fixture.now);
    assert_eq!(merge(&fixture, 1, copy.clone()), Merged::Stale);
    assert_eq!(merge(&fixture, 1, end), Merged::Stale);
    assert_eq!((get(&fixture, 1), fixture.router.len()), (None, 0));
    // An expired local pin does not block an incoming pin, just as if it had been swept.
    merge(&fixture, 1, Pin { last_seen: Timestamp(fixture.now.0 - 1000), ..copy });
    fixture.advance(TTL);
    assert_eq!(merge(&fixture, 1, Pin { last_seen: fixture.now, ..pin("b", 1) }), Merged::Taken);
    assert_eq!(get(&fixture, 1).unwrap().epoch, 1);
    assert_eq!((fixture.router.len(), fixture.router.rooms_on(fixture.id("a"))), (1, 0));
}

/// Invariant 5: a full table rejects new rooms, but still updates existing ones.
#[test]
fn full_table_rejects_only_new_rooms() {
    let mut fixture = Fixture::bounded(&["a", "b"], 2);
    merge(&fixture, 1, pin("a", 1));
    merge(&fixture, 2, pin("a", 1));
    assert_eq!(merge(&fixture, 3, pin("a", 1)), Merged::Full);
    assert!(matches!(merge(&fixture, 1, pin("b", 2)), Merged::Moved { .. }));
    assert_eq!(fixture.router.len(), 2);
    // Expired pins free capacity immediately.
    fixture.advance(TTL);
    let fresh = Pin { last_seen: fixture.now, ..pin("a", 1) };
    assert_eq!(merge(&fixture, 3, fresh), Merged::Taken);
    assert_eq!(fixture.router.len(), 1);
}

#[test]
fn rooms_wait_for_shard_known_only_to_other_replicas() {
    let mut fixture = Fixture::new(&["a"]);
    assert_eq!(merge(&fixture, 1, pin("x", 1)), Merged::Taken);
    let x = fixture.id("x");
    assert_eq!(fixture.route(1), Route::Awaited(x));
    assert_eq!(fixture.router.usable(key(1), fixture.now).map(|pin| pin.shard), Some(name("x")));
    fixture.advance(HOLD_DOWN);
    // The wait ends even without a tick.
    assert_eq!(fixture.route(1), Route::Lost(x));
    assert_eq!(fixture.router.handle(ShardInput::Tick, fixture.now), [ShardEvent::Gone(name("x"))]);
    assert_eq!(fixture.route(1), Route::Lost(x));
    assert_eq!(fixture.router.usable(key(1), fixture.now), None);
    assert_eq!(get(&fixture, 1).unwrap().shard, name("x"));
    // A tombstone routes no participants, so its shard gets no placeholder.
    assert_eq!(merge(&fixture, 2, Pin { ended: true, ..pin("y", 1) }), Merged::Taken);
    assert!(fixture.router.shards().by_name("y").is_none());
    assert_eq!(get(&fixture, 2).unwrap().shard, name("y"));
}

#[test]
fn tombstone_is_kept_until_it_expires() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.decide(1);
    let before = get(&fixture, 1).unwrap();
    let end = fixture.router.end(key(1), fixture.now).unwrap();
    assert_eq!(end, Pin { ended: true, ..before.clone() });
    assert_eq!(fixture.router.end(key(1), fixture.now), None);
    assert_eq!(merge(&fixture, 1, before), Merged::Unchanged, "an old copy does not revive the pin");
    assert_eq!((fixture.router.expire(fixture.now), fixture.route(1)), (0, Route::Unknown));
    assert_eq!(fixture.router.pins_of_group(key(1).group(), None, fixture.now), [(key(1), end)]);
    fixture.advance(TTL);
    assert_eq!(fixture.router.expire(fixture.now), 1);
    // A full table evicts a tombstone to admit a new room.
    let fixture = Fixture::bounded(&["a"], 1);
    fixture.decide(1);
    fixture.router.end(key(1), fixture.now);
    assert_eq!(fixture.decide(2).outcome, PinEffect::Made);
}

pub(super) fn pins() -> impl Strategy<Value = (u64, Pin)> {
    // Use few values for each field, so that every kind of tie occurs, and times around each boundary.
    let seen = prop::sample::select(vec![NOW.0 - 600_001, NOW.0 - 600_000, NOW.0 - 599_999, NOW.0 - 1, NOW.0 + 9]);
    let created = prop::sample::select(vec![1, 2, NOW.0, NOW.0 + 500, NOW.0 + 501, NOW.0 + 900]);
    (0..2u64, 0..4usize, 1..4u32, any::<bool>(), created, 0..3u64, seen).prop_map(
        |(room, shard, epoch, ended, created, decider, seen)| {
            let shard = name(["a", "b", "c", "elsewhere"][shard]);
            let (created, last_seen) = (Timestamp(created), Timestamp(seen));
            (room, Pin { shard, epoch, ended, created, decider: DeciderId(decider), last_seen })
        },
    )
}

/// Returns the whole table as it is sent to other replicas.
fn contents(fixture: &Fixture) -> Vec<(RoomKey, Pin)> {
    let groups = (0..=u8::MAX).flat_map(|group| fixture.router.pins_of_group(group, None, fixture.now));
    let mut pins: Vec<_> = groups.collect();
    pins.sort_by_key(|(key, _)| *key);
    pins
}

proptest! {
    /// Two replicas that merge the same pins in different orders agree, even if their shard identifiers differ. Merging
    /// again changes nothing, and the result equals that of [`Pin::merge`].
    #[test]
    fn replicas_agree_in_any_order(
        (pins, shuffled) in prop::collection::vec(pins(), 0..12).prop_flat_map(|pins| (Just(pins.clone()), Just(pins).prop_shuffle()))
    ) {
        let (one, other) = (Fixture::new(&["a", "b", "c"]), Fixture::new(&["c"]));
        other.list(&["c", "b", "a"]);
        pins.iter().for_each(|(n, pin)| _ = merge(&one, *n, pin.clone()));
        shuffled.iter().for_each(|(n, pin)| _ = merge(&other, *n, pin.clone()));
        let agreed = contents(&one);
        prop_assert_eq!(&agreed, &contents(&other));
        prop_assert_eq!(one.router.digest(), other.router.digest());
        for (n, pin) in &shuffled {
            let again = merge(&one, *n, pin.clone());
            prop_assert!(!matches!(again, Merged::Taken | Merged::Moved { .. } | Merged::Full), "{:?}", again);
        }
        prop_assert_eq!(&agreed, &contents(&one));
        // Compare each room with the result of `Pin::merge`.
        for n in 0..2 {
            let taken = pins.iter().filter(|(room, pin)| *room == n && pin.last_seen.0 > NOW.0 - 600_000);
            let clamped = taken.map(|(_, pin)| Pin { last_seen: pin.last_seen.min(NOW), ..pin.clone() });
            prop_assert_eq!(get(&one, n), clamped.reduce(Pin::merge));
        }
    }
}
