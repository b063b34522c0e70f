//! Tests that audit responses match jitsi-autoscaler's format.
#![allow(clippy::unwrap_used, reason = "a test")]

use super::*;
use crate::report::iso;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + seconds).unwrap()
}

fn launched(seconds: i64, name: &str) -> Item {
    Item { at: at(seconds), entry: Entry::Launched { instances: vec![name.to_owned()], count: 1, desired: 2 } }
}

#[test]
fn group_audit_lists_newest_first() {
    let change = Change { by: ScaleCause::Up, from: 2, to: 3, periods: vec![Some(0.9), None] };
    let items = [
        Item { at: at(0), entry: Entry::from_count_change(&change, 2, "stress 0.9") },
        launched(1, "a-1"),
        Item { at: at(2), entry: Entry::Retired { instances: vec!["a-0".into(), "a-1".into()], count: 3, desired: 1 } },
        Item {
            at: at(3),
            entry: Entry::from_count_change(
                &Change { by: ScaleCause::Override, from: 3, to: 1, periods: vec![] },
                3,
                "",
            ),
        },
        Item { at: at(4), entry: Entry::ReconfigureAsked { instances: vec!["a-0".into()] } },
    ];
    let audit = group_audit(&items);
    assert_eq!(audit.last_launcher_run, "2027-01-15T08:00:02.000Z");
    assert_eq!(audit.last_auto_scaler_run, "2027-01-15T08:00:03.000Z");
    assert_eq!(audit.last_reconfigure_request, "2027-01-15T08:00:04.000Z");
    assert_eq!(audit.last_scale_metrics, [Some(0.9), None]);
    let actions: Vec<_> = audit.auto_scaler_action_items.iter().map(|item| item.action_type.as_str()).collect();
    assert_eq!(actions, ["decreaseDesiredCount", "increaseDesiredCount"]);
    let launches: Vec<_> =
        audit.launcher_action_items.iter().map(|item| (item.action_type.as_str(), item.scale_quantity)).collect();
    assert_eq!(launches, [("scaleDown", 2), ("scaleUp", 1)]);
    assert_eq!(group_audit(&[]).last_launcher_run, "unknown");
}

#[test]
fn reused_pod_name_starts_a_new_instance_audit() {
    let items = [
        launched(0, "a-0"),
        Item { at: at(10), entry: Entry::Retired { instances: vec!["a-0".into()], count: 1, desired: 0 } },
        Item { at: at(20), entry: Entry::Ended { instances: vec!["a-0".into()] } },
        launched(30, "a-0"),
    ];
    let before = &instance_records(&items[..3], &[])[0];
    assert_eq!(before.request_to_terminate, iso(at(10)));
    assert_eq!(before.termination_confirmation, iso(at(20)));
    let after = &instance_records(&items, &[])[0];
    assert_eq!((after.request_to_launch.as_str(), after.request_to_terminate.as_str()), (&*iso(at(30)), "unknown"));
}
