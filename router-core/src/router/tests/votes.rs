//! Tests of health votes: one replica's view moves no room if the other replicas disagree (invariant 4).

use super::*;
use crate::registry::{ProbeKind, Votes};

/// This replica's own view of shard `b`, which hosts room 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LocalView {
    Up,
    Failing,
    /// No source lists the shard any more, and its hold-down has expired.
    Gone,
    /// Only pins refer to the shard, and they are still waiting for it.
    Awaited,
    /// Only pins refer to the shard, and their wait has timed out.
    WaitExpired,
}

fn vote(fixture: &Fixture, votes: &[(&str, u32, u32)]) -> Vec<ShardEvent> {
    let votes = votes.iter().map(|&(shard, down, voters)| (name(shard), Votes { down, voters })).collect();
    fixture.router.handle(ShardInput::Voted { votes, replicas: 1 }, fixture.now)
}

/// Reports the same health check result often enough to reach a verdict.
pub(super) fn probe(fixture: &Fixture, shard: &str, ok: bool) {
    let result = if ok { Ok(()) } else { Err("refused".into()) };
    let input = ShardInput::Probed { shard: name(shard), probe: ProbeKind::Tcp, result };
    for _ in 0..3 {
        fixture.router.handle(input.clone(), fixture.now);
    }
}

fn local_vote(fixture: &Fixture, shard: &str) -> Option<(bool, u32)> {
    let votes = fixture.router.local_votes(fixture.now);
    let found: Vec<_> = votes.into_iter().filter(|(known, ..)| *known == name(shard)).collect();
    assert!(found.len() <= 1);
    found.first().map(|&(_, down, rooms)| (down, rooms))
}

/// Creates a replica with the given local view and votes. The votes arrive before or after the local view is
/// established.
fn fixture(local: LocalView, votes: Option<(u32, u32)>, votes_first: bool) -> Fixture {
    let listed = !matches!(local, LocalView::Awaited | LocalView::WaitExpired);
    let mut fixture = Fixture::new(if listed { &["a", "b"] } else { &["a"] });
    let pin = Pin { shard: name("b"), ..Fixture::new(&["b"]).router.choose(key(1), fixture.now, None).unwrap() };
    assert_eq!(fixture.router.merge(key(1), pin, fixture.now), Merged::Taken);
    let cast = |fixture: &Fixture| {
        if let Some((down, voters)) = votes {
            vote(fixture, &[("b", down, voters), ("a", 0, voters)]);
        }
    };
    if votes_first {
        cast(&fixture);
    }
    probe(&fixture, "a", true);
    match local {
        LocalView::Up => probe(&fixture, "b", true),
        LocalView::Failing => probe(&fixture, "b", false),
        LocalView::Gone => _ = fixture.list(&["a"]),
        LocalView::Awaited | LocalView::WaitExpired => {}
    }
    if matches!(local, LocalView::Gone | LocalView::WaitExpired) {
        fixture.advance(HOLD_DOWN);
    }
    fixture.router.handle(ShardInput::Tick, fixture.now);
    if !votes_first {
        cast(&fixture);
    }
    fixture
}

/// Returns the expected route of a room on shard `b`.
fn expected(local: LocalView, votes: Option<(u32, u32)>, votes_first: bool) -> fn(ShardId) -> Route {
    match (local, votes.map(|(down, voters)| down * 2 > voters)) {
        // A majority of down votes wins over the local view.
        (_, Some(true)) => Route::Lost,
        // Without votes, the local view decides.
        (LocalView::Up, None) => Route::Pinned,
        (LocalView::Failing | LocalView::Gone | LocalView::WaitExpired, None) => Route::Lost,
        (LocalView::Awaited, None) => Route::Awaited,
        // The votes arrive after the shard was removed, so its address is no longer known.
        (LocalView::Gone, Some(false)) if !votes_first => Route::Awaited,
        // Without a majority of down votes, no room moves.
        (LocalView::Up | LocalView::Failing | LocalView::Gone, Some(false)) => Route::Pinned,
        (LocalView::Awaited | LocalView::WaitExpired, Some(false)) => Route::Awaited,
    }
}

#[test]
fn route_matches_truth_table_of_local_view_and_votes() {
    let local_views = [LocalView::Up, LocalView::Failing, LocalView::Gone, LocalView::Awaited, LocalView::WaitExpired];
    let votes =
        [None, Some((0, 1)), Some((1, 1)), Some((1, 2)), Some((2, 2)), Some((1, 3)), Some((2, 3)), Some((2, 4))];
    for local in local_views {
        for votes in votes {
            for votes_first in [true, false] {
                let fixture = fixture(local, votes, votes_first);
                let case = format!("{local:?} {votes:?} {votes_first}");
                let route = fixture.route(1);
                let (Route::Pinned(b) | Route::Lost(b) | Route::Awaited(b)) = route else { panic!("{case}") };
                assert_eq!(fixture.router.shards().name(b), Some(&name("b")), "{case}");
                assert_eq!(route, expected(local, votes, votes_first)(b), "{case}");
                // A room moves if and only if its shard is lost.
                let decided = fixture.router.decide(key(1), fixture.now, &[], None);
                let a = fixture.id("a");
                match route {
                    Route::Lost(from) => {
                        assert_eq!(decided, Ok(Decision { shard: a, outcome: PinEffect::Moved { from } }), "{case}");
                    }
                    Route::Pinned(shard) => {
                        assert_eq!(decided, Ok(Decision { shard, outcome: PinEffect::Found }), "{case}");
                    }
                    _ => assert_eq!(decided, Err(Refusal::Awaited), "{case}"),
                }
            }
        }
    }
}

/// A replica votes only from its own observations, so that votes do not reinforce each other.
#[test]
fn replica_votes_only_from_local_observations() {
    for votes in [Some((0, 3)), Some((1, 2)), Some((2, 3))] {
        for (local, expected_vote) in [
            (LocalView::Up, Some(false)),
            (LocalView::Failing, Some(true)),
            (LocalView::Gone, Some(true)),
            (LocalView::WaitExpired, Some(true)),
        ] {
            let fixture = fixture(local, votes, true);
            assert_eq!(local_vote(&fixture, "b").map(|o| o.0), expected_vote, "{local:?} {votes:?}");
            assert_eq!(local_vote(&fixture, "a"), Some((false, 0)));
        }
    }
    let fixture = fixture(LocalView::Awaited, Some((0, 3)), true);
    assert_eq!(local_vote(&fixture, "b"), None, "it may still be discovered");
    assert_eq!(local_vote(&self::fixture(LocalView::Up, None, true), "b"), Some((false, 1)), "includes the room count");
}

/// A replica keeps voting on a removed shard while rooms are pinned to it or another replica reports it as up.
#[test]
fn removed_shard_gets_vote_while_it_has_rooms_or_is_disputed() {
    let fixture = fixture(LocalView::Gone, Some((2, 3)), true);
    assert!(fixture.router.shards().by_name("b").is_none());
    assert_eq!(local_vote(&fixture, "b"), Some((true, 1)));
    fixture.router.unpin(key(1), fixture.now);
    assert_eq!(local_vote(&fixture, "b"), Some((true, 0)), "one replica reports it up");
    vote(&fixture, &[("b", 3, 3)]);
    assert_eq!(local_vote(&fixture, "b"), None);
    // The majority now reports the shard as up. This replica has no address for the shard, so the shard's rooms wait
    // for it.
    vote(&fixture, &[("b", 1, 3)]);
    let pin = Pin { shard: name("b"), ..Fixture::new(&["b"]).router.choose(key(1), fixture.now, None).unwrap() };
    fixture.router.merge(key(1), pin, fixture.now);
    let b = fixture.id("b");
    assert_eq!((fixture.route(1), local_vote(&fixture, "b")), (Route::Awaited(b), Some((true, 1))));
    assert_eq!(fixture.list(&["a", "b"]), [ShardEvent::Added(name("b"))]);
    assert_eq!((fixture.route(1), local_vote(&fixture, "b")), (Route::Pinned(b), None), "not checked yet");
    probe(&fixture, "b", true);
    assert_eq!((fixture.route(1), local_vote(&fixture, "b")), (Route::Pinned(b), Some((false, 1))));
}

#[test]
fn vote_changes_update_state_and_emit_events() {
    let fixture = Fixture::new(&["a", "b"]);
    assert!(matches!(&vote(&fixture, &[("b", 2, 3)])[..], [ShardEvent::Changed { to: ShardState::Down, why, .. }]
        if why == "2 of 3 replicas report it down"));
    // A change of votes emits events even if it also creates a placeholder.
    fixture.list(&["b"]);
    let events = vote(&fixture, &[("x", 0, 2)]);
    assert!(matches!(&events[..], [ShardEvent::Changed { to: ShardState::Ready, .. }]), "{events:?}");
    probe(&fixture, "b", false);
    assert_eq!(fixture.router.shards().by_name("b").unwrap().state, ShardState::Down);
    vote(&fixture, &[("b", 1, 2)]);
    let b = fixture.router.shards().by_name("b").unwrap().clone();
    assert_eq!((b.state, b.health, b.takes_rooms()), (ShardState::Ready, ShardState::Down, true));
    assert_eq!(b.why, "outvoted: 1 of 2 replicas report it down; on this replica: TCP probe: refused");
    assert_eq!(b.votes, Some(Votes { down: 1, voters: 2 }));
    // Without voters, the local health checks decide.
    vote(&fixture, &[("b", 0, 0)]);
    assert_eq!(fixture.router.shards().by_name("b").unwrap().why, "TCP probe: refused");
}

/// Votes cover only health, so they cannot outvote an operator's override.
#[test]
fn votes_do_not_outvote_override() {
    let fixture = Fixture::new(&["a", "b"]);
    probe(&fixture, "b", true);
    vote(&fixture, &[("b", 0, 3)]);
    fixture.operator(fixture.id("b"), ShardState::Down);
    assert_eq!(fixture.router.shards().by_name("b").unwrap().state, ShardState::Down);
    assert_eq!(local_vote(&fixture, "b"), Some((false, 0)));
}

/// Rooms do not wait for a shard that the majority reports as down, and a replica that never discovered the shard does
/// not vote on it.
#[test]
fn rooms_do_not_wait_for_shard_that_majority_reports_down() {
    let fixture = Fixture::new(&["a"]);
    vote(&fixture, &[("b", 2, 3)]);
    let pin = Pin { shard: name("b"), ..fixture.router.choose(key(1), fixture.now, None).unwrap() };
    assert_eq!(fixture.router.merge(key(1), pin, fixture.now), Merged::Taken);
    assert!(matches!(fixture.route(1), Route::Lost(_)));
    assert_eq!(local_vote(&fixture, "b"), None);
}
