use jiff::ToSpan;

use super::*;

const START: Timestamp = Timestamp::UNIX_EPOCH;
const HOUR: Duration = Duration::from_secs(3600);

fn at(seconds: i64) -> Timestamp {
    START.checked_add(seconds.seconds()).unwrap()
}

fn proxy(discovery: ShardState, rooms: u64, tunnels: u64) -> ProxyReport {
    ProxyReport { pod: "x-proxy-0".into(), ready: true, response: Ok(Some(ProxyShard { discovery, rooms, tunnels })) }
}

fn reports(conferences: Result<u64, String>, proxies: Vec<ProxyReport>) -> Reports {
    Reports { conferences, proxies, proxies_expected: true }
}

fn quiet() -> Reports {
    reports(Ok(0), vec![proxy(ShardState::Draining, 0, 0)])
}

/// Returns the input for a shard that must drain and whose Service is labelled as draining.
fn draining_input(reports: Option<&Reports>, seconds: i64) -> DrainInput<'_> {
    let published_state = Some(ShardState::Draining);
    DrainInput { wanted: true, published_state, announced: true, deadline: HOUR, reports, now: at(seconds) }
}

fn evaluate_at(state: DrainState, reports: &Reports, seconds: i64) -> DrainDecision {
    evaluate(state, &draining_input(Some(reports), seconds))
}

#[track_caller]
fn assert_waiting(outcome: &DrainDecision, expected: &str) {
    match &outcome.progress {
        Progress::Waiting(why) => assert!(why.contains(expected), "{why:?} does not mention {expected:?}"),
        other => panic!("expected to wait for {expected:?}, got {other:?}"),
    }
    assert_eq!(outcome.drain_state.quiet_since, None);
}

#[test]
fn shard_is_drained_after_fifteen_quiet_seconds() {
    let first = evaluate_at(DrainState::default(), &quiet(), 0);
    assert_eq!(first.progress, Progress::Waiting("the shard to stay empty for 15s".into()));
    let second = evaluate_at(first.drain_state, &quiet(), 14);
    assert!(!second.progress.is_over());
    let third = evaluate_at(second.drain_state, &quiet(), 15);
    assert_eq!(third.progress, Progress::Drained);
    assert_eq!(third.notes, [Note::normal("Drained", "The shard has no participants left.")]);
    assert_eq!(evaluate_at(third.drain_state, &quiet(), 20).notes, [], "the event is published once");
}

#[test]
fn conference_or_tunnel_restarts_the_quiet_period() {
    let first = evaluate_at(DrainState::default(), &quiet(), 0);
    assert_waiting(
        &evaluate_at(first.drain_state, &reports(Ok(1), vec![proxy(ShardState::Draining, 0, 0)]), 10),
        "1 conference to end",
    );
    assert_waiting(
        &evaluate_at(first.drain_state, &reports(Ok(0), vec![proxy(ShardState::Draining, 0, 1)]), 10),
        "1 tunnel at",
    );
}

#[test]
fn shard_with_idle_pins_is_marked_down_before_it_is_drained() {
    let pinned = |states: [ShardState; 2]| reports(Ok(0), states.map(|state| proxy(state, 2, 0)).into());
    let draining = pinned([ShardState::Draining; 2]);
    let state = evaluate_at(DrainState::default(), &draining, 0).drain_state;
    let result = |outcome: DrainDecision| (outcome.state(), outcome.progress.is_over());
    assert_eq!(result(evaluate_at(state, &draining, 29)), (None, false), "a room may be starting");
    assert_eq!(result(evaluate_at(state, &draining, 30)), (Some(ShardState::Down), false));

    let marked = |reports: &Reports| {
        evaluate(state, &DrainInput { published_state: Some(ShardState::Down), ..draining_input(Some(reports), 35) })
    };
    assert_eq!(result(marked(&pinned([ShardState::Down, ShardState::Draining]))), (Some(ShardState::Down), false));
    assert_eq!(result(marked(&pinned([ShardState::Down; 2]))), (Some(ShardState::Down), true));
    let joined = reports(Ok(0), vec![proxy(ShardState::Down, 2, 1)]);
    assert_eq!(result(marked(&joined)), (None, false), "a participant joined at the last moment");
    assert!(evaluate_at(state, &draining, 3600).progress.is_over(), "the deadline does not wait for the proxies");
    assert_eq!(standing_by(&draining_input(Some(&draining), 60), 0), Progress::Waiting("2 pins to expire".into()));
}

#[test]
fn missing_response_does_not_count_as_empty() {
    let first = evaluate_at(DrainState::default(), &quiet(), 0).drain_state;
    assert_waiting(
        &evaluate_at(first, &reports(Err("timed out".into()), vec![proxy(ShardState::Draining, 0, 0)]), 20),
        "timed out",
    );
    let silent = ProxyReport { response: Err("refused".into()), ..proxy(ShardState::Draining, 0, 0) };
    assert_waiting(
        &evaluate_at(first, &reports(Ok(0), vec![proxy(ShardState::Draining, 0, 0), silent.clone()]), 20),
        "refused",
    );
    assert_waiting(&evaluate_at(first, &reports(Ok(0), Vec::new()), 20), "a proxy to confirm");
    // A proxy that is not ready gets no requests, so it does not block the drain if others respond.
    let dead = ProxyReport { ready: false, ..silent };
    assert!(evaluate_at(first, &reports(Ok(0), vec![proxy(ShardState::Draining, 0, 0), dead]), 20).progress.is_over());
}

#[test]
fn drain_waits_for_every_proxy_to_see_the_label() {
    let first = evaluate_at(DrainState::default(), &quiet(), 0).drain_state;
    let late = ProxyReport { pod: "x-proxy-1".into(), ..proxy(ShardState::Ready, 0, 0) };
    assert_waiting(
        &evaluate_at(first, &reports(Ok(0), vec![proxy(ShardState::Draining, 0, 0), late]), 20),
        "x-proxy-1",
    );
    let unacknowledged = ProxyReport { response: Ok(None), ..proxy(ShardState::Ready, 0, 0) };
    assert!(evaluate_at(first, &reports(Ok(0), vec![unacknowledged]), 20).progress.is_over());
}

#[test]
fn quiet_period_starts_only_after_the_service_is_labelled() {
    let state = DrainState { started: Some(START), quiet_since: Some(START), over: false };
    for published_state in [Some(ShardState::Ready), None] {
        assert_waiting(
            &evaluate(state, &DrainInput { published_state, ..draining_input(Some(&quiet()), 60) }),
            "marked as draining",
        );
    }
}

#[test]
fn deadline_ends_the_drain_and_reports_what_is_interrupted() {
    let busy = reports(Ok(3), vec![proxy(ShardState::Draining, 5, 9)]);
    let first = evaluate_at(DrainState::default(), &busy, 0);
    assert_eq!(first.deadline_at, Some(at(3600)));
    assert_waiting(&evaluate_at(first.drain_state, &busy, 3599), "3 conferences to end");
    let last = evaluate_at(first.drain_state, &busy, 3600);
    assert_eq!(last.progress, Progress::Overdue("3 conferences, 9 tunnels at the proxies".into()));
    let text = "The drain deadline of 1h has passed. The shard is removed with 3 conferences, \
                9 tunnels at the proxies.";
    assert_eq!(last.notes, [Note::warning("DrainDeadlineExceeded", text)]);
    let unknown = evaluate_at(first.drain_state, &reports(Err("refused".into()), Vec::new()), 3600);
    assert!(matches!(unknown.progress, Progress::Overdue(interrupted) if interrupted.contains("unknown number")));
}

#[test]
fn cancelled_drain_clears_its_state() {
    let first = evaluate_at(DrainState::default(), &quiet(), 0);
    let cancelled = evaluate(first.drain_state, &DrainInput { wanted: false, ..draining_input(None, 10) });
    assert_eq!((cancelled.drain_state, cancelled.progress), (DrainState::default(), Progress::Idle));
    assert_eq!(cancelled.notes[0].reason, "DrainCancelled");
}

#[test]
fn pause_keeps_the_deadline_and_restarts_the_quiet_period() {
    let first = evaluate_at(DrainState::default(), &quiet(), 0);
    let held = hold(first.drain_state, HOUR);
    assert_eq!((&held.progress, held.deadline_at, held.notes.len()), (&Progress::Idle, Some(at(3600)), 0));
    let next = evaluate_at(held.drain_state, &quiet(), 1000);
    assert_eq!(next.deadline_at, Some(at(3600)));
    assert_eq!(next.progress, Progress::Waiting("the shard to stay empty for 15s".into()));
    assert_eq!(next.notes, [], "the event is not repeated");
    assert_eq!(hold(DrainState::default(), HOUR).deadline_at, None);
}

#[test]
fn unannounced_shard_is_drained_immediately() {
    let unannounced = DrainInput { published_state: None, announced: false, ..draining_input(None, 0) };
    assert_eq!(evaluate(DrainState::default(), &unannounced).progress, Progress::Drained);
}

#[test]
fn future_timestamp_restarts_the_quiet_period() {
    let first =
        evaluate_at(DrainState { started: Some(at(100)), quiet_since: Some(at(1000)), over: false }, &quiet(), 50);
    assert_eq!(first.drain_state.quiet_since, Some(at(50)));
}

#[test]
fn zero_conferences_are_not_trusted_right_after_jicofo_lost_prosody() {
    assert_eq!(trusted_conference_count(Ok(0), true), Ok(0));
    assert_eq!(trusted_conference_count(Ok(2), false), Ok(2));
    assert_eq!(trusted_conference_count(Err("no connection".into()), true), Err("no connection".into()));
    let forgotten = reports(trusted_conference_count(Ok(0), false), vec![proxy(ShardState::Draining, 0, 0)]);
    let first = evaluate_at(DrainState::default(), &quiet(), 0).drain_state;
    assert_waiting(
        &evaluate_at(first, &forgotten, 20),
        "jicofo to respond (jicofo or prosody has just started or stopped)",
    );
}
