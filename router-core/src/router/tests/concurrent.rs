//! Invariant 1 within one process: concurrent requests for one room never go to two shards.

use std::sync::{Arc, Barrier};

use super::*;

const THREADS: usize = 8;

/// Runs `f` concurrently on all threads and returns their results.
fn run_concurrently<T: Send>(f: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let barrier = Barrier::new(THREADS);
    std::thread::scope(|scope| {
        let run = |n: usize| {
            let (f, barrier) = (&f, &barrier);
            scope.spawn(move || {
                barrier.wait();
                f(n)
            })
        };
        let threads: Vec<_> = (0..THREADS).map(run).collect();
        threads.into_iter().map(|t| t.join().unwrap()).collect()
    })
}

#[test]
fn concurrent_first_requests_get_same_shard() {
    let fixture = Fixture::new(&["a", "b", "c", "d"]);
    let rooms = 0..2000;
    let seen = run_concurrently(|_| rooms.clone().map(|n| fixture.decide(n)).collect::<Vec<_>>());
    for n in 0..2000 {
        let decisions: Vec<_> = seen.iter().map(|all| all[n]).collect();
        assert!(decisions.iter().all(|d| d.shard == decisions[0].shard), "{decisions:?}");
        let made = decisions.iter().filter(|d| d.outcome == PinEffect::Made).count();
        assert_eq!(made, 1);
    }
    let rooms: Vec<_> = fixture.router.shards().iter().map(|s| fixture.router.rooms_on(s.id)).collect();
    assert_eq!((rooms.iter().sum::<u32>(), fixture.router.len()), (2000, 2000));
    // The bound is 1.1 times the mean, plus a margin for concurrent placements.
    assert!(rooms.iter().all(|&n| n <= 565), "{rooms:?}");
}

#[test]
fn concurrent_moves_get_same_shard() {
    let fixture = Fixture::new(&["a", "b", "c", "d"]);
    let a = fixture.id("a");
    for n in 0..500 {
        fixture.router.pin(key(n), &name("a"), fixture.now).unwrap();
    }
    fixture.operator(a, ShardState::Down);
    let seen = run_concurrently(|_| (0..500).map(|n| fixture.decide(n)).collect::<Vec<_>>());
    for n in 0..500 {
        let decisions: Vec<_> = seen.iter().map(|all| all[n]).collect();
        assert!(decisions.iter().all(|d| d.shard == decisions[0].shard && d.shard != a));
        let moved = decisions.iter().filter(|d| d.outcome == PinEffect::Moved { from: a }).count();
        assert_eq!((moved, fixture.pin(n as u64).epoch), (1, 2));
    }
}

/// Draining and undraining shards moves no pinned room, because no shard is ever down.
#[test]
fn concurrent_drains_split_no_room() {
    let fixture = Fixture::new(&["a", "b", "c"]);
    let ids: Vec<_> = fixture.router.shards().iter().map(|s| s.id).collect();
    let seen = run_concurrently(|thread| {
        if thread == 0 {
            for round in 0..300 {
                let state = [ShardState::Draining, ShardState::Ready][round % 2];
                fixture.operator(ids[round / 2 % 3], state);
            }
            return Vec::new();
        }
        (0..1000).map(|n| fixture.decide(n).shard).collect::<Vec<_>>()
    });
    for n in 0..1000 {
        let shards: Vec<_> = seen[1..].iter().map(|all| all[n]).collect();
        assert!(shards.iter().all(|&s| s == shards[0]), "{shards:?}");
    }
}

/// Invariant 5 under contention: the limit is never exceeded, and the counters match the table.
#[test]
fn pin_limit_holds_under_contention() {
    let fixture = Fixture::bounded(&["a", "b"], 100);
    let made = run_concurrently(|thread| {
        let rooms = (0..100).map(|n| (thread * 100 + n) as u64);
        rooms.filter(|&n| fixture.router.decide(key(n), fixture.now, &[], None).is_ok()).count()
    });
    assert_eq!((made.iter().sum::<usize>(), fixture.router.len()), (100, 100));
    let mut listed = 0;
    fixture.router.for_each_pin(fixture.now, |_, _| listed += 1);
    assert_eq!(listed, 100);
}

/// Concurrent use of the whole API does not deadlock, and all counters return to zero once the pins expire.
#[test]
fn concurrent_operations_keep_counters_consistent() {
    let fixture = Fixture::bounded(&["a", "b", "c"], 200);
    let router = Arc::new(&fixture.router);
    run_concurrently(|thread| {
        for i in 0..2000u64 {
            let (now, key) = (Timestamp(fixture.now.0 + i), key((i * 7 + thread as u64) % 300));
            match (i + thread as u64) % 16 {
                0 => _ = router.unpin(key, now),
                1 => _ = router.pin(key, &name("a"), now),
                2 => _ = router.expire(Timestamp(now.0 + 600_000)),
                3 if i % 50 == 0 => router.for_each_pin(now, |_, _| {}),
                4 => _ = router.end(key, now),
                5 => _ = router.choose(key, now, None).map(|pin| router.insert(key, pin, now)),
                6 => {
                    // New shard names are registered while other threads read and write.
                    let shard = name(&format!("s{}", i % 7));
                    let pin = Pin { shard, ..some_pin(now, thread as u64) };
                    _ = router.merge(key, pin, now);
                }
                7 => _ = router.seen(key, 1, now, now),
                8 => _ = router.used_since(key.group(), now),
                9 => _ = router.pins_of_leaves(7, &[7], now),
                10 => _ = router.local_votes(now),
                _ => {
                    if let Ok(decision) = router.decide(key, now, &[], None) {
                        _ = router.route(key, now);
                        router.tunnel_opened(key, decision.shard, now);
                        router.tunnel_closed(key, decision.shard, now);
                    }
                }
            }
        }
    });
    router.expire(Timestamp(fixture.now.0 + 10_000_000));
    assert_eq!(router.len(), 0);
    let set = router.shards();
    assert!((0..16).all(|id| router.rooms_on(ShardId(id)) == 0) && set.len() > 3);
    assert!(router.digest().iter().all(|&sum| sum == 0));
    assert!((0..=u8::MAX).all(|group| router.leaves(group).iter().all(|&sum| sum == 0)));
}

fn some_pin(now: Timestamp, decider: u64) -> Pin {
    let (created, decider) = (now, DeciderId(decider));
    Pin { shard: name("a"), epoch: 1, ended: false, created, decider, last_seen: now }
}

/// A use that races with `used_since` is reported by that call or the next, and is never lost.
#[test]
fn no_use_is_lost_between_two_scans() {
    let fixture = Fixture::new(&["a"]);
    fixture.decide(1);
    let group = key(1).group();
    for round in 0..200u64 {
        let at = Timestamp(fixture.now.0 + round * 10);
        let reported = run_concurrently(|thread| match thread {
            0 => fixture.router.used_since(group, at),
            1 => {
                fixture.router.seen(key(1), 1, Timestamp(at.0 + 1), Timestamp(at.0 + 1));
                Vec::new()
            }
            _ => {
                _ = fixture.router.route(key(1), at);
                Vec::new()
            }
        });
        let later = fixture.router.used_since(group, at);
        assert!(!reported[0].is_empty() || !later.is_empty(), "round {round}");
        assert_eq!(fixture.pin(1).last_seen, Timestamp(at.0 + 1));
    }
}
