//! Tests for the drain and shutdown of one bridge, while another bridge is active.

use std::time::Duration;

use controller_api::MoveEndpoints;

use super::{at, bridges, check, notes, plan_at, rules, summarize, written_drain_state};
use crate::bridges::{Rules, reason};

#[test]
fn drain_is_recorded_before_the_command_is_sent() {
    check(&[
        (1, 3, 7, "3 20", "remember 0 ScaleDown, drain 0"),
        // The command is repeated until the bridge reports that it is draining.
        (1, 3, 10, "3,drains 20", ""),
        (1, 3, 10, "3,drains,disobeys 20", "drain 0"),
        (1, 3, 10, "3,drains,silent 20", "drain 0"),
        // A bridge without a running process needs no drain.
        (1, 3, 10, "5,drains,crashing 20", "delete 0 30"),
        (1, 3, 10, "5,drains,stops@5,pending 20", "delete 0 30"),
        // A terminating pod is left to its preStop hook, unless drain mode is off while it has participants.
        (1, 3, 9999, "5,deleting 20", "drain 0"),
        (1, 3, 9999, "5,drained,deleting 20", ""),
        (1, 3, 9999, "0,deleting 20", ""),
        (1, 3, 9999, "5,gateway,deleting 20", ""),
        (1, 3, 9999, "5,drains,deleting 20", ""),
        (1, 3, 9999, "5,drains,stops@100,deleting 20", ""),
        // A drain without a recorded reason is cancelled, unless an annotation requests it.
        (1, 3, 10, "5,drained", "undrain 0"),
        (1, 3, 10, "5,drained,requested 20", "remember 0 Asked, drain 0"),
    ]);
}

#[test]
fn bridge_is_drained_after_two_empty_reports_fifteen_seconds_apart() {
    check(&[
        (1, 3, 10, "0,drains 20", "remember 0 ScaleDown+quiet"),
        (1, 3, 20, "0,drains,quiet@10 20", ""),
        (1, 3, 25, "0,drains,quiet@10 20", "remember 0 ScaleDown+quiet+stop, stop 0"),
        // Enough time has passed, but the latest report was sent before the end of the quiet period.
        (1, 3, 40, "0,drains,quiet@10,reported@10 20", ""),
        (1, 3, 40, "0,drains,quiet@10,reported@24 20", ""),
        // A report does not count as empty if it predates the drain, shows drain mode off, or has no participant count.
        (1, 3, 12, "0,drains@10,reported@9 20", ""),
        (1, 3, 40, "0,drains,quiet@10,disobeys 20", "remember 0 ScaleDown, drain 0"),
        (1, 3, 40, "0,drains,quiet@10,vague 20", "remember 0 ScaleDown"),
        // A participant, a stale report (91 s old) or a report from the future resets the timer.
        (1, 3, 40, "1,drains,quiet@10 20", "remember 0 ScaleDown"),
        (1, 3, 111, "0,drains,quiet@10,reported@20 20", "remember 0 ScaleDown, drain 0"),
        (1, 3, 40, "0,drains,quiet,reported@100000 20", "remember 0 ScaleDown, drain 0"),
        // Jigasi has no drain mode, but its report of zero participants still counts.
        (1, 3, 40, "0,drains,quiet@10,gateway 20", "remember 0 ScaleDown+quiet+stop, stop 0"),
    ]);
}

#[test]
fn empty_bridge_is_replaced_in_place_without_quiet_period() {
    check(&[
        (1, 2, 0, "0,old,drains,ReplacedInPlace 0,nodeless,new", "remember 0 ReplacedInPlace+quiet+stop, stop 0"),
        (1, 2, 0, "0,old,drains,stops,exiting,ReplacedInPlace 0,nodeless,new", "delete 0 30"),
        // A participant joined just before the shutdown request.
        (1, 2, 0, "1,old,drains,stops,ReplacedInPlace 0,nodeless,new", ""),
    ]);
}

#[test]
fn shutdown_is_requested_at_the_deadline_despite_participants() {
    check(&[
        (1, 3, 3599, "5,drains 20", ""),
        (1, 3, 3600, "5,drains 20", "remember 0 ScaleDown+stop, stop 0"),
        // A missing report causes no drain, and no shutdown before the deadline.
        (2, 3, 100_000, "0,silent 20", ""),
        (1, 3, 3599, "0,drains,silent 20", "drain 0"),
        (1, 3, 3600, "0,drains,silent 20", "remember 0 ScaleDown+stop, stop 0"),
        // The shutdown request is repeated until the bridge confirms it.
        (1, 3, 110, "5,drains,stops@100 20", ""),
        (1, 3, 110, "5,drains,stops@100,disobeys,drained 20", "stop 0"),
    ]);
}

#[test]
fn empty_bridge_is_deleted_after_the_shutdown_request() {
    check(&[
        (1, 3, 110, "0,drains,stops@100 20", "remember 0 ScaleDown+quiet+stop"),
        // With some images the container outlives the bridge or starts another one. The pod is therefore deleted once
        // two reports show it empty.
        (1, 3, 125, "0,drains,stops@100,quiet@110,reported@124 20", ""),
        (1, 3, 125, "0,drains,stops@100,quiet@110 20", "delete 0 30"),
        (1, 3, 125, "1,drains,stops@100,quiet@110 20", "remember 0 ScaleDown+stop"),
        // A bridge that was empty and then stopped reporting is deleted at the stop deadline.
        (1, 3, 399, "0,drains,stops@100,quiet@110,silent 20", "stop 0"),
        (1, 3, 400, "0,drains,stops@100,quiet@110,silent 20", "delete 0 30, !BridgeStuck"),
        // Reports that showed the bridge empty before the shutdown request do not count.
        (1, 3, 3599, "0,drains,stops@100,quiet@60,silent 20", "stop 0"),
        (1, 3, 400, "3,drains,stops@100,quiet@110,reported@395 20", "remember 0 ScaleDown+stop"),
        // A bridge is not known to be empty if its process restarted (allowing for clock skew), or if it reports no
        // shutdown.
        (1, 3, 400, "0,drains,stops@100,quiet@110,silent,started@-1000 20", "delete 0 30, !BridgeStuck"),
        (1, 3, 400, "0,drains,stops@100,quiet@110,silent,started@130 20", "remember 0 ScaleDown+stop, stop 0"),
        (1, 3, 400, "0,drains,stops@100,quiet@110,silent,started@100 20", "remember 0 ScaleDown+stop, stop 0"),
        (1, 3, 400, "0,drains,stops@100,quiet@110,disobeys 20", "remember 0 ScaleDown+stop, stop 0"),
    ]);
}

#[test]
fn bridge_with_participants_is_deleted_with_a_warning_after_both_deadlines() {
    check(&[
        (1, 3, 3599, "7,drains,stops@100 20", ""),
        (1, 3, 3600, "7,drains,stops@100 20", "delete 0 30, !DrainDeadlineExceeded"),
        (1, 3, 3899, "7,drains,stops@3600 20", ""),
    ]);
    let text = |one: &str| {
        let plan = plan_at(&rules(1, 3), &bridges(&format!("{one},drains,stops@100 9"), 3900), 3900);
        notes(&plan)[0].text.clone()
    };
    assert_eq!(text("7"), "x-jvb-0 is deleted after 1h5m of draining, with 7 participants remaining");
    assert!(text("1,reported@110").ends_with("with 1 participant at its last report"));
    let silent = plan_at(&rules(1, 3), &bridges("0,drains,stops@100,silent 9", 3900), 3900);
    assert!(notes(&silent)[0].text.ends_with("an unknown number of participants"));
}

#[test]
fn participants_are_moved_according_to_the_policy() {
    let moved = |policy, text, second| {
        let rules = Rules { move_endpoints: policy, ..rules(1, 3) };
        summarize(&plan_at(&rules, &bridges(text, second), second)).contains("move 0")
    };
    for (policy, early, late) in [
        (MoveEndpoints::Never, false, false),
        (MoveEndpoints::AtDeadline, false, true),
        (MoveEndpoints::AtOnce, true, true),
    ] {
        assert_eq!(moved(policy, "5,drains 20", 10), early, "{policy:?}");
        assert_eq!(moved(policy, "5,drains 20", 3600), late, "{policy:?}");
        assert_eq!(moved(policy, "5,drains,stops@3600 20", 3700), late, "{policy:?}");
        assert_eq!(moved(policy, "5,drains,deleting 20", 10), early, "{policy:?}");
        assert_eq!(moved(policy, "5,drains,deleting 20", 3600), late, "{policy:?}");
    }
    // Participants are not moved before Jicofo knows about the drain, if the bridge is empty, or if no other bridge is
    // active.
    assert!(!moved(MoveEndpoints::AtOnce, "5,drains 20", 9));
    assert!(!moved(MoveEndpoints::AtOnce, "0,drains 20", 10));
    assert!(!moved(MoveEndpoints::AtDeadline, "5,drains 0,pending,new", 3600));
}

#[test]
fn manually_stopped_bridge_gets_the_full_drain_deadline() {
    let plan = plan_at(&rules(1, 3), &bridges("5,drained,stopped 9", 110), 110);
    let drain_state = written_drain_state(&plan, "x-jvb-0").clone();
    assert_eq!(drain_state.reason.as_deref(), Some(reason::STOPPED));
    assert_eq!((drain_state.drain_since, drain_state.shutdown_since), (Some(at(110)), Some(at(110))));
    let left = "5,drains@110,stops@110,StoppedByHand 20";
    check(&[(1, 3, 3709, left, ""), (1, 3, 3710, left, "delete 0 30, !DrainDeadlineExceeded")]);
}

#[test]
fn future_timestamps_restart_the_timers() {
    // The timestamps were written by a clock that was an hour ahead.
    let plan = plan_at(&rules(1, 3), &bridges("0,drains@3600,quiet@3630 9", 20), 20);
    let drain_state = written_drain_state(&plan, "x-jvb-0");
    assert_eq!(
        (drain_state.drain_since, drain_state.quiet_since, drain_state.shutdown_since),
        (Some(at(20)), Some(at(20)), None)
    );
    let rules = Rules { drain_deadline: Duration::ZERO, ..rules(1, 3) };
    let plan = plan_at(&rules, &bridges("5,drains,stops@7200 9", 20), 20);
    assert_eq!(written_drain_state(&plan, "x-jvb-0").shutdown_since, Some(at(20)));
    assert_eq!(summarize(&plan), "remember 0 ScaleDown+stop");
}

#[test]
fn autoscaler_moves_participants_at_the_deadline_and_disconnects_nobody() {
    let rules = Rules { waits_for_calls: true, ..rules(1, 3) };
    let plan = |text| summarize(&plan_at(&rules, &bridges(text, 9999), 9999));

    assert_eq!(plan("5,drains,stops@3600 20"), "move 0");
    assert_eq!(plan("5,drains,stops@3600,reported@5000 20"), "stop 0");
    for ended in [
        "5,drains,stops@3600,cordoned 20",
        "5,drains,stops@3600,Outdated 20",
        "5,drains,stops@3600,reported,unready 20",
    ] {
        assert!(plan(ended).starts_with("delete 0"), "{ended}");
    }
}
