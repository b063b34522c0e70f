//! Tests that preferences affect new rooms and no others.

use super::*;
use crate::{shard::Labels, testing::label};

/// Creates two releases with two shards each.
pub(super) fn fixture() -> Fixture {
    let fixture = Fixture::new(&["a1", "a2", "b1", "b2"]);
    let spec = |text: &str| ShardSpec {
        labels: Labels { release: label(&text[..1]), ..Labels::default() },
        ..ShardSpec::new(name(text), ([127, 0, 0, 1], 80).into())
    };
    fixture.list_all(["a1", "a2", "b1", "b2"].map(spec).into());
    fixture
}

fn set_live_release(fixture: &Fixture, release: &str) -> Option<Preference> {
    fixture.router.set_rules(Arc::new(Rules { release: label(release), ..Rules::default() }));
    fixture.router.preference(None, None)
}

fn decide(fixture: &Fixture, n: u64, preference: Option<&Preference>) -> Decision {
    fixture.router.decide(key(n), fixture.now, &[], preference).unwrap()
}

pub(super) fn release_of(fixture: &Fixture, shard: ShardId) -> String {
    let shards = fixture.router.shards();
    shards.get(shard).unwrap().labels.release.clone().unwrap().to_string()
}

/// As with HAProxy's `live.map`, new rooms go to the new release and existing rooms stay.
#[test]
fn changing_live_release_moves_no_room() {
    let fixture = fixture();
    let preference = set_live_release(&fixture, "a");
    let before: Vec<_> = (0..50).map(|n| decide(&fixture, n, preference.as_ref()).shard).collect();
    assert!(before.iter().all(|&shard| release_of(&fixture, shard) == "a"));
    let preference = set_live_release(&fixture, "b");
    for (n, shard) in (0..50).zip(before) {
        assert_eq!(decide(&fixture, n, preference.as_ref()), Decision { shard, outcome: PinEffect::Found });
        assert_eq!(fixture.router.preview(key(n), fixture.now, || preference.clone()), Some(shard));
        let known = fixture.router.choose(key(n), fixture.now, preference.as_ref()).unwrap();
        assert!(known.shard.as_str().starts_with('a'));
        assert_eq!(
            fixture.router.missed(decide(&fixture, n, preference.as_ref()), preference.as_ref()),
            None,
            "existing room"
        );
    }
    for n in 50..100 {
        let preview = fixture.router.preview(key(n), fixture.now, || preference.clone());
        let chosen = fixture.router.choose(key(n), fixture.now, preference.as_ref()).unwrap().shard;
        let made = decide(&fixture, n, preference.as_ref());
        assert_eq!((release_of(&fixture, made.shard).as_str(), preview), ("b", Some(made.shard)));
        assert_eq!(fixture.router.shards().name(made.shard), Some(&chosen));
        assert_eq!(fixture.router.missed(made, preference.as_ref()), None);
    }
}

/// As with HAProxy's `nbsrv(pin) == 0`, a room falls back to another release, and the missed preference is reported.
#[test]
fn room_falls_back_when_its_release_has_no_ready_shard() {
    let fixture = fixture();
    let preference = set_live_release(&fixture, "b");
    let made = decide(&fixture, 0, preference.as_ref());
    assert_eq!(release_of(&fixture, made.shard), "b");
    for shard in ["b1", "b2"] {
        fixture.operator(fixture.id(shard), ShardState::Down);
    }
    let moved = decide(&fixture, 0, preference.as_ref());
    assert!(matches!(moved.outcome, PinEffect::Moved { .. }) && release_of(&fixture, moved.shard) == "a");
    assert_eq!(fixture.router.missed(moved, preference.as_ref()), Some(Missed::Release(label("b").unwrap())));
    assert_eq!(
        fixture.router.any(1, preference.as_ref()).map(|shard| release_of(&fixture, shard)).as_deref(),
        Some("a")
    );
    for shard in ["b1", "b2"] {
        fixture.operator(fixture.id(shard), ShardState::Ready);
    }
    assert_eq!(decide(&fixture, 0, preference.as_ref()), Decision { outcome: PinEffect::Found, ..moved });
}

/// After a failed connection, the other shard of the release is tried before any other release.
#[test]
fn failed_shards_are_avoided_within_the_release_first() {
    let fixture = fixture();
    let preference = set_live_release(&fixture, "b");
    let first = decide(&fixture, 0, preference.as_ref()).shard;
    let again = |failed: &[ShardId]| {
        fixture.router.decide_again(key(0), fixture.now, failed, preference.as_ref()).unwrap().shard
    };
    let second = again(&[first]);
    assert!(second != first && release_of(&fixture, second) == "b");
    assert_eq!(release_of(&fixture, again(&[first, second])), "a");
}

#[test]
fn only_evacuated_rooms_avoid_shards_that_await_their_replacement() {
    let fixture = Fixture::new(&["a", "b", "new"]);
    let spec = |text: &str| ShardSpec {
        labels: Labels { awaits_replacement: text != "new", ..Labels::default() },
        ..ShardSpec::new(name(text), ([127, 0, 0, 1], 80).into())
    };
    fixture.list_all(["a", "b", "new"].map(spec).into());
    (0..60).for_each(|n| _ = fixture.router.pin(key(n), &name("a"), fixture.now).unwrap());
    fixture.operator(fixture.id("a"), ShardState::Draining);
    (0..40).for_each(|n| _ = fixture.router.end(key(n), fixture.now).unwrap());

    // A page, a replica's proposal and a single replica's decision must agree.
    let destinations = |rooms: std::ops::Range<u64>| {
        let destination = |n| {
            let page = fixture.router.preview(key(n), fixture.now, || None);
            let proposed = fixture.router.choose(key(n), fixture.now, None).unwrap().shard.to_string();
            assert_eq!([page, Some(decide(&fixture, n, None).shard)], [Some(fixture.id(&proposed)); 2]);
            proposed
        };
        Vec::from_iter(rooms.map(destination).collect::<BTreeSet<_>>())
    };

    assert_eq!(destinations(0..20), ["new"]);
    assert_eq!(destinations(100..200), ["b", "new"], "new rooms");

    fixture.operator(fixture.id("a"), ShardState::Down);
    assert_eq!(destinations(40..60), ["b", "new"], "a failover");

    fixture.operator(fixture.id("new"), ShardState::Down);
    assert_eq!(destinations(20..40), ["b"], "no other shard is left");
}
