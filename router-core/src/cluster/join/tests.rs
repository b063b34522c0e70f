use proptest::prelude::*;

use super::{
    super::{
        message::Message,
        repair::{
            Table,
            testing::{at, key, pin, shard, table},
        },
    },
    snapshot_server::HANDOVER_TICKS,
    *,
};
use crate::{pin::Pin, room::RoomKey};
use ReplicaState::{Draining, Joining, Ready};

const ME: ReplicaId = ReplicaId(5);

fn id(n: u64) -> ReplicaId {
    ReplicaId(n)
}

/// The time for a replica that is still joining after a minute.
const NEVER: u64 = u64::MAX;

/// Polls a joining replica every 50 ms while its peers send nothing. Returns the time until it becomes ready, and the
/// peers from which it requested a snapshot.
fn ready_after(expected: usize, linked: &[(u64, ReplicaState)]) -> (u64, Vec<ReplicaId>) {
    ready_with_discovery(Some((0, expected)), linked)
}

/// Like `ready_after`, but discovery reports after the given number of milliseconds, or never.
fn ready_with_discovery(expected: Option<(u64, usize)>, linked: &[(u64, ReplicaState)]) -> (u64, Vec<ReplicaId>) {
    let mut join = Join::new(at(0));
    let mut requested = Vec::new();
    for millis in (0..60_000).step_by(50) {
        if let Some((when, replicas)) = expected
            && when == millis
        {
            join.set_expected(replicas, at(millis));
        }
        match join.next(ME, linked.iter().map(|(n, state)| (id(*n), *state)), at(millis)) {
            Some(JoinStep::RequestSnapshot(replica)) => requested.push(replica),
            Some(JoinStep::Ready) => {
                assert_eq!(join.next(ME, [].into_iter(), at(millis)), None, "readiness is reported only once");
                return (millis, requested);
            }
            None => {}
        }
    }
    (NEVER, requested)
}

#[test]
fn lone_replica_becomes_ready_quickly() {
    assert_eq!(ready_after(1, &[]), (1_000, vec![]));
    // Other replicas are expected and may have the table.
    assert_eq!(ready_after(3, &[]), (5_000, vec![]));
    assert_eq!(ready_after(3, &[(6, Joining)]), (5_000, vec![]));
}

#[test]
fn replica_that_does_not_know_its_peers_waits() {
    // With a slow DNS server, the timeouts start when discovery reports the peers.
    assert_eq!(ready_with_discovery(Some((8_000, 1)), &[]), (9_000, vec![]));
    assert_eq!(ready_with_discovery(Some((8_000, 3)), &[]), (13_000, vec![]));
    assert_eq!(ready_with_discovery(None, &[]), (NEVER, vec![]));
    assert_eq!(ready_with_discovery(None, &[(6, Joining)]), (NEVER, vec![]));
    // Without a discovery result, the snapshot is still requested from a ready replica that connects by itself.
    assert_eq!(ready_with_discovery(None, &[(6, Ready)]).1[0], id(6));
}

#[test]
fn replica_with_inherited_pins_does_not_wait_for_discovery() {
    let mut join = Join::new(at(0));
    join.has_inherited_pins = true;
    assert_eq!(join.next(ME, [].into_iter(), at(4_999)), None);
    assert_eq!(join.next(ME, [].into_iter(), at(5_000)), Some(JoinStep::Ready));
}

#[test]
fn peer_that_is_discovered_late_gets_the_full_time_to_respond() {
    let mut join = Join::new(at(0));
    join.set_expected(2, at(0));
    join.set_expected(2, at(4_000));
    assert_eq!(join.next(ME, [].into_iter(), at(8_999)), None);
    assert_eq!(join.next(ME, [].into_iter(), at(9_000)), Some(JoinStep::Ready));
}

#[test]
fn rejected_replica_is_not_ready_without_snapshot() {
    let mut join = Join::new(at(0));
    join.set_expected(3, at(0));
    join.set_refused(true);
    for millis in (0..600_000).step_by(100) {
        // The connected peer is also still joining, because its handshake is rejected too. This happens to all new
        // replicas when half of the cluster has a different key.
        assert_eq!(join.next(ME, [(id(6), Joining)].into_iter(), at(millis)), None);
    }
    // One ready peer that accepts the connection is enough.
    let ready = || [(id(6), Joining), (id(7), Ready)].into_iter();
    assert_eq!(join.next(ME, ready(), at(600_000)), Some(JoinStep::RequestSnapshot(id(7))));
    assert_eq!(join.next(ME, ready(), at(600_010)), None);
    assert!(join.on_snapshot_end(id(7), 0));

    // If the rejecting peers disappear instead, the usual timeout applies.
    let mut join = Join::new(at(0));
    join.set_expected(2, at(0));
    join.set_refused(true);
    assert_eq!(join.next(ME, [].into_iter(), at(600_000)), None);
    join.set_refused(false);
    assert_eq!(join.next(ME, [].into_iter(), at(604_999)), None);
    assert_eq!(join.next(ME, [].into_iter(), at(605_000)), Some(JoinStep::Ready));
}

#[test]
fn lowest_id_becomes_ready_first() {
    assert_eq!(ready_after(3, &[(6, Joining), (9, Joining)]), (1_000, vec![]));
    assert_eq!(ready_after(3, &[(4, Joining), (9, Joining)]), (5_000, vec![]));
}

#[test]
fn silent_source_is_retried_for_as_long_as_it_is_connected() {
    assert_eq!(ready_after(2, &[(6, Ready)]), (NEVER, vec![id(6); 20]));
    // With two sources, the other one is tried after a second.
    let (millis, requested) = ready_after(3, &[(6, Ready), (7, Ready)]);
    assert_eq!(millis, NEVER);
    assert_ne!(requested[0], requested[1]);
    // A ready source is preferred, but a draining one is used if there is no other.
    assert_eq!(ready_after(3, &[(6, Draining), (7, Ready)]).1[0], id(7));
    assert_eq!(ready_after(2, &[(6, Draining)]).1[0], id(6));
}

#[test]
fn slow_snapshot_is_awaited() {
    let mut join = Join::new(at(0));
    let peers = || [(id(6), Ready)].into_iter();
    assert_eq!(join.next(ME, peers(), at(0)), Some(JoinStep::RequestSnapshot(id(6))));
    for millis in (0..200_000).step_by(500) {
        join.on_snapshot_pins(id(6), 10, at(millis));
        assert_eq!(join.next(ME, peers(), at(millis + 1)), None);
    }
    assert!(join.on_snapshot_end(id(6), 4_000));
    assert!(!join.on_snapshot_end(id(6), 4_000), "completion is reported only once");
    assert_eq!(join.next(ME, peers(), at(201_000)), None);
}

#[test]
fn incomplete_snapshot_is_requested_again() {
    let mut join = Join::new(at(0));
    let peers = || [(id(6), Ready)].into_iter();
    assert!(!join.on_snapshot_end(id(6), 0), "the snapshot was not requested");
    join.next(ME, peers(), at(0));
    join.on_snapshot_pins(id(6), 10, at(10));
    assert!(!join.on_snapshot_end(id(6), 11));
    assert_eq!(join.next(ME, peers(), at(20)), Some(JoinStep::RequestSnapshot(id(6))));
    join.on_snapshot_pins(id(6), 11, at(30));
    assert!(join.on_snapshot_end(id(6), 11));
}

#[test]
fn disconnect_switches_snapshot_source() {
    let mut join = Join::new(at(0));
    let peers = || [(id(6), Ready), (id(7), Ready)].into_iter();
    let Some(JoinStep::RequestSnapshot(first)) = join.next(ME, peers(), at(0)) else {
        panic!("no snapshot was requested")
    };
    join.on_snapshot_pins(first, 10, at(10));
    join.link_down(first);
    let Some(JoinStep::RequestSnapshot(second)) = join.next(ME, peers(), at(20)) else {
        panic!("no snapshot was requested")
    };
    assert_ne!(first, second);
    assert!(!join.on_snapshot_end(first, 10), "the snapshot belongs to a closed connection");
    join.on_snapshot_pins(second, 3, at(30));
    assert!(join.on_snapshot_end(second, 3));
}

/// A slow snapshot that timed out still counts if it completes first.
#[test]
fn first_complete_snapshot_ends_joining() {
    let mut join = Join::new(at(0));
    let peers = || [(id(6), Ready), (id(7), Ready)].into_iter();
    let Some(JoinStep::RequestSnapshot(first)) = join.next(ME, peers(), at(0)) else {
        panic!("no snapshot was requested")
    };
    let Some(JoinStep::RequestSnapshot(_)) = join.next(ME, peers(), at(1_000)) else {
        panic!("no snapshot was requested")
    };
    join.on_snapshot_pins(first, 10, at(1_100));
    assert!(join.on_snapshot_end(first, 10));
}

type Chunks = Vec<(ReplicaId, Vec<(RoomKey, Pin)>)>;

/// Receives all chunks one by one. Returns the chunks and the end markers, each with its recipient.
fn drain(
    server: &mut SnapshotServer,
    mut messages: Vec<(ReplicaId, Message)>,
    table: Table<'_>,
) -> (Chunks, Vec<(ReplicaId, u64)>) {
    let (mut chunks, mut ends) = (Vec::new(), Vec::new());
    loop {
        if messages.is_empty() {
            messages = server.tick(table);
        }
        if messages.is_empty() {
            break;
        }
        let (to, message) = messages.remove(0);
        match message {
            Message::SnapshotPins(pins) => {
                chunks.push((to, pins));
                messages.extend(server.drained(to, table));
            }
            Message::SnapshotEnd { pins } => ends.push((to, pins)),
            other => panic!("{other:?}"),
        }
    }
    (chunks, ends)
}

proptest! {
    #[test]
    fn snapshot_contains_every_pin_once(count in 0u64..2_000, name in "[a-z]{1,253}") {
        let name = shard(&name);
        let router = table((0..count).map(|n| (key(n), pin(&name, 1, n))));
        let table = Table(&router, at(0));
        let mut server = SnapshotServer::default();
        let first = server.request(id(6), table);
        let (chunks, ends) = drain(&mut server, first, table);
        prop_assert_eq!(ends, vec![(id(6), count)]);
        let all: Vec<_> = chunks.iter().flat_map(|(_, pins)| pins.clone()).collect();
        prop_assert_eq!(all.len() as u64, count, "each pin is sent once");
        prop_assert_eq!(self::table(all).digest(), router.digest());
        let bytes = 48 + name.as_str().len();
        let (last, full) = chunks.split_last().map_or((0, &[][..]), |(last, full)| (last.1.len(), full));
        prop_assert!(last * bytes <= 31 * 1024);
        for (_, pins) in full {
            prop_assert!((30 * 1024..=31 * 1024).contains(&(pins.len() * bytes)), "{}", pins.len());
        }
    }
}

/// Even a receiver that accepts everything immediately gets only its allowance per tick.
#[test]
fn large_snapshot_is_rate_limited() {
    let router = table((0..200_000).map(|n| (key(n), pin(&shard("a"), 1, n))));
    let table = Table(&router, at(0));
    let mut server = SnapshotServer::default();
    let mut waiting = server.request(id(6), table);
    let (mut ticks, mut max_chunks, mut ended) = (0, 0, false);
    while !ended {
        let mut chunks = 0;
        while let Some((to, message)) = waiting.pop() {
            match message {
                Message::SnapshotPins(_) => {
                    chunks += 1;
                    waiting.extend(server.drained(to, table));
                }
                Message::SnapshotEnd { pins } => ended = pins == 200_000,
                other => panic!("{other:?}"),
            }
        }
        max_chunks = max_chunks.max(chunks);
        ticks += 1;
        waiting = server.tick(table);
    }
    assert!(
        (20..=HANDOVER_TICKS + 10).contains(&ticks) && max_chunks <= 8,
        "{ticks} ticks, up to {max_chunks} chunks in each"
    );
}

#[test]
fn at_most_four_snapshots_run_concurrently() {
    let router = table((0..3_000).map(|n| (key(n), pin(&shard("a"), 1, n))));
    let table = Table(&router, at(0));
    let mut server = SnapshotServer::default();
    let mut first = Vec::new();
    for n in 0..6 {
        let messages = server.request(id(n), table);
        assert_eq!(messages.len(), usize::from(n < 4), "only the first four requests get a chunk immediately");
        first.extend(messages);
    }
    assert!(server.drained(id(4), table).is_empty(), "still waiting");
    // When a receiver disconnects, a queued request starts.
    let next = server.link_down(id(0), table);
    assert_eq!(next[0].0, id(4));
    first.retain(|(to, _)| *to != id(0));
    first.extend(next);
    let (_, ends) = drain(&mut server, first, table);
    assert_eq!(ends.len(), 5, "{ends:?}");
    assert_eq!(ends.last(), Some(&(id(5), 3_000)));
    assert!(server.drained(id(1), table).is_empty(), "no snapshot is in progress");
}

#[test]
fn repeated_request_restarts_snapshot() {
    let router = table((0..3_000).map(|n| (key(n), pin(&shard("a"), 1, n))));
    let table = Table(&router, at(0));
    let mut server = SnapshotServer::default();
    server.request(id(6), table);
    server.drained(id(6), table);
    let again = server.request(id(6), table);
    assert_eq!(drain(&mut server, again, table).1, [(id(6), 3_000)]);
    // The queue is bounded and has no duplicates.
    for n in 0..1_000 {
        server.request(id(n), table);
        server.request(id(n.max(4)), table);
    }
    let end = drain(&mut server, Vec::new(), table);
    assert!(end.0.is_empty());
    let mut left = 0;
    for n in 0..1_000 {
        left += server.link_down(id(n), table).len();
    }
    assert!(left <= 64, "{left}");
}
