mod ends;

use super::*;

const NOW: i64 = 100_000;

fn at(ago: i64) -> Timestamp {
    Timestamp::from_second(NOW - ago).unwrap()
}

fn now() -> Timestamp {
    at(0)
}

fn report(busy: Busy, ago: i64) -> Option<Report> {
    Some(Report { at: Some(at(ago)), busy: Some(busy), healthy: Some(true), ..Default::default() })
}

/// Returns an idle recorder that is an hour old and has just responded.
fn spare(number: usize) -> Recorder {
    Recorder {
        name: format!("x-{number}"),
        uid: format!("uid-{number}"),
        created: at(3600),
        pod: PodPhase::Ready,
        current: true,
        label: Some(Busy::Idle),
        report: report(Busy::Idle, 30),
        response: report(Busy::Idle, 0),
        ..Default::default()
    }
}

fn busy(number: usize) -> Recorder {
    Recorder {
        label: Some(Busy::Busy),
        report: report(Busy::Busy, 30),
        response: report(Busy::Busy, 0),
        ..spare(number)
    }
}

fn starting(number: usize, ago: i64) -> Recorder {
    Recorder {
        created: at(ago),
        pod: PodPhase::Starting(at(ago)),
        unready_since: Some(at(ago)),
        label: None,
        report: None,
        response: None,
        ..spare(number)
    }
}

fn silent(number: usize) -> Recorder {
    Recorder { report: report(Busy::Idle, 181), response: None, ..spare(number) }
}

fn state_of(recorder: &Recorder) -> RecorderState {
    classify_all(std::slice::from_ref(recorder), now()).0[0]
}

/// Returns the planned actions in a short notation.
fn planned(spares: i32, max: i32, all: &[Recorder]) -> Vec<String> {
    let (states, tally) = classify_all(all, now());
    let desired = (tally.taken() + spares).min(max);
    let rules = Rules { desired, max, launch: true, protect_until: None };
    plan("x", all, &states, tally, &rules, now())
        .into_iter()
        .filter_map(|action| match action {
            Action::Create { name, .. } => Some(format!("+{name}")),
            Action::Mark { name, busy, .. } => Some(format!("{name}={busy:?}")),
            Action::Delete { name, why, .. } => Some(format!("-{name} {why:?}")),
            Action::Note(_) => None,
        })
        .collect()
}

fn nothing() -> Vec<String> {
    Vec::new()
}

#[test]
fn desired_number_of_spares_is_maintained() {
    assert_eq!(planned(2, 10, &[]), ["+x-0", "+x-1"]);
    assert_eq!(planned(2, 10, &[spare(1)]), ["+x-0"], "the lowest free ordinal is used");
    assert_eq!(planned(2, 10, &[spare(0), starting(1, 20)]), nothing());
    assert_eq!(planned(0, 10, &[]), nothing(), "no recorder is created without spares");
    assert_eq!(planned(0, 10, &[busy(0)]), nothing());
}

#[test]
fn busy_recorder_is_isolated_and_replaced_up_to_the_maximum() {
    let taken = Recorder { label: Some(Busy::Idle), ..busy(0) };
    assert_eq!(planned(1, 10, std::slice::from_ref(&taken)), ["x-0=Busy", "+x-1"]);
    assert_eq!(planned(1, 1, std::slice::from_ref(&taken)), ["x-0=Busy"]);
    assert_eq!(planned(1, 2, &[busy(0), busy(1)]), nothing());
    // Terminating pods count towards the maximum.
    let leaving = Recorder { deleting: true, ..busy(1) };
    assert_eq!(planned(1, 2, &[busy(0), leaving]), nothing());
}

#[test]
fn expired_exited_or_lost_recorder_is_deleted() {
    let expired = Recorder { response: report(Busy::Expired, 0), ..busy(0) };
    assert_eq!(planned(1, 5, &[expired, spare(1)]), ["-x-0 Expired"]);
    let by_webhook = Recorder { response: None, report: report(Busy::Expired, 10), ..busy(0) };
    assert_eq!(planned(1, 5, &[by_webhook, spare(1)]), ["-x-0 Expired"]);
    for pod in [PodPhase::Succeeded, PodPhase::Failed] {
        let ended = Recorder { pod, response: None, unready_since: Some(at(5)), ..busy(0) };
        assert_eq!(planned(1, 5, &[ended, spare(1)]), ["-x-0 Ended"]);
    }
    let gone = Recorder { lost: true, deleting: true, response: None, ..busy(0) };
    assert_eq!(planned(1, 5, &[gone, spare(1)]), ["-x-0 NodeGone"]);
    let leaving = Recorder { deleting: true, response: report(Busy::Expired, 0), ..busy(0) };
    assert_eq!(planned(1, 5, &[leaving, spare(1)]), nothing(), "the pod is already terminating");
}

#[test]
fn unresponsive_busy_recorder_is_kept() {
    let unresponsive = Recorder { report: report(Busy::Busy, 9999), response: None, ..busy(0) };
    assert_eq!(state_of(&unresponsive), RecorderState::Busy);
    // A pod may be not ready for a while before it is replaced, because the cause may be a full disk or a busy CPU.
    let unhealthy =
        |ago| Recorder { unready_since: Some(at(ago)), pod: PodPhase::Starting(at(ago)), ..unresponsive.clone() };
    assert_eq!(state_of(&unhealthy(180)), RecorderState::Busy);
    assert_eq!(state_of(&unhealthy(181)), RecorderState::Waiting);
    assert_eq!(
        state_of(&Recorder { report: report(Busy::Busy, 180), ..unhealthy(9999) }),
        RecorderState::Busy,
        "the recorder still reports"
    );
    // The node controller marks all pods of an unreachable node as not ready, which says nothing about this recorder.
    assert_eq!(state_of(&Recorder { unreachable: true, ..unhealthy(9999) }), RecorderState::Waiting);

    // Without the supervisor, nothing will store the recording, but an operator can still copy it.
    assert_eq!(state_of(&Recorder { created: at(99_999), ..unhealthy(90_000) }), RecorderState::Waiting);
}

#[test]
fn unresponsive_recorder_is_not_a_spare() {
    assert_eq!(state_of(&silent(0)), RecorderState::Unknown);
    assert_eq!(planned(1, 5, &[silent(0), spare(1)]), nothing());
    assert_eq!(planned(1, 5, &[silent(0), busy(1)]), ["+x-2"]);
    let unhealthy = Recorder { unready_since: Some(at(181)), ..silent(0) };
    assert_eq!(planned(1, 5, &[unhealthy, spare(1)]), ["-x-0 Silent"]);
    // A stored report is used until it is older than the timeout.
    assert_eq!(
        state_of(&Recorder { report: report(Busy::Idle, 180), ..silent(0) }),
        RecorderState::Spare,
        "a report is valid for three minutes"
    );
}

#[test]
fn group_is_left_unchanged_when_no_recorder_responds() {
    assert_eq!(planned(1, 9, &[silent(0)]), nothing());
    assert_eq!(planned(2, 9, &[silent(0), silent(1), silent(2)]), nothing(), "surplus recorders are kept too");
    let never_reported = Recorder { label: None, report: None, ..silent(0) };
    assert_eq!(planned(1, 9, &[never_reported]), nothing());
    let (states, tally) = classify_all(&[silent(0)], now());
    let rules = Rules { desired: 1, max: 9, launch: true, protect_until: None };
    let actions = plan("x", &[silent(0)], &states, tally, &rules, now());
    assert!(matches!(&actions[..], [Action::Note(note)] if note.reason == "RecordersUnreachable"), "{actions:?}");
    // If another recorder responds, the unresponsive one no longer counts as a spare.
    assert_eq!(planned(1, 9, &[silent(0), busy(1)]), ["+x-2"]);
}

#[test]
fn outdated_pod_that_has_not_started_is_deleted_instead_of_a_spare() {
    let outdated = Recorder { current: false, ..starting(0, 5) };

    assert_eq!(planned(1, 5, &[outdated, spare(1)]), ["-x-0 Outdated"]);
}

#[test]
fn recorder_that_does_not_start_is_replaced() {
    assert_eq!(state_of(&starting(0, 600)), RecorderState::Starting);
    assert_eq!(planned(1, 5, &[starting(0, 601), spare(1)]), ["-x-0 Stuck"]);
    let unschedulable = Recorder { pod: PodPhase::Unschedulable(at(9999)), ..starting(0, 9999) };
    assert_eq!(state_of(&unschedulable), RecorderState::Starting, "a replacement would be unschedulable too");
    // The pod is ready but has not reported. The first report can take a minute.
    let quiet = |ago| Recorder { pod: PodPhase::Ready, unready_since: None, ..starting(0, ago) };
    assert_eq!((state_of(&quiet(180)), state_of(&quiet(181))), (RecorderState::Starting, RecorderState::Unknown));
}

#[test]
fn unhealthy_idle_recorder_is_not_a_spare() {
    let unhealthy = |created, ago| Recorder {
        created: at(created),
        unready_since: Some(at(ago)),
        response: Some(Report { healthy: Some(false), ..report(Busy::Idle, 0).unwrap() }),
        ..spare(0)
    };
    assert_eq!(state_of(&unhealthy(100, 100)), RecorderState::Starting);
    assert_eq!(planned(1, 5, &[unhealthy(3600, 10)]), ["+x-1"]);
    assert_eq!(planned(1, 5, &[unhealthy(3600, 301), spare(1)]), ["-x-0 Stuck"]);
}

#[test]
fn scale_down_deletes_only_idle_recorders() {
    let young = Recorder { created: at(60), ..spare(2) };
    assert_eq!(planned(1, 9, &[spare(0), spare(1), young.clone()]), ["-x-2 Surplus", "-x-0 Surplus"]);
    assert_eq!(planned(1, 9, &[spare(0), starting(1, 30)]), ["-x-1 Surplus"], "starting recorders are deleted first");
    let on_cordoned_node = Recorder { cordoned: true, ..spare(1) };
    assert_eq!(planned(1, 9, &[spare(0), on_cordoned_node, young.clone()]), ["-x-1 Outdated", "-x-2 Surplus"]);
    let protected = Recorder { protected_until: Some(at(-1)), ..young.clone() };
    assert_eq!(planned(0, 9, &[busy(0), protected]), nothing());
    let over = Recorder { protected_until: Some(at(0)), ..young };
    assert_eq!(planned(0, 9, &[busy(0), over]), ["-x-2 Surplus"]);
}

#[test]
fn outdated_spares_are_replaced_one_at_a_time_and_busy_recorders_are_kept() {
    let old = |one: Recorder| Recorder { current: false, ..one };
    let oldest = Recorder { created: at(7200), ..old(spare(1)) };
    // The replacement is created before an outdated spare is deleted.
    assert_eq!(planned(2, 9, &[old(spare(0)), oldest.clone()]), ["+x-2"]);
    assert_eq!(planned(2, 9, &[old(spare(0)), oldest.clone(), starting(2, 10)]), nothing());
    assert_eq!(planned(2, 9, &[old(spare(0)), oldest.clone(), spare(2)]), ["-x-1 Outdated"]);
    let leaving = Recorder { deleting: true, ..oldest.clone() };
    assert_eq!(planned(2, 9, &[old(spare(0)), leaving, spare(2)]), ["+x-3"]);
    assert_eq!(planned(1, 9, &[old(busy(0)), spare(1)]), nothing(), "a busy recorder expires by itself");
    // If the group has its maximum number of pods, one outdated spare is deleted before its replacement is created.
    assert_eq!(planned(2, 2, &[old(spare(0)), oldest.clone()]), ["-x-1 Outdated"]);
    let leaving = Recorder { deleting: true, ..oldest.clone() };
    assert_eq!(planned(2, 2, &[old(spare(0)), leaving]), nothing());
    // If no spare is desired, no replacement is created.
    assert_eq!(planned(0, 9, &[old(spare(0))]), ["-x-0 Surplus"]);
    // The new template may fix a pod that does not start.
    assert_eq!(planned(1, 9, &[old(starting(0, 30))]), ["-x-0 Outdated"]);
    // The template changed again after the extra recorder was created, so all recorders are outdated and there is one
    // more than desired.
    assert_eq!(planned(1, 9, &[old(spare(0)), oldest.clone()]), ["-x-1 Outdated"]);
    // There are two extra recorders, and one of them is outdated.
    assert_eq!(planned(1, 9, &[old(spare(0)), spare(1), spare(2)]), ["-x-0 Outdated", "-x-1 Surplus"]);
}

#[test]
fn disabled_launching_only_deletes_finished_recorders() {
    let all = [Recorder { response: report(Busy::Expired, 0), ..busy(0) }, spare(1), spare(2)];
    let (states, tally) = classify_all(&all, now());
    let rules = Rules { desired: 9, max: 9, launch: false, protect_until: None };
    let deleted = |rules: &Rules| {
        let actions = plan("x", &all, &states, tally, rules, now());
        actions.iter().filter(|action| !matches!(action, Action::Note(_))).count()
    };
    assert_eq!(deleted(&rules), 1);
    assert_eq!(deleted(&Rules { desired: 0, ..rules }), 1);
}

#[test]
fn outdated_spare_outlasts_a_replacement_that_never_starts() {
    let old = || Recorder { current: false, ..spare(0) };
    assert_eq!(planned(1, 2, &[old(), starting(1, 601)]), ["-x-1 Stuck"]);
    assert_eq!(planned(1, 2, &[old(), Recorder { deleting: true, ..starting(1, 610) }]), nothing());
    assert_eq!(planned(1, 2, &[old()]), ["+x-1"]);
}

#[test]
fn spare_on_a_lost_or_cordoned_node_is_replaced_at_once() {
    let lost = Recorder { unreachable: true, response: None, ..spare(0) };
    assert_eq!(planned(1, 1, &[lost]), ["+x-1"]);
    assert_eq!(planned(1, 1, &[Recorder { unreachable: true, ..spare(0) }]), nothing(), "it still responds");

    let cordoned = || Recorder { cordoned: true, ..spare(0) };
    assert_eq!(planned(1, 5, &[cordoned()]), ["+x-1"]);
    assert_eq!(planned(1, 5, &[cordoned(), starting(1, 20)]), nothing());
    assert_eq!(planned(1, 5, &[cordoned(), spare(1)]), ["-x-0 Outdated"]);
}

#[test]
fn recorder_that_has_waited_for_a_node_gets_time_to_start() {
    assert_eq!(state_of(&Recorder { created: at(3600), ..starting(0, 20) }), RecorderState::Starting);
}
