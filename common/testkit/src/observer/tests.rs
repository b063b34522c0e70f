use std::collections::BTreeMap;

use super::*;
use crate::{crowd::Crowd, stub::StubShard, until};

/// Replays a history of comma-separated steps, each prefixed with its time or time range in ms. The shards are x and y,
/// and the participants a and b join room r. `a joins x` opens a session on shard x.
fn replay(rules: Rules, history: &str) -> InvariantChecker {
    let (mut checker, mut sessions) = (InvariantChecker::new(rules), BTreeMap::new());
    for step in history.split(',') {
        let (time, step) = step.trim().split_once(' ').unwrap();
        let (start, end) = time.split_once('-').unwrap_or((time, time));
        let [start, end] = [start, end].map(|time| time.parse::<u64>().unwrap());
        let response = |room, shard, session| ShardResponse { room, shard, replica: 1, session, start, end };
        match step.split(' ').collect::<Vec<_>>()[..] {
            // A request gets a response.
            [room, "on", shard] => checker.record_response(&response(room, shard, None)),
            [room, "gets", status] => checker.record_failure(room, status.parse().ok(), 1, start, end),
            [who, "joins", shard] => {
                checker.record_response(&response("r", shard, None));
                sessions.insert(who, (checker.opened("r", shard, end), shard));
            }
            // The sessions exchange messages every 500 ms.
            ["alive", ref who @ ..] => {
                for at in (start..=end).step_by(500) {
                    for (id, shard) in who.iter().map(|who| sessions[who]) {
                        checker.record_response(&ShardResponse {
                            start: at,
                            end: at,
                            ..response("r", shard, Some(id))
                        });
                    }
                }
            }
            [who, "lost"] => checker.closed("r", sessions[who].0, true),
            ["partition"] => checker.history.record(FaultEvent::PartitionStarting, end),
            ["partition", "heals"] => checker.history.record(FaultEvent::PartitionHealed, end),
            ["replica", "stops"] => checker.history.record(FaultEvent::ReplicaStopping, end),
            ["replica", "starts"] => checker.history.record(FaultEvent::ReplicasReady, end),
            [shard, "stops"] => checker.history.record(FaultEvent::ShardStopping(shard), end),
            [shard, "starts"] => checker.history.record(FaultEvent::ShardStarted(shard), end),
            [shard, "drains"] => checker.history.record(FaultEvent::Draining(shard), end),
            [shard, "removed"] => checker.history.record(FaultEvent::Removed(shard), end),
            _ => panic!("{step}"),
        }
    }
    checker
}

/// Asserts that each history violates the expected invariants, in order.
fn check(rules: Rules, cases: &[(&str, &str, &[u8])]) {
    for (what, history, expected) in cases {
        let broken: Vec<_> = replay(rules, history).violations.iter().map(|violation| violation.invariant).collect();
        assert_eq!(broken, *expected, "{what}: {history}");
    }
}

#[test]
fn invariant_1_room_is_on_one_shard_without_partition() {
    check(
        Rules::default(),
        &[
            (
                "participants share a shard",
                "0 a joins x, 5 b joins x, 1000 alive a, 1500 b lost, 0-3 other on y, 9000 r on x",
                &[],
            ),
            ("two first requests at once", "0-10 r on x, 1-11 r on y", &[1]),
            ("a lasting split counts once", "0 a joins x, 4900 alive a, 5000 b joins y, 5500-20000 alive a b", &[1]),
            (
                "a session does not follow a move",
                "0 a joins x, 1000 x stops, 1200 x starts, 2000 b joins y, 2500-9000 alive a b",
                &[1],
            ),
        ],
    );
    let rules = Rules { ttl_ms: 10_000, ..Rules::default() };
    // After the pin has expired, the room may go to any shard.
    check(
        rules,
        &[
            ("before expiry", "0 r on x, 8500 r on y", &[4]),
            ("around expiry", "0 r on x, 9500 r on y", &[]),
            ("after expiry", "0 r on x, 12000 r on y", &[]),
        ],
    );
}

#[test]
fn invariant_2_replicas_and_sessions_converge_after_partition() {
    let partitioned = "0 a joins x, 1000 partition, 2000 b joins y, 2500-9500 alive a b, 10000 partition heals";
    for (what, then, broken) in [
        (
            "converged in time",
            "10500 r on x, 11500 r on y, 12100 r on y, 14500 alive a b, 14900 a lost, 16000 a joins y, 20000 alive b",
            &[][..],
        ),
        ("replicas disagree", "12100 r on y, 12200 r on x", &[2]),
        ("a session may stay for a while", "12100 r on y, 14900 alive a", &[]),
        ("a session stays behind", "12100 r on y, 15100 alive a", &[2]),
    ] {
        check(Rules::default(), &[(what, &format!("{partitioned}, {then}"), broken)]);
    }
}

#[test]
fn invariant_3_restart_moves_no_room() {
    let restart = "0 a joins x, 1000 replica stops, 1001 a lost, 3000 replica starts, 3500 a joins";
    check(Rules::default(), &[("pin kept", &format!("{restart} x"), &[]), ("pin lost", &format!("{restart} y"), &[3])]);
}

#[test]
fn invariant_4_draining_shard_gets_no_rooms_and_moves_need_cause() {
    let mut cases = vec![
        (
            "existing rooms and requests sent before the drain are allowed",
            "0 r on x, 900-1100 early on x, 1000 x drains, 2000 r on x, 2000 late on y",
            &[][..],
        ),
        ("new rooms", "1000 x drains, 1500 late on x, 2000 y removed, 2500 later on y", &[4, 4]),
        ("a draining shard loses its room", "0 r on x, 1000 x drains, 2000 r on y", &[4]),
        ("move without a cause", "0 r on x, 1000 y stops, 2000 y starts, 12000 r on y", &[4]),
        ("move long after the fault", "1000 x stops, 2000 x starts, 8000 r on x, 12000 r on y", &[4]),
    ];
    // Sessions on the old shard get time to notice the move.
    let reasons = ["x stops", "x stops, 1500 x starts", "x stops, 1200 x removed"];
    let left = reasons.map(|reason| format!("0 a joins x, 1000 {reason}, 2000 r on y, 6000 alive a"));
    cases.extend(left.iter().map(|history| ("move with a cause", history.as_str(), &[][..])));
    check(Rules::default(), &cases);
    assert!(left.iter().all(|history| replay(Rules::default(), history).totals.moves == 1));
}

#[test]
fn invariant_5_full_table_refuses_only_new_rooms_with_503() {
    let rules = Rules { max_pins: Some(3), ttl_ms: 60_000, ..Rules::default() };
    for (what, then, broken) in [
        ("refuses new rooms", "10 u gets 503, 20 r on x, 70000 u on y", &[][..]),
        ("exceeds the limit", "10 u on y", &[5]),
        ("evicts a room in use", "5000 r on y", &[5]),
        ("refuses a pinned room", "10 r gets 503", &[5]),
        ("refuses with the wrong status", "10 u gets 500", &[5]),
        ("the room's shard died", "5 x stops, 10 r gets 503", &[]),
    ] {
        check(rules, &[(what, &format!("0 r on x, 0 s on x, 0 t on x, {then}"), broken)]);
    }
}

#[tokio::test]
async fn dropping_session_without_leave_counts_as_disconnect() {
    let observer = Observer::new(Rules::default());
    let open_session = |shard, replica| observer.open_session("r", shard, replica, 0);
    drop(open_session("x", 1));
    open_session("x", 1).leave();
    let (kept, _other) = (open_session("x", 1), open_session("y", 2));
    kept.confirmed(observer.now());
    assert_eq!((observer.totals().sessions, observer.totals().disconnects), (4, 1));
}

/// Two shards that are mistaken for replicas behave like proxies that never agree.
#[tokio::test]
async fn crowd_on_two_shards_is_reported_as_split() {
    let start = async |name| StubShard::start(name, ([127, 0, 0, 1], 0).into()).await.unwrap();
    let shards = [start("x").await, start("y").await];
    let observer = Observer::new(Rules::default());
    let replicas = shards.iter().map(|shard| shard.addr).collect();
    let crowd = Arc::new(Crowd { replicas, rooms: 8, participants: 3, seed: 1, observer: observer.clone() });

    let _participants = crowd.start();
    until("a violation is reported", async || !observer.violations().is_empty()).await;
    assert_eq!(observer.violations()[0].invariant, 1);
}
