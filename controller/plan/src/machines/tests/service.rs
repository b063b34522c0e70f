//! Tests of machines that do not serve their shards, cannot report, or are outdated.

use super::*;

/// Returns a group whose busy bridges `a` and `b` have joined both of their shards.
fn serving() -> Group {
    let mut group = Group::new(CLOUD, 2).with(true, &[("a", bridge(10)), ("b", bridge(20))]);
    group.join(&["a", "b"], 2, 2);
    group.run(10);
    group
}

impl Group {
    /// Sets the membership of bridges, and starts those that are new.
    fn join(&mut self, ids: &[&str], joined: u64, configured: u64) {
        for id in ids {
            self.sidecars.entry((*id).to_owned()).or_insert((Report { stress: Some(0.0), ..bridge(0) }, false));
            self.memberships.insert((*id).to_owned(), Membership { joined, configured });
        }
    }
}

#[test]
fn bridge_that_lacks_a_shard_is_no_capacity_and_is_replaced() {
    for (joined, configured) in [(0, 2), (1, 2), (0, 0)] {
        let mut group = serving();
        group.set_desired(3);
        group.run(1);
        group.join(&["id-0"], joined, configured);

        let summary = group.run(7);
        assert_eq!(summary.stress, Some(0.4));
        assert_eq!([summary.not_joined, summary.failed], [["id-0"]; 2]);
        assert!(group.observed.samples.list().iter().all(|sample| sample.instance != "id-0"));

        group.join(&["id-1"], 2, 2);
        assert!(!group.run(1).is_short);
        assert_eq!(group.stopping(), ["id-0"]);
    }
}

#[test]
fn outage_of_a_shard_is_reported_and_replaces_no_bridge() {
    for (joined, allows_unused, reported) in [(0, false, 2), (1, false, 2), (0, true, 1), (1, true, 0)] {
        let mut group = serving();
        group.allows_unused_shards = allows_unused;
        group.join(&["a"], joined, 2);
        group.join(&["b"], joined + 1, 3);

        assert_eq!(group.run(300).not_joined.len(), reported);
        assert!(group.launches.is_empty() && group.stopping().is_empty());
    }
}

#[test]
fn machines_that_cannot_report_are_named_until_their_deletion_is_reported() {
    let mut group = serving();
    group.sidecars.clear();
    group.restart();
    group.run(10);
    group.join(&["id-0"], 2, 2);
    group.run(6);

    group.model.launch = false;
    for minute in 0..300 {
        group.unattributed = minute < 10;
        assert_eq!(group.run(1).unreachable, ["a", "b"]);
    }

    group.model.launch = true;
    group.join(&["id-0"], 0, 2);
    assert_eq!(group.run(3).unreachable, ["a", "b"], "no other bridge works");

    group.join(&["id-0"], 2, 2);
    assert!(group.run(20).unreachable.is_empty());
    assert_eq!(group.cut, ["a", "b"]);
}

#[test]
fn only_a_deletion_with_participants_is_a_cut() {
    let mut group = serving();
    group.report("a", bridge(0));
    group.set_desired(0);

    group.run(250);
    assert_eq!(group.deleted.len(), 2);
    assert_eq!(group.cut, ["b"]);
}

#[test]
fn first_start_during_a_scheduled_period_keeps_the_machines() {
    let period = serde_json::json!({
        "name": "day", "dayOfWeek": [0, 1, 2, 3, 4, 5, 6], "startHour": 0, "endHour": 0,
        "scalingOptions": {"desiredCount": 2},
    });
    let mut group = Group::new(CLOUD, 1).with(true, &["a", "b", "c", "d", "e"].map(|id| (id, bridge(300))));
    group.model.schedule = serde_json::from_value(serde_json::json!({"enabled": true, "periods": [period]})).unwrap();

    group.run(30);
    assert_eq!(group.state.scaling.period.as_deref(), Some("day"));
    assert!(group.stopping().is_empty());
}

#[test]
fn changed_configuration_replaces_nothing_but_outdated_machines_leave_first() {
    let mut group = serving();
    assert!(!group.state.machines["a"].is_outdated(group.image));

    group.image = "new";
    group.run(10);
    assert!(group.launches.is_empty());

    group.set_desired(4);
    group.run(1);
    group.join(&["id-0", "id-1"], 2, 2);
    group.set_desired(2);
    group.run(1);
    assert_eq!(group.stopping(), ["a", "b"]);
}

#[test]
fn current_bridge_that_lacks_a_shard_leaves_before_outdated_ones() {
    let mut group = serving();
    group.image = "new";
    group.set_desired(3);
    group.run(1);
    group.join(&["id-0"], 2, 3);

    group.set_desired(2);
    group.run(1);
    assert_eq!(group.stopping(), ["id-0"]);
}

#[test]
fn replacement_waits_for_each_new_bridge_to_join_all_shards() {
    let mut group = serving();
    group.state.replace_all();
    group.run(5);
    group.join(&["id-0"], 2, 3);
    group.run(60);
    assert!(group.stopping().is_empty());

    group.join(&["id-0"], 3, 3);
    group.restart();
    group.run(3);
    assert!(group.stopping().is_empty(), "the new bridge may still crash");
    group.run(3);
    assert_eq!(group.stopping(), ["a"]);

    group.join(&["id-1"], 3, 3);
    group.run(60);
    assert_eq!(group.stopping(), ["a", "b"]);
    assert_eq!((group.launches.len(), group.deleted.len()), (2, 0));
}

#[test]
fn replacement_after_the_loss_of_a_shard_is_gradual_and_leaves_room_to_scale_up() {
    let mut group = serving();
    group.join(&["a", "b"], 1, 2);
    group.model.options.max = 2;
    group.state.replace_all();
    assert_eq!(group.run(1).limit, Some(Limit::NoRoomToReplace));

    group.model.options.max = 4;
    group.run(1);
    group.join(&["id-0"], 2, 2);
    assert!(group.run(30).failed.is_empty());
    assert_eq!((group.stopping(), group.launches.len()), (vec!["a"], 1));
}

#[test]
fn idle_replacements_cause_no_scale_down_while_the_old_bridges_carry_the_calls() {
    let mut group = serving();
    group.model.autoscale = true;
    group.state.replace_all();
    for id in ["id-0", "id-1"] {
        group.run(6);
        group.join(&[id], 2, 2);
    }

    group.run(60);
    assert_eq!(group.stopping(), ["a", "b"]);
    assert_eq!(group.state.scaling.desired, Some(2));
}

#[test]
fn replacement_can_be_repeated_when_no_bridge_works() {
    let mut group = serving();
    group.join(&["a", "b"], 0, 2);

    for (id, joined) in [("id-0", 0), ("id-1", 2)] {
        assert!(group.stopping().is_empty());
        group.state.replace_all();
        group.run(3);
        assert!(group.cloud.contains_key(id));

        group.join(&[id], joined, 2);
        group.run(10);
    }
    assert!(group.stopping().contains(&"a"));
}

#[test]
fn replacement_waits_for_a_recording_without_further_launches() {
    let mut group = recorders(CLOUD, &[("a", recorder(Busy::Busy))]);
    group.run(5);
    group.state.replace_all();
    group.run(1);
    group.report("id-0", recorder(Busy::Idle));
    group.run(600);
    assert!(group.stopping().is_empty());

    group.report("a", recorder(Busy::Idle));
    group.run(5);
    assert_eq!((group.stopping(), group.launches.len()), (vec!["a"], 1));
}
