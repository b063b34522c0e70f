//! Tests of table access for replication: listings, digests and usage reports.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{merge::pins, *};

#[test]
fn groups_and_leaves_partition_the_table() {
    let fixture = Fixture::new(&["a", "b"]);
    for n in 0..1000 {
        fixture.decide(n);
    }
    for n in 0..1000 {
        let (group, leaf) = (key(n).group(), key(n).leaf());
        assert_eq!((u128::from(group) << 8) | u128::from(leaf), key(n).0 >> 112);
        let listed = fixture.router.pins_of_group(group, Some(leaf), fixture.now);
        assert!(listed.iter().all(|(key, _)| (key.group(), key.leaf()) == (group, leaf)));
        assert!(listed.contains(&(key(n), fixture.pin(n))));
    }
    let group = key(1).group();
    let mut all = fixture.router.pins_of_group(group, None, fixture.now);
    all.sort_by_key(|(key, _)| *key);
    let leaves: Vec<_> = all.iter().map(|(key, _)| key.leaf()).collect();
    assert_eq!(fixture.router.pins_of_leaves(group, &leaves, fixture.now), all);
    let one = fixture.router.pins_of_leaves(group, &[leaves[0], leaves[0]], fixture.now);
    assert!(!one.is_empty() && one.iter().all(|(key, _)| key.leaf() == leaves[0]));
    let all: usize = (0..=u8::MAX).map(|group| fixture.router.pins_of_group(group, None, fixture.now).len()).sum();
    assert_eq!(all, 1000);
}

#[test]
fn listings_include_tombstones_but_not_expired_pins() {
    let mut fixture = Fixture::new(&["a"]);
    let a = fixture.id("a");
    (0..4).for_each(|n| _ = fixture.decide(n));
    fixture.router.tunnel_opened(key(2), a, fixture.now);
    fixture.advance(TTL - secs(1));
    fixture.router.end(key(3), fixture.now);
    fixture.route(1);
    fixture.advance(secs(1));
    // Room 0 has expired, 1 was used recently, 2 has an open tunnel and counts as in use, and 3 is ended.
    let list = |n| fixture.router.pins_of_group(key(n).group(), Some(key(n).leaf()), fixture.now);
    assert_eq!(list(0), []);
    assert_eq!(list(1), [(key(1), fixture.pin(1))]);
    assert_eq!(list(2)[0].1.last_seen, fixture.now);
    assert!(list(3)[0].1.ended);
}

#[test]
fn used_since_reports_requests_and_tunnels_but_not_merges() {
    let mut fixture = Fixture::new(&["a"]);
    let a = fixture.id("a");
    let used = |fixture: &Fixture| {
        let groups = (0..=u8::MAX).flat_map(|group| fixture.router.used_since(group, fixture.now));
        groups.map(|(key, epoch, at)| (key, (epoch, at))).collect::<BTreeMap<_, _>>()
    };
    for n in 0..5 {
        let pin = fixture.router.choose(key(n), fixture.now, None).unwrap();
        assert_eq!(fixture.router.merge(key(n), pin, fixture.now), Merged::Taken);
    }
    assert_eq!(used(&fixture), [].into());
    fixture.advance(secs(1));
    let at = fixture.now;
    fixture.route(1);
    fixture.router.tunnel_opened(key(2), a, fixture.now);
    assert!(fixture.router.seen(key(3), 1, fixture.now, fixture.now));
    fixture.advance(secs(5));
    // Room 2 is in use and room 1 was used earlier. Room 3 was used on another replica, which reports that itself.
    assert_eq!(used(&fixture), [(key(1), (1, at)), (key(2), (1, fixture.now))].into());
    fixture.advance(secs(5));
    assert_eq!(used(&fixture), [(key(2), (1, fixture.now))].into());
    fixture.router.tunnel_closed(key(2), a, fixture.now);
    fixture.route(3);
    assert_eq!(used(&fixture), [(key(2), (1, fixture.now)), (key(3), (1, fixture.now))].into());
    assert_eq!(used(&fixture), [].into());
    // A pin that was ended after its use is not reported.
    fixture.router.tunnel_opened(key(2), a, fixture.now);
    fixture.router.end(key(2), fixture.now);
    fixture.advance(secs(5));
    assert_eq!(used(&fixture), [].into());
    let end = fixture.router.get(key(2), fixture.now).unwrap().0;
    assert_eq!(end.last_seen, Timestamp(fixture.now.0 - 5000));
    // A request for a room whose shard is down does not count as a use.
    fixture.operator(a, ShardState::Down);
    assert_eq!(fixture.route(4), Route::Lost(a));
    assert_eq!(used(&fixture), [].into());
}

#[test]
fn use_on_another_replica_refreshes_pin() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.decide(1);
    let seen = |fixture: &Fixture, epoch, at| fixture.router.seen(key(1), epoch, at, fixture.now);
    fixture.advance(TTL - secs(1));
    assert!(!seen(&fixture, 2, fixture.now), "different epoch");
    assert!(!fixture.router.seen(key(2), 1, fixture.now, fixture.now), "unknown room");
    assert!(seen(&fixture, 1, Timestamp(5)), "same pin, but an older time");
    assert_eq!(fixture.pin(1).last_seen, Timestamp(1_000_000));
    assert!(seen(&fixture, 1, Timestamp(u64::MAX)));
    assert_eq!(fixture.pin(1).last_seen, fixture.now, "a future time is clamped");
    fixture.advance(TTL);
    assert!(!seen(&fixture, 1, Timestamp(fixture.now.0 - 600_000)));
    assert_eq!(fixture.router.expire(fixture.now), 1);
    // An ended pin cannot be refreshed.
    fixture.decide(1);
    fixture.router.end(key(1), fixture.now);
    assert!(!seen(&fixture, 1, fixture.now));
}

#[test]
fn digest_covers_all_fields_except_last_use() {
    let shards = ["a", "b"];
    let reference = Fixture::new(&shards);
    let pin = Pin { last_seen: reference.now, ..reference.router.choose(key(1), reference.now, None).unwrap() };
    let pin = Pin { shard: name("a"), created: Timestamp(5), decider: DeciderId(5), ..pin };
    let digest = |n: u64, pin: &Pin| {
        let fixture = Fixture::new(&shards);
        assert_eq!(fixture.router.merge(key(n), pin.clone(), fixture.now), Merged::Taken);
        let digest = fixture.router.digest();
        let group = key(n).group();
        // With one pin, the digest of its group equals that of its leaf.
        let leaves = fixture.router.leaves(group);
        assert_eq!(digest[usize::from(group)], leaves[usize::from(key(n).leaf())]);
        assert_eq!((digest.len(), leaves.len()), (256, 256));
        assert_eq!(digest.iter().chain(&leaves).filter(|&&sum| sum != 0).count(), 2);
        digest
    };
    let same = Pin { last_seen: Timestamp(pin.last_seen.0 - 1), ..pin.clone() };
    assert_eq!(digest(1, &pin), digest(1, &same));
    let others = [
        Pin { epoch: 2, ..pin.clone() },
        Pin { ended: true, ..pin.clone() },
        Pin { created: Timestamp(6), ..pin.clone() },
        Pin { decider: DeciderId(6), ..pin.clone() },
        Pin { shard: name("b"), ..pin.clone() },
    ];
    for other in others {
        assert_ne!(digest(1, &pin), digest(1, &other), "{other:?}");
    }
    assert_ne!(digest(1, &pin), digest(2, &pin));
}

const SHARDS: [&str; 3] = ["a", "b", "c"];
const ROOMS: u64 = 6;

/// Arguments of a change: a room, a shard, a replicated pin and a number of seconds.
type ChangeArgs = (u64, usize, Pin, u64);

/// All operations that change the table. Frequent ones are listed twice.
const CHANGES: [fn(&mut Fixture, ChangeArgs); 18] = [
    |fixture, (n, ..)| _ = fixture.router.decide(key(n), fixture.now, &[], None),
    |fixture, (n, ..)| _ = fixture.router.decide(key(n), fixture.now, &[], None),
    |fixture, (n, ..)| _ = fixture.router.decide_again(key(n), fixture.now, &[fixture.id("a")], None),
    |fixture, (n, ..)| _ = fixture.route(n),
    |fixture, (n, shard, ..)| _ = fixture.router.tunnel_opened(key(n), fixture.id(SHARDS[shard]), fixture.now),
    |fixture, (n, ..)| fixture.router.tunnel_closed(key(n), fixture.id("a"), fixture.now),
    |fixture, (n, shard, ..)| _ = fixture.router.pin(key(n), &name(SHARDS[shard]), fixture.now),
    |fixture, (n, ..)| _ = fixture.router.unpin(key(n), fixture.now),
    |fixture, (n, ..)| _ = fixture.router.end(key(n), fixture.now),
    |fixture, (n, _, pin, _)| _ = fixture.router.merge(key(n), pin, fixture.now),
    |fixture, (n, _, pin, _)| _ = fixture.router.merge(key(n), pin, fixture.now),
    |fixture, (n, _, pin, _)| _ = fixture.router.insert(key(n), pin, fixture.now),
    |fixture, (n, _, pin, _)| _ = fixture.router.restore([(key(n), pin)], fixture.now),
    |fixture, (n, ..)| _ = fixture.router.seen(key(n), 1, fixture.now, fixture.now),
    |fixture, _| (0..=u8::MAX).for_each(|group| _ = fixture.router.used_since(group, fixture.now)),
    |fixture, (_, shard, _, seconds)| {
        fixture.operator(fixture.id(SHARDS[shard]), [ShardState::Ready, ShardState::Draining, ShardState::Down][shard]);
        fixture.advance(secs(seconds));
    },
    |fixture, (.., seconds)| fixture.advance(secs(seconds)),
    |fixture, _| _ = fixture.router.expire(fixture.now),
];

/// Recomputes all incrementally maintained values and compares them with the router's.
fn check(fixture: &Fixture) -> Result<(), TestCaseError> {
    let (mut digest, mut leaves) = ([0; 256], BTreeMap::new());
    let (mut rooms, mut held) = ([0; 16], 0);
    let set = fixture.router.shards();
    let groups = (0..=u8::MAX).map(|group| fixture.router.table.group(group));
    groups.for_each(|group| {
        group.iter().for_each(|(key, slot)| {
            let seed = placement::seed(set.name(slot.shard()).unwrap());
            let fingerprint = slot.fingerprint(key, seed);
            digest[usize::from(key.group())] ^= fingerprint;
            *leaves.entry((key.group(), key.leaf())).or_default() ^= fingerprint;
            rooms[usize::from(slot.shard().0)] += u32::from(!slot.is_ended());
            held += 1;
        });
    });
    prop_assert_eq!(fixture.router.len(), held);
    for (id, &count) in (0u16..).zip(&rooms) {
        prop_assert_eq!(fixture.router.rooms_on(ShardId(id)), count);
    }
    prop_assert_eq!(fixture.router.digest(), digest);
    for group in (0..ROOMS).map(|n| key(n).group()) {
        let computed = (0..=u8::MAX).map(|leaf| leaves.get(&(group, leaf)).copied().unwrap_or(0u64));
        prop_assert_eq!(fixture.router.leaves(group), computed.collect::<Vec<_>>());
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn incremental_digest_matches_recomputed_digest(
        steps in prop::collection::vec((0..CHANGES.len(), 0..ROOMS, 0..3usize, pins(), 0..400u64), 1..60)
    ) {
        let mut fixture = Fixture::bounded(&SHARDS, 4);
        for (change, n, shard, (_, pin), seconds) in steps {
            CHANGES[change](&mut fixture, (n, shard, pin, seconds));
            check(&fixture)?;
        }
    }
}
