//! Tests that a conference starts on the shard that served its page.

use super::{
    preference::{fixture, release_of},
    *,
};
use crate::{preference::Releases, room::RoomName, testing::label};

const MINUTE: Duration = Duration::from_secs(60);

/// Returns the preference of a request for `release`. An empty string selects no release.
fn preference_for(fixture: &Fixture, n: u64, release: &str) -> Option<Preference> {
    let releases = Releases { requested: label(release), tenant: None };
    fixture.router.preference_for_room(key(n), &RoomName::new("", "x"), &releases, fixture.now)
}

/// Simulates a page load and returns the shard that serves it.
fn load_page(fixture: &Fixture, n: u64, release: &str) -> ShardId {
    let shard = fixture.router.preview(key(n), fixture.now, || preference_for(fixture, n, release)).unwrap();
    fixture.router.page_loaded(key(n), shard, fixture.now);
    shard
}

fn open(fixture: &Fixture, n: u64, release: &str) -> ShardId {
    fixture.router.decide(key(n), fixture.now, &[], preference_for(fixture, n, release).as_ref()).unwrap().shard
}

#[test]
fn conference_follows_its_page_despite_load_changes() {
    let mut fixture = Fixture::new(&["a", "b", "c"]);
    let pages: Vec<_> = (0..60).map(|n| load_page(&fixture, n, "")).collect();
    // Add load, so that placement would choose different shards for the pages.
    for n in 100..400 {
        fixture.decide(n);
    }
    fixture.advance(4 * MINUTE);
    for (n, shard) in (0..60).zip(&pages) {
        assert_eq!((load_page(&fixture, n, ""), open(&fixture, n, "")), (*shard, *shard), "{n}");
    }
}

#[test]
fn conference_keeps_release_of_its_page_when_live_release_changes() {
    let mut fixture = fixture();
    let live = |release| fixture.router.set_rules(Arc::new(Rules { release: label(release), ..Rules::default() }));
    live("a");
    let from_b = load_page(&fixture, 1, "b");
    let from_a = load_page(&fixture, 2, "");
    live("b");
    assert_eq!((release_of(&fixture, from_b), release_of(&fixture, from_a)), ("b".into(), "a".into()));
    // Later requests name no release, but go to the same shard as the first page load.
    assert_eq!((load_page(&fixture, 1, ""), open(&fixture, 1, ""), open(&fixture, 2, "")), (from_b, from_b, from_a));
    // If the page's shard stops accepting rooms, another shard of its release is used.
    let gone = load_page(&fixture, 3, "a");
    fixture.operator(gone, ShardState::Draining);
    let other = open(&fixture, 3, "");
    assert!(other != gone && release_of(&fixture, other) == "a");
    // An explicitly requested release wins over the page's, and a page load is forgotten after five minutes.
    load_page(&fixture, 4, "a");
    assert_eq!(release_of(&fixture, open(&fixture, 4, "b")), "b");
    load_page(&fixture, 5, "a");
    fixture.advance(5 * MINUTE);
    assert_eq!(release_of(&fixture, open(&fixture, 5, "")), "b");
}

#[test]
fn page_load_is_announced_once_a_minute() {
    let mut fixture = Fixture::new(&["a", "b"]);
    let [a, b] = ["a", "b"].map(|name| fixture.id(name));
    let loaded = |fixture: &Fixture, n, shard| fixture.router.page_loaded(key(n), shard, fixture.now);
    assert_eq!([loaded(&fixture, 1, a), loaded(&fixture, 1, a), loaded(&fixture, 1, b)], [true, false, true]);
    fixture.advance(MINUTE);
    assert!(loaded(&fixture, 1, b), "the page load is announced again after a minute");
    // Page loads announced by another replica also apply.
    for (n, shard) in [(10, "a"), (11, "b")] {
        fixture.router.page_loaded_by_peer(key(n), &name(shard), fixture.now);
        assert_eq!(open(&fixture, n, ""), fixture.id(shard));
    }
}

#[test]
fn conference_follows_its_page_when_the_pin_expires_in_between() {
    let mut fixture = Fixture::new(&["a", "b"]);
    let unusual = if fixture.router.preview(key(1), fixture.now, || None) == Some(fixture.id("a")) { "b" } else { "a" };
    fixture.router.pin(key(1), &name(unusual), fixture.now).unwrap();
    fixture.advance(TTL - MINUTE);
    assert_eq!(load_page(&fixture, 1, ""), fixture.id(unusual));
    fixture.advance(2 * MINUTE);
    assert_eq!((fixture.route(1), open(&fixture, 1, "")), (Route::Unknown, fixture.id(unusual)));
}
