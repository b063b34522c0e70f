//! New rooms go to the shards with fewer participants.

use super::*;

#[test]
fn pages_that_are_loaded_together_are_spread_beside_a_meeting() {
    let fixture = Fixture::new(&["a", "b"]);
    let (router, now) = (&fixture.router, fixture.now);
    let busy = fixture.decide(0).shard;
    let count = |now| router.count_participants(|shard| if shard.id == busy { 30 } else { 0 }, now);
    count(now);

    let mut on_busy = 0;
    for n in 1..=200 {
        let shard = router.preview(key(n), now, || None).unwrap();
        router.page_loaded(key(n), shard, now);
        assert_eq!(router.preview(key(n), now, || None), Some(shard), "a room's own page does not displace it");
        on_busy += u32::from(shard == busy);
    }
    assert!((80..=110).contains(&on_busy), "{on_busy}");

    count(now);
    assert_eq!(router.load(busy), 30 + 3 * on_busy);

    let total = || router.shards().iter().map(|shard| router.load(shard.id)).sum::<u32>();
    let before = total();
    fixture.decide(1);
    assert_eq!(total(), before, "the pin replaces the page");

    count(now + Duration::from_secs(60));
    assert!(total() <= 33, "pages whose rooms have not opened no longer count");
}

#[test]
fn bosh_clients_count_as_participants() {
    let fixture = Fixture::new(&["a", "b"]);
    let (router, now) = (&fixture.router, fixture.now);
    let busy = fixture.decide(0).shard;
    for session in 0..40 {
        router.bosh_responded(key(0), busy, Some(session), now);
    }

    router.count_participants(|shard| if shard.id == busy { 2 } else { 0 }, now);
    assert_eq!(router.load(busy), 42);
}

#[test]
fn participants_are_the_tunnels_and_running_bosh_sessions_of_a_room() {
    let fixture = Fixture::new(&["a", "b"]);
    let (router, now) = (&fixture.router, fixture.now);
    let shard = fixture.decide(0).shard;
    router.tunnel_opened(key(0), shard, now);
    for session in [None, Some(1), Some(2), Some(2), Some(3)] {
        router.bosh_responded(key(0), shard, session, now);
    }

    router.bosh_terminated(key(0), shard, 3);
    assert_eq!(router.participants_in(key(0), |_| true), 3);
    assert_eq!(router.participants(|session| session != 1).iter().map(|it| it.count).sum::<u32>(), 2);

    let other = router.shards().iter().find(|other| other.id != shard).unwrap().name.clone();
    router.pin(key(0), &other, now).unwrap();
    router.tunnel_closed(key(0), shard, now);
    assert_eq!(router.participants(|_| true), [], "BOSH sessions end with the move");
}
