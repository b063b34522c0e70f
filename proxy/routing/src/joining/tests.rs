use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

use super::*;

const WRONG_TOKEN: JoinFailure = JoinFailure::Token(TokenError::Signature);

fn at(seconds: u64) -> Timestamp {
    Timestamp(seconds * 1000)
}

fn is_conclusive(account: &Account, now: Timestamp) -> bool {
    account.failing(now).iter().any(|failing| failing.summary.is_conclusive)
}

/// Returns the number of failures that are conclusive. They occur in `rooms` rooms, ten seconds apart.
fn failures_until_conclusive(failure: JoinFailure, has_worked: bool, rooms: u64) -> Option<u64> {
    let mut account = Account::default();
    if has_worked {
        account.succeed(Subject::TokenLogin, at(0));
    }

    (1..100).find(|n| {
        account.succeed(Subject::AnonymousLogin, at(10 * n));
        account.fail(Subject::TokenLogin, failure, n % rooms, at(10 * n));
        is_conclusive(&account, at(10 * n))
    })
}

#[test]
fn failures_that_clients_can_cause_need_more_evidence() {
    for (failure, has_worked, rooms, expected) in [
        (JoinFailure::ServerError, true, 1, Some(3)),
        (WRONG_TOKEN, false, 1, None),
        (WRONG_TOKEN, true, 2, None),
        (WRONG_TOKEN, true, 3, Some(10)),
        (JoinFailure::Password, false, 2, None),
        (JoinFailure::Password, false, 3, Some(10)),
    ] {
        assert_eq!(
            failures_until_conclusive(failure, has_worked, rooms),
            expected,
            "{failure:?}, {has_worked}, {rooms}"
        );
    }
}

#[test]
fn failure_that_only_the_site_can_cause_is_reported_despite_successes() {
    for (subject, failure, rooms, attempts, expected) in [
        (Subject::BridgeSocket, JoinFailure::Status(404), 9, "x.x.x.", Some((3, 3))),
        (Subject::Conference, JoinFailure::NoResponse, 9, "x.........x.........xx", Some((4, 18))),
        (Subject::BridgeSocket, JoinFailure::Status(404), 9, "x.x.x....................", None),
        (Subject::BridgeSocket, JoinFailure::Status(404), 9, "xxxxxxxx.", None),
        (Subject::BridgeSocket, JoinFailure::Status(404), 1, "x.x.x.x.", None),
        (Subject::BridgeSocket, JoinFailure::Status(403), 9, "x.x.x.x.", None),
        (Subject::Page, JoinFailure::Status(404), 9, "x.x.x.x.", None),
    ] {
        let mut account = Account::default();
        for (n, attempt) in (0..).zip(attempts.chars()) {
            match attempt {
                'x' => account.fail(subject, failure, n % rooms, at(n)),
                _ => account.succeed(subject, at(n)),
            }
        }

        let summary = account.failing(at(30)).first().map(|it| (it.summary.count, it.summary.successes));
        assert_eq!(summary, expected, "{subject:?}, {failure:?}, {rooms}, {attempts}");
        assert_eq!(account.failing(at(630)), []);
    }
}

#[test]
fn single_failure_is_noted_unless_the_step_has_just_worked() {
    let mut account = Account::default();
    account.succeed(Subject::TokenLogin, at(0));
    account.fail(Subject::TokenLogin, WRONG_TOKEN, 0, at(10));

    assert_eq!(account.failing(at(59)), []);
    assert_eq!(
        account.failing(at(60))[0].summary,
        FailureSummary { failure: WRONG_TOKEN, count: 1, successes: 0, is_conclusive: false }
    );
}

#[test]
fn verdict_ends_with_a_success_with_a_known_outage_or_with_time() {
    let mut failing = Account::default();
    for _ in 0..3 {
        failing.fail(Subject::XmppSocket, JoinFailure::Status(502), 0, at(0));
    }
    assert_eq!([599, 600].map(|seconds| failing.failing(at(seconds)).len()), [1, 0]);
    assert_eq!([599, 600].map(|seconds| failing.recent(Step::WebSocket, at(seconds)).failures), [3, 0]);

    let mut repaired = failing.clone();
    repaired.succeed(Subject::XmppSocket, at(300));
    assert_eq!(repaired.failing(at(300)), []);
    assert_eq!(repaired.recent(Step::WebSocket, at(300)), Counts { attempts: 4, failures: 3 });

    failing.remove_explained(|_, failure| failure.suggests_outage());
    assert_eq!(failing.failing(at(1)), []);
}

#[test]
fn simulation_of_wrong_passwords_and_scanners_raises_no_alarm() {
    for (seed, pause) in (0..40).zip([1, 10, 100, 1000].into_iter().cycle()) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut account = Account::default();

        for now in (0..2000).map(|n| at(n * pause)) {
            if random.random_bool(0.2) {
                account.fail(Subject::PasswordLogin, JoinFailure::Password, random.random(), now);
            } else {
                account.succeed(Subject::PasswordLogin, now);
            }

            let guesses = if pause == 1 && now > at(60) { 20 } else { 0 };
            for _ in 0..guesses {
                account.fail(Subject::PasswordLogin, JoinFailure::Password, random.random(), now);
            }
            assert!(!is_conclusive(&account, now), "seed {seed} at {now:?}");
        }
    }
}

/// Returns whether media is failing after the bridge has reported its started and connected sessions, and its silence.
fn report(account: &mut Account, (started, connected, is_silent): (u32, u32, bool), seconds: u32) -> bool {
    let counters = BridgeCounters { started, connected, is_silent, addresses: String::new() };
    account.observe_bridges(&[("jvb".into(), counters)].into(), at(seconds.into()));

    !account.failing(at(seconds.into())).is_empty()
}

/// Returns the time of the first verdict about a bridge that reports every five seconds.
fn first_verdict(counters: impl Fn(u32) -> (u32, u32, bool)) -> Option<u32> {
    let mut account = Account::default();
    report(&mut account, (0, 0, false), 0);

    (0..300).step_by(5).find(|&seconds| report(&mut account, counters(seconds), seconds))
}

#[test]
fn media_fails_only_if_the_bridge_receives_nothing_from_anybody() {
    assert_eq!(first_verdict(|time| (2 + 2 * (time / 19), 0, true)), Some(40), "UDP is blocked");
    assert_eq!(first_verdict(|time| (2 + 2 * (time / 19), 2, time > 0)), Some(60), "it is blocked during a call");

    assert_eq!(first_verdict(|time| (3 + time / 19, 2, false)), None, "one of three has no UDP");
    assert_eq!(first_verdict(|_| (2, 2, true)), None, "a peer-to-peer call");
    assert_eq!(first_verdict(|time| (50, if time < 25 { 0 } else { 50 }, time < 25)), None, "a slow start");
    assert_eq!(first_verdict(|time| (time / 5, 0, time % 10 == 0)), None, "participants leave at once");
}

#[test]
fn verdict_about_media_outlasts_the_call_but_not_a_success_or_a_restart() {
    for (counters, is_failing) in [((9, 1, false), true), ((10, 2, false), false), ((0, 0, false), false)] {
        let mut account = Account::default();
        report(&mut account, (1, 1, false), 0);
        report(&mut account, (9, 1, true), 0);

        assert!(report(&mut account, (9, 1, true), 30));
        assert_eq!(report(&mut account, counters, 60), is_failing, "{counters:?}");
    }
}

fn has_outage(account: &Account, seconds: u64) -> bool {
    account.failing(at(seconds)).iter().any(|failing| failing.is_outage)
}

#[test]
fn outage_needs_a_fault_of_the_site_and_more_than_one_party() {
    for (subject, failure, parties, has_worked, expected) in [
        (Subject::Conference, JoinFailure::RoomNotCreated, 2, false, true),
        (Subject::PasswordLogin, JoinFailure::ServerError, 2, false, true),
        (Subject::Application, JoinFailure::Status(404), 2, false, true),
        (Subject::Conference, JoinFailure::RoomNotCreated, 1, false, false),
        (Subject::Conference, JoinFailure::RoomNotCreated, 2, true, false),
        (Subject::PasswordLogin, JoinFailure::Password, 20, false, false),
        (Subject::TokenLogin, WRONG_TOKEN, 20, false, false),
        (Subject::Page, JoinFailure::Status(404), 20, false, false),
        (Subject::XmppSocket, JoinFailure::Status(503), 20, false, false),
        (Subject::BridgeSocket, JoinFailure::Status(502), 20, false, false),
    ] {
        let mut account = Account::default();
        if has_worked {
            account.succeed(subject, at(0));
        }
        (0..20).for_each(|n| account.fail(subject, failure, n % parties, at(n)));

        assert_eq!(has_outage(&account, 20), expected, "{subject:?}, {failure:?}, {parties}, {has_worked}");
    }
}

#[test]
fn missing_media_is_an_outage_unless_one_participant_explains_it_or_another_bridge_works() {
    for (participants, connected_elsewhere, expected) in [(2, 0, true), (1, 0, false), (3, 1, false)] {
        let mut account = Account::default();
        account.observe_bridges(&["a", "b"].map(|name| (name.into(), BridgeCounters::default())).into(), at(0));

        for seconds in (0..200_u32).step_by(5) {
            let started = participants * (1 + seconds / 19);
            let silent = BridgeCounters { started, is_silent: true, ..BridgeCounters::default() };
            let other = BridgeCounters { connected: connected_elsewhere, ..BridgeCounters::default() };
            account.observe_bridges(&[("a".into(), silent), ("b".into(), other)].into(), at(seconds.into()));
        }

        assert!(is_conclusive(&account, at(200)));
        assert_eq!(has_outage(&account, 200), expected, "{participants}, {connected_elsewhere}");
    }
}

#[test]
fn media_is_awaited_until_it_arrives_or_fails_or_nobody_tries() {
    for (counters, seconds, expected) in
        [((3, 0, true), 20, true), ((3, 1, false), 20, false), ((9, 0, true), 40, false), ((3, 0, true), 40, false)]
    {
        let mut account = Account::default();
        report(&mut account, (0, 0, false), 0);
        report(&mut account, (3, 0, true), 0);
        report(&mut account, counters, seconds);

        assert_eq!(account.awaits_media(at(seconds.into())), expected, "{counters:?} after {seconds} s");
    }
}
