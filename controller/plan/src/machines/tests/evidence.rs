//! Tests that nothing irreversible happens without evidence, and that instances which do not work are replaced.

use super::*;

#[test]
fn dead_instance_leaves_before_a_working_one_even_if_it_is_protected() {
    for (protected, stopping) in [(None, vec!["dead"]), (Some(time(99)), vec![])] {
        let mut group = Group::new(CLOUD, 2).with(true, &[("dead", bridge(9)), ("works", bridge(0))]);
        group.run(3);
        group.state.machines.get_mut("dead").unwrap().protected_until = protected;
        group.report("dead", Report::default());
        group.set_desired(1);
        group.run(2);
        assert_eq!(group.stopping(), stopping);
    }
}

#[test]
fn dead_instance_is_shut_down_once_its_replacement_works() {
    let bridges = Group::new(CLOUD, 1).with(true, &[("a", bridge(0))]);
    for mut group in [bridges, recorders(CLOUD, &[("a", recorder(Busy::Idle))])] {
        group.run(3);
        let working = std::mem::take(&mut group.sidecars.get_mut("a").unwrap().0);
        assert_eq!(group.run(8).failed, ["a"]);
        assert_eq!((group.launches.len(), group.stopping().len()), (1, 0));
        group.report("id-0", working);
        group.run(2);
        assert!(group.sidecars["a"].1, "the sidecar has received the command");
    }
}

#[test]
fn machines_that_no_list_shows_are_reported_and_deleted_or_counted() {
    for (delete, launches, deleted) in [(true, 2, 1), (false, 1, 0)] {
        let mut group = Group::new(Provider { delete, ..CLOUD }, 1);
        (group.wrong_list, group.model.options.max) = (true, 1);
        group.run(3);
        group.report("id-0", bridge(0));
        assert_eq!(group.run(10).unlisted, ["id-0"]);
        group.set_desired(0);
        group.run(2);
        group.confirm("id-0");
        group.sidecars.clear();
        group.set_desired(1);
        group.run(12);
        assert_eq!((group.launches.len(), group.deleted.len()), (launches, deleted));
    }
}

/// Returns a group whose only machine was in no list, and fell silent right after it received the shutdown command.
fn with_unlisted_stopping_machine(participants: u64) -> Group {
    let mut group = Group::new(CLOUD, 1);
    group.wrong_list = true;
    group.run(2);

    group.report("id-0", bridge(participants));
    group.set_desired(0);
    group.run(2);
    assert!(group.sidecars.remove("id-0").unwrap().1, "the sidecar has received the command");
    group
}

/// Returns a group whose controller was killed before it stored the result of deleting an unlisted machine.
fn with_interrupted_deletion() -> Group {
    let mut group = with_unlisted_stopping_machine(0);
    group.confirm("id-0");
    group.step();
    assert!(group.deleted.remove("id-0").is_some());

    group.minute += 10;
    group.restart();
    group
}

#[test]
fn successor_completes_the_deletion_of_a_machine_that_no_list_has_shown() {
    let mut group = with_interrupted_deletion();
    for _ in 0..3 {
        assert_eq!(group.step().unlisted, [""; 0]);
    }

    assert!(group.deleted.contains_key("id-0"), "only the provider's response shows that the machine is gone");
    assert_eq!(group.events.last(), Some(&Event::Removed { id: "id-0".to_owned() }));
    assert!(group.state.machines.is_empty());
}

#[test]
fn successor_reports_an_unlisted_machine_that_it_fails_to_delete() {
    let mut group = with_interrupted_deletion();
    group.outcome = Some(CallOutcome::Refused);

    let summary = group.run(5);
    assert_eq!(summary.unlisted, ["id-0"]);
    assert_eq!(summary.undeletable, ["id-0"]);
}

#[test]
fn successor_does_not_act_on_a_confirmation_that_reports_contradicted() {
    let mut group = with_unlisted_stopping_machine(9);
    group.confirm("id-0");
    group.step();
    group.restart();

    assert_eq!(group.run(60).unlisted, ["id-0"]);
    assert!(group.deleted.is_empty());
}

#[test]
fn list_corrects_the_id_that_a_launch_script_printed() {
    let mut group = Group::new(CLOUD, 1);
    group.outcome = Some(CallOutcome::Done("created".to_owned()));
    group.run(5);
    assert!(group.state.machines.keys().eq(["id-0"]));
}

#[test]
fn machine_with_two_recorders_is_deleted_after_both_have_finished() {
    let mut group = recorders(CLOUD, &[("a", recorder(Busy::Idle))]);
    group.run(3);
    group.set_desired(0);
    group.run(1);
    group.sidecars.clear();
    group.report("a#1", recorder(Busy::Busy));
    group.report("a#2", recorder(Busy::Idle));
    group.run(2);
    group.confirm("a#2");
    group.run(600);
    group.report("a#1", recorder(Busy::Idle));
    group.run(10);
    assert!(group.deleted.is_empty());
    group.confirm("a#1");
    group.run(1);
    assert_eq!(group.deleted.len(), 1);
}

#[test]
fn sidecar_that_cannot_be_attributed_protects_machines_that_never_reported() {
    for has_fixed_id in [true, false] {
        let mut group = Group::new(CLOUD, 1);
        group.unattributed = !has_fixed_id;
        group.sidecars.extend(has_fixed_id.then(|| ("fixed".to_owned(), (bridge(30), false))));
        assert_eq!((group.run(600).undeletable.len(), group.deleted.len()), (6, 0));
        group.report("id-0", bridge(30));
        assert_eq!(group.run(2).count, 1, "a machine returns to service once its sidecar is corrected");
        assert!(!group.sidecars["id-0"].1);
    }
}

#[test]
fn single_false_message_shuts_nothing_down() {
    for participants in [0, 200] {
        let mut group = Group::new(CLOUD, 1).with(true, &[("a", bridge(participants))]);
        group.run(10);
        for is_confirmation in [true, false] {
            if is_confirmation {
                group.confirm("a");
            } else {
                group.observed.record_report("a", Some(bridge(0)), true, time(group.minute));
            }
            group.sidecars.clear();
            group.run(1);
            group.report("a", bridge(participants));
            group.run(5);
            assert!(group.state.machines["a"].shutdown.is_none() && group.state.machines["a"].confirmed.is_none());
        }
    }
}

#[test]
fn restored_backup_keeps_the_machines_that_were_added_since() {
    for provider in [CLOUD, SCRIPT] {
        let mut group = Group::new(provider, 1).with(true, &[("a", bridge(9))]);
        group.run(10);
        group = group.with(true, &[("b", bridge(9)), ("c", bridge(9))]);
        group.restart();
        assert_eq!((group.run(30).count, group.stopping().len()), (3, 0));
    }
}

#[test]
fn clock_step_neither_replaces_machines_nor_ends_a_drain() {
    for provider in [CLOUD, SCRIPT] {
        let mut group = Group::new(provider, 2).with(true, &[("a", bridge(1)), ("b", bridge(9))]);
        group.run(10);
        group.set_desired(1);
        group.run(5);
        group.minute += 600;
        let sidecars = std::mem::take(&mut group.sidecars);
        group.run(1);
        group.sidecars = sidecars;
        group.run(60);
        assert_eq!((group.launches.len(), group.deleted.len(), group.stopping()), (0, 0, vec!["a"]));
    }
}

#[test]
fn only_machine_is_replaced_if_it_hangs() {
    for (max, launched_after) in [(2, 5), (1, 2 * 240 + 5)] {
        let mut group = Group::new(CLOUD, 1).with(true, &[("a", bridge(1))]);
        group.model.options.max = max;
        group.run(10);
        group.sidecars.clear();
        group.run(launched_after);
        assert_eq!(group.launches, [10 + launched_after]);
        group.report("id-0", bridge(1));
        group.run(250);
        assert!(group.cloud.keys().eq(["id-0"]));
    }
}

#[test]
fn next_availability_domain_is_tried_without_a_delay() {
    let mut group = Group::new(SCRIPT, 1);
    group.outcome = Some(CallOutcome::NoCapacity);
    group.run(15);
    assert_eq!(group.launches, [2, 3, 4, 5, 6, 7, 12, 13, 14]);
}

/// Returns a group whose only machine `a` runs an idle recorder, and another one with this ID and state.
fn with_second_recorder(id: &str, report: Report) -> Group {
    let mut group = recorders(Provider { adopts: true, ..CLOUD }, &[("a", recorder(Busy::Idle))]);
    group.run(3);
    group.sidecars.clear();
    group.report("a#5", recorder(Busy::Idle));
    group.report(id, report);
    group.run(4);
    group
}

#[test]
fn recording_of_a_silent_or_unmatched_sidecar_protects_the_machine() {
    for id in ["a#1", "other"] {
        let mut group = with_second_recorder(id, recorder(Busy::Busy));
        assert!(group.stopping().is_empty(), "{id}");
        group.sidecars.remove("a#1");
        group.set_desired(0);
        group.run(8);
        assert_eq!(group.stopping(), ["a"]);
        group.confirm("a#5");
        group.run(20);
        assert!(group.deleted.is_empty(), "{id}");
    }
}

#[test]
fn state_of_two_recorders_does_not_depend_on_the_order_of_their_reports() {
    for id in ["a#1", "a#9"] {
        assert_eq!(with_second_recorder(id, recorder(Busy::Busy)).step().busy, 1);
        assert_eq!(with_second_recorder(id, recorder(Busy::Expired)).stopping(), ["a"]);
        assert_eq!(with_second_recorder(id, Report::default()).run(4).failed, ["a"]);
    }
}

#[test]
fn machine_that_reports_its_name_under_a_cloned_id_is_not_deleted() {
    let mut group = Group::new(CLOUD, 2).with(true, &[("a", bridge(0))]);
    group.run(4);
    let clone = Identity { instance_id: "a".into(), name: Some(group.cloud["id-0"].name.clone()), address: None };
    for _ in 0..25 {
        group.observed.record_poll("a", &clone, &Timeouts::default(), time(group.minute));
        group.step();
    }
    assert_eq!(group.step().undeletable, ["id-0"]);
}

#[test]
fn empty_failed_bridge_makes_room_before_one_in_use() {
    let unhealthy = |participants| Report { healthy: Some(false), ..bridge(participants) };
    let mut group = Group::new(CLOUD, 2).with(true, &[("a", unhealthy(0)), ("b", unhealthy(80))]);
    group.model.options.max = 2;
    group.run(12);
    assert!(group.deleted.contains_key("a") && group.stopping().is_empty());
}

#[test]
fn maximum_from_a_backup_shuts_down_no_machine_in_use() {
    let mut group = Group::new(CLOUD, 0).with(true, &[("a", bridge(0)), ("b", bridge(5)), ("c", bridge(9))]);
    group.model.options.max = 0;
    group.run(10);
    group.restart();
    assert!(group.run(10).why.contains("maxDesired (0)"));
    assert!(group.deleted.keys().eq(["a"]) && group.stopping().is_empty());
    group.model.options.max = 1;
    group.set_desired(1);
    group.run(2);
    assert_eq!(group.stopping(), ["b"]);
}

#[test]
fn machine_that_confirms_and_deletes_itself_is_removed_after_two_lists() {
    let mut group = Group::new(CLOUD, 1).with(true, &[("a", bridge(5))]);
    group.run(3);
    group.set_desired(0);
    group.run(3);
    group.confirm("a");
    group.sidecars.clear();
    group.cloud.clear();
    group.run(2);
    assert!(group.state.machines.is_empty());
}
