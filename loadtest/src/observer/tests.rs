use std::collections::BTreeMap;

use super::*;

/// Replays a history of comma-separated steps, each prefixed with its time or time range in ms. The shards are x and y,
/// and the participants a and b join room r. `a sits x` opens a session on shard x, and `whole` ends a partition.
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
            [who, "sits", shard] => {
                checker.record_response(&response("r", shard, None));
                sessions.insert(who, (checker.opened("r", shard, end), shard));
            }
            // The sessions exchange messages while the checker is sampled.
            ["alive", ref who @ ..] => {
                for at in (start..=end).step_by(500) {
                    for (id, shard) in who.iter().map(|who| sessions[who]) {
                        checker.record_response(&ShardResponse {
                            start: at,
                            end: at,
                            ..response("r", shard, Some(id))
                        });
                    }
                    checker.sample(at);
                }
            }
            [who, "lost"] => checker.closed("r", sessions[who].0, true, end),
            ["partition"] => checker.record_event(ScriptEvent::PartitionBegins, end),
            ["whole"] => checker.record_event(ScriptEvent::PartitionOver, end),
            ["replica", "dies"] => checker.record_event(ScriptEvent::ReplicaStopping, end),
            ["replica", "lives"] => checker.record_event(ScriptEvent::ReplicasReady, end),
            [shard, "slow", by] => checker.record_event(ScriptEvent::ShardSlow(shard.into(), by.parse().unwrap()), end),
            [shard, what] => {
                let event = match what {
                    "dies" => ScriptEvent::ShardStopping,
                    "lives" => ScriptEvent::ShardStarted,
                    "drains" => ScriptEvent::Draining,
                    "down" => ScriptEvent::SettingDown,
                    "back" => ScriptEvent::StateReset,
                    "leaves" => ScriptEvent::Removing,
                    "gone" => ScriptEvent::Removed,
                    "comes" => ScriptEvent::Adding,
                    _ => panic!("{what}"),
                };
                checker.record_event(event(shard.into()), end);
            }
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
                "0 a sits x, 5 b sits x, 1000 alive a, 1500 b lost, 0-3 other on y, 9000 r on x",
                &[],
            ),
            ("two first requests at once", "0-10 r on x, 1-11 r on y", &[1]),
            ("a lasting split counts once", "0 a sits x, 4900 alive a, 5000 b sits y, 5500-20000 alive a b", &[1]),
            (
                "a split that ends and recurs counts twice",
                "0 a sits x, 4900 alive a, 5000 b sits y, 5500-19500 alive a b, 20000 a lost, 20500-25000 alive b, 25000 a sits x",
                &[1, 1],
            ),
            (
                "a session does not follow a move",
                "0 a sits x, 1000 x dies, 1200 x lives, 2000 b sits y, 2500-9000 alive a b",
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
    let partitioned = "0 a sits x, 1000 partition, 2000 b sits y, 2500-9500 alive a b, 10000 whole";
    for (what, then, broken) in [
        (
            "converged in time",
            "10500 r on x, 11500 r on y, 12100 r on y, 14500 alive a b, 14900 a lost, 16000 a sits y, 20000 alive b",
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
    let restart = "0 a sits x, 1000 replica dies, 1001 a lost, 3000 replica lives, 3500 a sits";
    check(Rules::default(), &[("pin kept", &format!("{restart} x"), &[]), ("pin lost", &format!("{restart} y"), &[3])]);
    let rules = Rules { durable_ms: 2_000, ..Rules::default() };
    let young = "100 r on x, 2000 replica dies, 2500 replica lives, 2600 r on y";
    check(
        rules,
        &[("pin not yet on disk", young, &[]), ("old enough", &young.replace("2000 replica", "2200 replica"), &[3])],
    );
}

#[test]
fn invariant_4_draining_shard_gets_no_rooms_and_moves_need_cause() {
    let mut cases = vec![
        (
            "existing rooms and requests sent before the drain are allowed",
            "0 r on x, 900-1100 early on x, 1000 x drains, 2000 r on x, 2000 late on y, 5000 x back, 6000 later on x",
            &[][..],
        ),
        (
            "new rooms",
            "1000 x drains, 1500 late on x, 2000 y gone, 2500 later on y, 3000 y comes, 3500 last on y",
            &[4, 4],
        ),
        ("a draining shard loses its room", "0 r on x, 1000 x drains, 2000 r on y", &[4]),
        ("move without a cause", "0 r on x, 1000 y dies, 2000 y lives, 3000 x slow 300, 12000 r on y", &[4]),
        ("move long after the fault", "1000 x dies, 2000 x lives, 8000 r on x, 12000 r on y", &[4]),
    ];
    // Sessions on the old shard get time to notice the move.
    let reasons = ["x dies", "x dies, 1500 x lives", "x slow 5000", "x down", "x leaves, 1200 x gone"];
    let left = reasons.map(|reason| format!("0 a sits x, 1000 {reason}, 2000 r on y, 6000 alive a"));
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
        ("the room's shard died", "5 x dies, 10 r gets 503", &[]),
    ] {
        check(rules, &[(what, &format!("0 r on x, 0 s on x, 0 t on x, {then}"), broken)]);
    }
}

#[test]
fn samples_count_deltas_and_stored_violations_are_limited() {
    let mut checker = replay(Rules::default(), "0 a sits x, 0 b sits y, 100 a lost, 200 r gets 502");
    let point = checker.sample(500);
    assert_eq!(point, ChaosPoint { t_ms: 500, participants: 1, splits_alive: 0, disconnects: 1, moves: 1, errors: 1 });
    assert_eq!(checker.sample(1_000), ChaosPoint { t_ms: 1_000, participants: 1, ..ChaosPoint::default() });
    let totals =
        ChaosTotals { rooms: 1, sessions: 2, contacts: 2, disconnects: 1, moves: 1, splits: 1, errors: 1, refused: 0 };
    assert_eq!(checker.totals, totals);

    let rooms: Vec<_> = (0..1_500).map(|room| format!("0 {room} on x, 0 {room} on y")).collect();
    let checker = replay(Rules::default(), &rooms.join(","));
    assert_eq!((checker.violations.len(), checker.violations_total), (1_000, 1_500));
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
