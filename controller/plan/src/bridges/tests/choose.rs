//! Tests for choosing which bridges to remove, undrain and replace.

use super::{bridges, check, notes, plan_at, rules, summarize};

#[test]
fn scale_down_removes_bridges_in_priority_order() {
    check(&[
        // The emptiest bridge is removed first, then the newest.
        (2, 9, 0, "5 2 9", "remember 1 ScaleDown, drain 1"),
        (2, 9, 0, "0:2 2:2 1:2", "remember 2 ScaleDown, drain 2"),
        // A bridge without a recent report is not considered empty.
        (2, 9, 0, "0,silent 0,reported@-100 50", "remember 2 ScaleDown, drain 2"),
        // Outdated bridges are removed first, then bridges on cordoned nodes, and then the emptiest bridge.
        (1, 9, 0, "0 3,cordoned 9,old 1", "remember 1 NodeCordoned, drain 1, remember 2 ScaleDown, drain 2"),
        // Pods that cannot have participants are deleted first, without a drain.
        (2, 9, 0, "0 0,pending,new 0,nodeless,new", "delete 2 30"),
        (1, 9, 0, "0 0,pending,new 0,nodeless,new", "delete 1 30, delete 2 30"),
        // A bridge that has just started may have participants. If it has neither become ready nor reported after two
        // minutes, it is assumed to have none.
        (1, 9, 60, "7 0,unready,new", "remember 1 ScaleDown, drain 1"),
        (1, 9, 120, "7 0,unready,new", "delete 1 30"),
        // The last active bridge is kept. With a desired count of 0, it is kept until it reports that it is empty.
        (1, 9, 0, "8 0,pending,new,protected@99", ""),
        (0, 9, 0, "8", ""),
        (0, 9, 0, "0,silent", ""),
        (0, 9, 0, "0", "remember 0 ScaleDown, drain 0"),
    ]);
    let plan = plan_at(&rules(1, 9), &bridges("8 0,pending,new,protected@99", 0), 0);
    assert!(plan.waiting[0].starts_with("cannot scale down by 1"), "{:?}", plan.waiting);
}

#[test]
fn lowest_stress_is_removed_when_participant_counts_are_unknown() {
    let mut all = bridges("0,vague 0,vague 0,vague", 0);
    for (one, stress) in all.iter_mut().zip([0.5, 0.1, 0.4]) {
        one.report.as_mut().unwrap().stress = Some(stress);
    }
    assert_eq!(summarize(&plan_at(&rules(2, 9), &all, 0)), "remember 1 ScaleDown, drain 1");
}

#[test]
fn scale_down_skips_protected_bridges() {
    check(&[
        (1, 9, 50, "8 0,protected@100", "remember 0 ScaleDown, drain 0"),
        (1, 9, 100, "8 0,protected@100", "remember 1 ScaleDown, drain 1"),
    ]);
}

#[test]
fn drain_is_cancelled_before_a_bridge_is_created() {
    check(&[
        // The busiest bridge is undrained first.
        (2, 9, 0, "8 2,drains 6,drains", "remember 2, undrain 2"),
        (4, 9, 0, "8 2,drains 6,drains", "remember 1, undrain 1, remember 2, undrain 2, create 3"),
        // Bridges that are stopping, not ready or due to be removed are not undrained.
        (2, 9, 0, "8 2,drains,stops", "create 2"),
        (2, 9, 0, "8 2,drains,unready", "create 2"),
        (2, 9, 0, "8 2,drains,requested", "create 2"),
        (2, 9, 0, "8 2,drains,cordoned", "create 2"),
        (2, 9, 0, "8 2,drains,old", "create 2"),
        // If no bridge is active, a draining bridge with participants is undrained. An empty draining bridge is kept
        // until the starting bridge is ready.
        (1, 3, 40, "6,drains,old 0,unready", "remember 0, undrain 0"),
        (1, 3, 40, "0,drains,quiet@10,old 0,unready", ""),
        (1, 3, 40, "0,drains,quiet@10,old 0", "remember 0 ScaleDown+quiet+stop, stop 0"),
    ]);
    assert_eq!(notes(&plan_at(&rules(1, 9), &bridges("8,drains", 0), 0))[0].reason, "DrainCancelled");
}

#[test]
fn template_change_rolls_out_with_one_surge_bridge() {
    check(&[
        (2, 4, 0, "3,old 5,old", "create 2"),
        (2, 4, 0, "3,old 5,old 0,unready", ""),
        (2, 4, 0, "3,old 5,old 0", "remember 0 Outdated, drain 0"),
        // The next replacement starts while the first bridge is still draining.
        (2, 4, 0, "3,old,drains,Outdated 5,old 0", "create 3"),
        // An outdated pod that never started is replaced immediately. A failed replacement causes no drain.
        (2, 4, 10, "0,crashing,old,new 0,pending,old,new", "delete 0 30, delete 1 30, create 2, create 3"),
        (1, 2, 1, "0,old 0,failed,new", ""),
        // At the maximum, only empty bridges are replaced, one at a time, and a warning is published.
        (2, 2, 0, "3,old 5,old", "!RolloutBlocked"),
        (2, 2, 0, "0,old 0,old", "remember 1 ReplacedInPlace, drain 1, !RolloutBlocked"),
        (
            2,
            2,
            0,
            "0,old 0,old,drains,ReplacedInPlace",
            "remember 1 ReplacedInPlace+quiet+stop, stop 1, !RolloutBlocked",
        ),
        // The same applies if no node is free. The old bridge is not kept until its replacement is ready, because the
        // replacement needs its resources.
        (1, 2, 1, "0,old 0,nodeless,new", "remember 0 ReplacedInPlace, drain 0"),
        (
            1,
            2,
            20,
            "0,old,drains@1,quiet@2,ReplacedInPlace 0,nodeless,new",
            "remember 0 ReplacedInPlace+quiet+stop, stop 0",
        ),
        (1, 2, 1, "1,old 0,nodeless,new", "!RolloutBlocked"),
        // A bridge is not stopped if no node would accept its replacement anyway.
        (1, 2, 1, "0,old 0,nodeless,tainted,new", "!RolloutBlocked"),
        (1, 2, 1, "0,old 0,nodeless@-3600,tainted,new", "!RolloutBlocked"),
    ]);
    let warning = |text| plan_at(&rules(1, 2), &bridges(text, 1), 1).ongoing_notes[0].text.clone();
    assert!(warning("1,old 0,nodeless,new").ends_with("(no node fits); removing empty pods one at a time"));
    assert!(warning("0,old 0,nodeless,tainted,new").ends_with("(no node fits); keeping them"));
    assert_eq!(
        notes(&plan_at(&rules(1, 2), &bridges("0,old 0,nodeless,new", 1), 1))[0].text,
        "x-jvb-0 is empty and stops before its replacement starts: no capacity for both"
    );
}

#[test]
fn bridge_on_cordoned_node_drains_once_its_replacement_is_ready() {
    check(&[
        (3, 9, 0, "3,cordoned 4,cordoned 5", "create 3, create 4"),
        (3, 9, 0, "3,cordoned 4,cordoned 5 0 0,unready", "remember 0 NodeCordoned, drain 0"),
        // An undrained bridge must be active before the one on the cordoned node is drained.
        (1, 9, 0, "25,cordoned 6,drains", "remember 1, undrain 1"),
        (1, 9, 0, "25,cordoned 6", "remember 0 NodeCordoned, drain 0"),
        // A bridge with participants is not drained before the timeout, in case a node is added for its replacement.
        (2, 4, 0, "4,cordoned 5 0,nodeless@-299,new", ""),
        (2, 4, 0, "4,cordoned 5 0,nodeless@-300,new", "remember 0 NodeCordoned, drain 0"),
        // If the group has its maximum number of pods, the bridge is drained unless it is the last active one.
        (2, 2, 0, "3,cordoned 5", "remember 0 NodeCordoned, drain 0"),
        (1, 1, 0, "3,cordoned", "!NodeDrainBlocked"),
    ]);
}

#[test]
fn bridge_with_drain_request_is_drained_and_replaced() {
    check(&[
        (1, 3, 0, "9,requested", "remember 0 Asked, drain 0, create 1"),
        // If the request is withdrawn, the drain is cancelled. The replacement goes once the bridge is active again.
        (1, 3, 0, "9,drains,Asked 0", "remember 0, undrain 0"),
        (1, 3, 0, "9,drains,Asked 0,pending,new", "remember 0, undrain 0, delete 1 30"),
        (1, 3, 0, "9,drains,Asked,old 0", "remember 0 ScaleDown"),
        (1, 3, 0, "9,drains,Asked", "remember 0, undrain 0"),
    ]);
}

#[test]
fn stuck_or_lost_bridge_is_replaced() {
    check(&[
        // The bridge was once ready, so it may have participants.
        (1, 2, 899, "4,unready", ""),
        (1, 2, 900, "4,unready", "remember 0 NotReady, drain 0, create 1"),
        (1, 2, 900, "0,unready,new,started", "delete 0 30, create 1"),
        // Readiness changed after the process started, so the bridge was ready between two reconciles.
        (1, 2, 900, "0,unready,new,started@-35", "remember 0 NotReady, drain 0, create 1"),
        // A bridge on a lost node is replaced immediately and deleted later. This does not apply if the bridge still
        // responds, because it is then still serving calls.
        (1, 3, 1, "9,lost,reported@-100", "create 1"),
        (3, 4, 1, "9,lost,silent 9,lost,silent 9,lost,silent", "create 3, create 4, create 5"),
        (1, 3, 299, "9,lost,reported@-100 0", ""),
        (1, 3, 300, "9,lost,reported@-100 0", "delete 0 0, !BridgeLost"),
        (1, 3, 300, "9,lost", ""),
    ]);
}
