//! Tests for the creation of pods.

use super::{at, bridges, check, check_with, notes, plan_at, rules, summarize};
use crate::bridges::{Action, Ports, Rules};

#[test]
fn new_pods_get_the_lowest_free_ordinals_below_the_maximum() {
    check(&[
        (4, 6, 0, "1:0 3:0", "create 0, create 2"),
        // An outdated bridge is undrained, because the maximum allows no new pod.
        (3, 3, 0, "1 4,drains,old 1", "remember 1, undrain 1"),
        // The maximum was lowered. One more pod fits, and the ordinals below the maximum are free.
        (3, 3, 0, "7:0 8:0", "create 0"),
        // One existing pod is missing from a stale view. The only name that appears free belongs to that pod, so the
        // attempt to create a pod is harmless.
        (3, 3, 0, "0:0 2:0", "create 1"),
    ]);
    let plan = plan_at(&rules(2, 2), &bridges("1 4,drains,cordoned", 0), 0);
    assert_eq!(summarize(&plan), "");
    assert_eq!(plan.waiting[0], "1 more needed, but 2 of at most 2 pods exist (1 being removed)");
}

fn with_ports(last: i32, most: usize) -> impl Fn(i32, i32) -> Rules {
    move |desired, max| Rules { ports: Some(Ports { first: 10_000, last, most }), ..rules(desired, max) }
}

#[test]
fn ports_are_allocated_evenly() {
    check_with(
        with_ports(10_002, 3),
        &[(
            6,
            6,
            0,
            "1,port@10000 1,port@10000 1,port@10001",
            "create 3 at 10002, create 4 at 10001 shared, create 5 at 10002 shared",
        )],
    );
}

/// Each shard runs one bridge per node, and a node can serve as many shards as there are ports.
#[test]
fn port_conflict_moves_the_shard_to_the_next_port() {
    let taken = "0,port@10000,nodeless,taken,new";
    check_with(
        with_ports(10_099, 1),
        &[
            // Start with the lowest port, for which firewalls are open.
            (1, 2, 0, "", "create 0 at 10000"),
            // Another shard uses the port on the only node. The pod has no participants, so it is recreated
            // immediately.
            (1, 2, 1, taken, "delete 0 0, create 0 at 10001"),
            // One pod of the group tries the next port. The other pods switch to that port once the first pod is
            // scheduled.
            (2, 3, 1, &format!("{taken} {taken}"), "delete 0 0, create 0 at 10001"),
            (2, 3, 1, &format!("0,port@10001,pending,new {taken}"), ""),
            (2, 3, 1, &format!("0,port@10002 {taken}"), "delete 1 0, create 1 at 10002 shared"),
            (2, 3, 1, "0,port@10002", "create 1 at 10002 shared"),
            // A shard with a running bridge keeps its port and waits for a node, because firewalls may block other
            // ports.
            (2, 3, 3600, &format!("3,port@10000 {taken}"), ""),
            // The old bridge was just deleted and the scheduler has not retried, so the same port is tried first.
            (2, 3, 0, "3,port@10000", "create 1 at 10000 shared"),
            (1, 2, 60, "1:0,shared@10000,nodeless,taken,new", "delete 1 0, create 1 at 10000"),
            // Only a port conflict causes a change of port.
            (1, 2, 600, "0,port@10000,nodeless,full,new", ""),
            (1, 2, 600, "0,port@10000,nodeless,tainted,new", ""),
        ],
    );
    let plan = plan_at(&with_ports(10_099, 1)(1, 2), &bridges(taken, 1), 1);
    assert_eq!(notes(&plan)[0].reason, "PortTaken");
    assert_eq!(plan.waiting, ["1 pod unschedulable since 1971-01-01T00:00:00Z: port 10000 is in use"]);
    // If the number of bridges per node is configured, the pod waits for a node. If the range has several ports, a
    // lower port is retried after the timeout, because it may have become free.
    check_with(with_ports(10_000, 1), &[(1, 2, 600, taken, "")]);
    let second = "0,port@10001,nodeless,taken,new";
    check_with(with_ports(10_001, 2), &[(1, 2, 299, second, ""), (1, 2, 300, second, "delete 0 0, create 0 at 10000")]);
}

#[test]
fn no_pod_is_created_before_the_service_has_an_address() {
    let rules = Rules { awaits: Some("an address for Service x-jvb".to_owned()), ..rules(1, 2) };
    let plan = plan_at(&rules, &[], 0);
    assert_eq!(
        (summarize(&plan).as_str(), &plan.waiting[..]),
        ("", &["requires an address for Service x-jvb".to_owned()][..])
    );
}

#[test]
fn new_pods_are_protected_until_the_requested_time() {
    let rules = Rules { protect_until: Some(at(600)), ..rules(1, 2) };
    for (second, until) in [(0, Some(at(600))), (600, None)] {
        let actions = plan_at(&rules, &[], second).actions;
        assert!(matches!(&actions[..], [Action::Create { protected_until, .. }, ..] if *protected_until == until));
    }
}

#[test]
fn disabled_launching_creates_and_removes_no_pods() {
    let off = |desired, max| Rules { launch: false, ..rules(desired, max) };
    // Drains are still cancelled, because that creates no pod.
    check_with(
        off,
        &[(3, 9, 0, "0", ""), (1, 9, 0, "0 0,old,cordoned", ""), (2, 9, 0, "0 3,drains", "remember 1, undrain 1")],
    );
    assert_eq!(plan_at(&off(3, 9), &bridges("0", 0), 0).waiting, ["2 more needed, but launching is disabled"]);
}

#[test]
fn startup_failure_delays_the_replacement() {
    check(&[
        (1, 2, 9, "0,failed,new", ""),
        (1, 2, 10, "0,failed,new", "delete 0 0, !BridgeFailed, create 0 after 1 tries"),
        // The highest attempt count of all recent pods applies, including pending ones. An old pod's count is ignored,
        // because its failure was an eviction.
        (
            3,
            4,
            100,
            "0,failed,new,tries@2 0,pending,new,tries@5,made@80",
            "delete 0 0, !BridgeFailed, create 0 after 5 tries, create 2 after 5 tries",
        ),
        (1, 2, 3600, "0,failed,new,tries@7", "delete 0 0, !BridgeFailed, create 0"),
        // A failed pod that needs no replacement is deleted immediately. A requested shutdown causes no backoff.
        (1, 2, 1, "0 0,failed,new,tries@9", "delete 1 0, !BridgeFailed"),
        (1, 2, 2, "0,drains,stops@1,ended", "delete 0 0, create 0"),
        // The API server created the pod at second 100, so the backoff is longer if the controller's clock lags. A
        // creation time that is a year in the future is ignored.
        (1, 2, 40, "0,failed,new,made@100", ""),
        (1, 2, 109, "0,failed,new,made@100", ""),
        (1, 2, 110, "0,failed,new,made@100", "delete 0 0, !BridgeFailed, create 0 after 1 tries"),
        (1, 2, 0, "0,failed,new,made@31536000", "delete 0 0, !BridgeFailed, create 0 after 1 tries"),
    ]);
    let waiting = plan_at(&rules(1, 2), &bridges("0,failed,new", 9), 9).waiting;
    assert_eq!(waiting, ["pods failed at startup; retrying at 1971-01-01T00:00:10Z"]);
}

#[test]
fn backoff_doubles_up_to_five_minutes() {
    for (attempt, wait) in [(1, 20), (2, 40), (4, 160), (5, 300), (16, 300), (u32::MAX, 300)] {
        let failed = format!("0,failed,new,tries@{attempt}");
        let summary_at = |second| summarize(&plan_at(&rules(1, 2), &bridges(&failed, second), second));
        assert_eq!(summary_at(wait - 1), "", "try {attempt}");
        let next = attempt.saturating_add(1).min(16);
        assert!(summary_at(wait).ends_with(&format!("create 0 after {next} tries")), "{}", summary_at(wait));
    }
}
