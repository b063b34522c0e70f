//! Tests for the handling of a recorder's pod after a recording finishes, waits for its upload, or crashes.

use super::*;

/// A recorder that was ever busy never becomes a spare again, even after its process restarts.
#[test]
fn recorder_that_restarts_while_recording_is_retained_and_not_a_spare() {
    let late = Recorder { label: Some(Busy::Busy), response: None, ..spare(0) };
    assert_eq!(state_of(&late), RecorderState::Busy, "the idle report predates the recording");
    let restarted = Recorder { response: report(Busy::Idle, 0), ..late };
    assert_eq!(state_of(&restarted), RecorderState::Crashed);
    assert_eq!(planned(1, 5, std::slice::from_ref(&restarted)), ["x-0=Expired", "+x-1"]);
    assert_eq!(crashed_event("x-0").reason, "RecordingLost");
    // Once marked as crashed, the pod is kept without a time limit.
    let kept =
        |ago, response| Recorder { label: Some(Busy::Expired), waits: Some(at(ago)), response, ..restarted.clone() };
    let week = 7 * 24 * 3600;
    assert_eq!(planned(1, 5, &[kept(week, report(Busy::Idle, 0)), spare(1)]), nothing());
    assert_eq!(state_of(&kept(week, None)), RecorderState::Waiting);
    // Jicofo does not know about the crash, and may select the recorder again.
    assert_eq!(planned(1, 5, &[kept(week, report(Busy::Busy, 0)), spare(1)]), ["x-0=Busy"]);
}

/// Recordings stay in the pod if the storage bucket does not respond or if no bucket is configured.
#[test]
fn waiting_recording_does_not_block_new_recorders() {
    let waits = |number| Recorder { waits: Some(at(9999)), ..busy(number) };
    assert_eq!(state_of(&waits(0)), RecorderState::Waiting);
    assert_eq!(
        state_of(&Recorder { response: None, report: report(Busy::Busy, 9999), ..waits(0) }),
        RecorderState::Waiting
    );
    assert_eq!(planned(1, 1, &[waits(0)]), ["+x-1"], "it does not count towards the maximum");
    assert_eq!(planned(1, 1, &[waits(0), spare(1)]), nothing());
    assert_eq!(planned(1, 2, &[waits(0), waits(1), busy(2)]), ["+x-3"]);
    // Only a limited number of pods that hold such recordings are excluded from the maximum.
    assert_eq!(planned(1, 2, &[waits(0), waits(1), waits(2), busy(3)]), nothing());
    assert_eq!(
        planned(1, 2, &[Recorder { response: report(Busy::Expired, 0), ..waits(0) }, spare(1)]),
        ["-x-0 Expired"]
    );
}

#[test]
fn silent_recorder_keeps_its_recording_and_blocks_no_other() {
    let silent = Recorder { response: None, report: report(Busy::Busy, 9999), ..busy(0) };
    let slow = Recorder { unready_since: Some(at(999)), ..silent.clone() };
    let stranded = Recorder { unreachable: true, ..silent };
    for recorder in [slow.clone(), stranded] {
        assert_eq!(planned(1, 1, &[recorder]), ["+x-1"]);
    }

    let terminating = Recorder { deleting: true, has_long_grace: true, ..slow };
    assert_eq!(planned(1, 5, &[terminating.clone(), spare(1)]), nothing());
    assert_eq!(planned(1, 5, &[Recorder { outcome: Some(stored()), ..terminating }, spare(1)]), ["-x-0 Silent"]);
}

/// Jibri reports busy before it starts recording. If a webhook subscriber refuses the connection, the recording never
/// starts.
#[test]
fn busy_recorder_without_a_session_is_deleted_with_its_full_grace_period() {
    let session_report = |session, ago| Some(Report { session: Some(session), ..report(Busy::Busy, ago).unwrap() });
    let stuck = |ago| Recorder { response: session_report(false, 0), no_session_since: Some(at(ago)), ..busy(0) };
    assert_eq!(planned(1, 5, &[stuck(29), spare(1)]), nothing(), "the session may be about to start");
    assert_eq!(planned(1, 5, &[stuck(30)]), ["-x-0 NeverBegan", "+x-1"]);
    assert_eq!(DeleteReason::NeverBegan.grace(), None, "a recording may have been requested over HTTP");
    for kept_recorder in
        [Recorder { response: session_report(true, 0), ..stuck(9999) }, Recorder { response: None, ..stuck(9999) }]
    {
        assert_eq!(planned(1, 5, &[kept_recorder, spare(1)]), nothing());
    }
    let leaving = Recorder { deleting: true, has_long_grace: true, ..stuck(9999) };
    assert_eq!(planned(1, 5, &[leaving, spare(1)]), nothing(), "the pod is already terminating");
}

/// The pod's own grace period is long enough for a whole recording, and the container may keep running after Jibri has
/// exited.
#[test]
fn recorder_with_nothing_to_finish_gets_a_one_minute_grace_period() {
    for why in [DeleteReason::Expired, DeleteReason::Ended, DeleteReason::Silent, DeleteReason::Stuck] {
        assert_eq!(why.grace(), Some(60), "{why:?}");
    }
    for why in [DeleteReason::Surplus, DeleteReason::Outdated] {
        assert_eq!(why.grace(), None, "a recording may have just started: {why:?}");
    }
    // The pod is terminating with a grace period of hours, after an external deletion or a scale-down.
    let terminating = |response, unready: Option<i64>| Recorder {
        deleting: true,
        has_long_grace: true,
        unready_since: unready.map(at),
        report: report(Busy::Idle, 9999),
        response,
        ..spare(0)
    };
    assert_eq!(planned(1, 5, &[terminating(report(Busy::Expired, 0), Some(181)), spare(1)]), ["-x-0 Expired"]);
    assert_eq!(planned(1, 5, &[terminating(None, Some(181)), spare(1)]), ["-x-0 Silent"]);
    for kept_running in
        [terminating(report(Busy::Busy, 0), Some(181)), terminating(None, Some(180)), terminating(None, None)]
    {
        assert_eq!(planned(1, 5, &[kept_running, spare(1)]), nothing());
    }
    let on_unreachable_node = Recorder { unreachable: true, ..terminating(None, Some(181)) };
    assert_eq!(planned(1, 5, &[on_unreachable_node, spare(1)]), nothing(), "the node is unreachable");
    let shortened = Recorder { has_long_grace: false, ..terminating(None, Some(181)) };
    assert_eq!(planned(1, 5, &[shortened, spare(1)]), nothing(), "the grace period is already short");
}

#[test]
fn expired_recorder_is_kept_until_it_reports_its_outcome() {
    let expired = |ago| Recorder {
        response: report(Busy::Expired, 0),
        reports_outcome: true,
        expired_since: Some(at(ago)),
        ..busy(0)
    };
    assert_eq!(planned(1, 5, &[expired(59), spare(1)]), nothing());
    assert_eq!(planned(1, 5, &[expired(60), spare(1)]), ["-x-0 Expired"]);
    assert_eq!(deletion_event(&expired(60), DeleteReason::Expired).unwrap().reason, "RecordingUnconfirmed");
    let waiting = Recorder { waits: Some(at(9999)), ..expired(9999) };
    assert_eq!(planned(1, 5, &[waiting, spare(1)]), nothing(), "the pod has reported that it holds a recording");
    let crashed = Recorder { response: None, outcome: Some(stored()), ..busy(0) };
    assert_eq!(planned(1, 5, &[crashed, spare(1)]), ["-x-0 Expired"]);
}

fn stored() -> outcome::SessionOutcome {
    outcome::SessionOutcome { result: outcome::SessionResult::Stored, cause: String::new() }
}

#[test]
fn recording_in_a_deleted_pod_is_reported_exactly_once() {
    let reasons = |history: &[&Recorder]| {
        let (mut pending, mut reasons) = (Default::default(), Vec::new());
        for all in history.iter().map(|one| std::slice::from_ref(*one)).chain([&[][..]; 2]) {
            let (next, notes) = pending::track(&pending, all, &classify_all(all, now()).0);
            pending = next;
            reasons.extend(notes.iter().map(|note| note.reason));
        }
        reasons
    };
    let terminating = Recorder { deleting: true, has_long_grace: true, ..busy(0) };
    let finished = Recorder { outcome: Some(stored()), ..terminating.clone() };
    assert_eq!(reasons(&[&busy(0), &terminating]), ["RecordingLost"]);
    assert_eq!(reasons(&[&busy(0), &terminating, &finished, &finished]), ["RecordingStored"]);
    let deleted_by_controller = Recorder { deleting: false, ..finished.clone() };
    assert_eq!(reasons(&[&busy(0), &deleted_by_controller, &finished]), [""; 0]);
    assert_eq!(reasons(&[&spare(0)]), [""; 0]);
}
