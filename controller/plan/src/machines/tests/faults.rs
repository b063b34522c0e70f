//! Tests of unusual machines, sidecars and scripts.

use super::*;

#[test]
fn working_machines_are_not_shut_down_in_favour_of_dead_ones() {
    for power in [Power::Stopped, Power::Running] {
        let mut group =
            Group::new(CLOUD, 2).with(false, &["a", "b", "v", "w", "x", "y", "z"].map(|id| (id, bridge(1))));
        group.sidecars.retain(|id, _| id.as_str() < "c");
        group.cloud.values_mut().skip(2).for_each(|listed| listed.power = power);
        group.run(60);
        assert!(group.stopping().iter().all(|id| *id > "c"), "{:?}", group.state);
        assert_eq!(group.state.scaling.desired, Some(if power == Power::Stopped { 2 } else { 6 }));
    }
}

#[test]
fn recording_survives_a_failed_status_request() {
    let mut group = recorders(CLOUD, &[("a", recorder(Busy::Idle))]);
    group.run(3);
    group.set_desired(0);
    group.run(1);
    group.sidecars.get_mut("a").unwrap().0 = recorder(Busy::Busy);
    group.run(300);
    group.sidecars.get_mut("a").unwrap().0 = Report::default();
    group.run(239);
    assert!(group.deleted.is_empty());
    group.run(1);
    assert_eq!(group.deleted.len(), 1);
}

#[test]
fn script_that_always_fails_stops_at_the_maximum_until_a_reset() {
    let mut group = Group::new(SCRIPT, 1);
    group.outcome = Some(CallOutcome::Uncertain);
    assert_eq!(group.run(24 * 60).limit, Some(Limit::Maximum(6)));
    assert_eq!(group.launches.len(), 3 + 6);
    group.state.clear_failed_starts();
    group.run(1);
    assert_eq!((group.launches.len(), group.state.size()), (10, 1));
}

#[test]
fn failing_deletion_is_reported_and_given_up_without_a_list() {
    let mut group = Group::new(Provider { delete: true, ..SCRIPT }, 1);
    group.run(3);
    group.sidecars.insert("id-0".to_owned(), (bridge(0), false));
    group.outcome = Some(CallOutcome::Uncertain);
    group.set_desired(0);
    assert_eq!(group.run(30).undeletable, ["id-0"]);
    group.run(60);
    assert_eq!(group.state.size(), 0);
}

#[test]
fn idle_machine_that_ends_without_an_acknowledgement_is_not_lost() {
    let mut group = Group::new(SCRIPT, 1).with(false, &[("a", bridge(0))]);
    group.run(10);
    group.set_desired(0);
    group.run(2);
    group.sidecars.clear();
    group.run(6);
    assert_eq!(group.events.last(), Some(&Event::Removed { id: "a".to_owned() }));
}

#[test]
fn machine_whose_empty_instance_has_exited_is_deleted() {
    for (participants, deleted) in [(0, 1), (3, 0)] {
        let mut group = Group::new(CLOUD, 1).with(true, &[("a", bridge(participants))]);
        group.run(10);
        group.set_desired(0);
        group.run(2);
        group.sidecars.get_mut("a").unwrap().0 = Report::default();
        group.run(10);
        assert_eq!(group.deleted.len(), deleted);
    }
}

#[test]
fn recorders_that_start_unhealthy_are_launched_with_backoff() {
    let mut group = recorders(CLOUD, &[]);
    for _ in 0..12 * 60 {
        // The first report of each machine has no statistics.
        group
            .sidecars
            .values_mut()
            .for_each(|(report, _)| *report = Report { healthy: Some(false), ..recorder(Busy::Idle) });
        for id in group.cloud.keys() {
            group.sidecars.entry(id.clone()).or_default();
        }
        group.run(1);
    }
    assert!((10..25).contains(&group.launches.len()), "{:?}", group.launches);
}

#[test]
fn timeouts_start_again_if_the_clock_is_set_back() {
    let mut group = Group::new(CLOUD, 1);
    group.run(3);
    group.minute -= 600;
    group.run(20);
    assert_eq!(group.deleted.len(), 1);
}

#[test]
fn lists_from_before_the_end_of_a_slow_launch_do_not_remove_its_machine() {
    let mut group = Group::new(CLOUD, 1);
    group.state.begin_launch("slow", "", None, time(0));
    group.observed.launch_started("slow", false);
    group.run(20);
    group.observed.launch_finished("slow", CallOutcome::Done("a".to_owned()), time(group.minute));
    group.run(4);
    assert!(group.state.machines.contains_key("a") && group.launches.is_empty());
}

#[test]
fn working_replacements_end_the_backoff() {
    let mut group = Group::new(CLOUD, 3).with(true, &[("a", bridge(0)), ("b", bridge(0)), ("c", bridge(0))]);
    group.run(30);
    for id in ["a", "b", "c"] {
        group.report(id, Report { healthy: Some(false), ..bridge(0) });
    }

    for _ in 0..20 {
        group.run(1);
        (0..group.launches.len()).for_each(|number| group.report(&format!("id-{number}"), bridge(0)));
    }
    assert_eq!((group.launches.len(), group.stopping().len() + group.deleted.len()), (3, 3));
    assert_eq!(group.state.failed_starts, None);
}
