use super::*;
use crate::scaling::Basis;

#[test]
fn load_change_gives_a_reason_and_starts_the_grace_period() {
    let mut group = Group::new(bridges(), 3);
    let decision = group.run_script("load=0.825 0:4Up");
    assert_eq!(decision.why, "stress 0.825 ≥ 0.6 for 2 periods");
    assert_eq!(decision.notes, [Note::normal("ScaledUp", "jvb: stress 0.825 ≥ 0.6 for 2 periods: from 3 to 4")]);
    assert_eq!(decision.change.unwrap().periods.len(), 2);
    let decision = group.run_script("7:4");
    assert_eq!(decision.why, "load is ignored until 2026-11-23T08:08:00Z");
    assert!(decision.notes.is_empty());
    // The end time of the grace period is exclusive.
    group.run_script("8:5Up");
}

#[test]
fn missing_reports_prevent_scale_down_with_a_reason() {
    let why = |desired, script| Group::new(bridges(), desired).run_script(script).why;
    assert_eq!(why(5, "load= 0:5 50:5 100:5"), "a period has no reports: load is ignored");
    // Reports from fewer than half of the instances can cause a scale-up, but not a scale-down.
    assert_eq!(why(5, "load=0.01 reporting=2 0:5"), "fewer than half of the instances report: not scaling down");
    Group::new(bridges(), 5).run_script("load=0.01 reporting=3 0:4Down");
    Group::new(bridges(), 5).run_script("load=0.9 reporting=1 0:6Up");
    // An empty group scales up to its minimum.
    assert_eq!(why(0, "load= 0:2Bounds count=0 1:2"), "there is no instance yet");
}

#[test]
fn load_is_ignored_until_the_desired_count_is_reached() {
    Group::new(bridges(), 3).run_script("load=0.9 count=2 2:3 count=4 4:3 count= 9:4Up");
    // Each decision makes only one change.
    Group::new(bridges(), 1).run_script("count=2 load=0.9 0:2Bounds 1:3Up");
}

#[test]
fn changed_bounds_clamp_the_desired_count() {
    let mut group = Group::new(bridges(), 4);
    group.model.options.max = 3;
    assert_eq!(reasons(&group.run_script("0:3Bounds")), ["BoundsMoved"]);
    // The minimum takes precedence over a lower maximum. A change of bounds starts no grace period.
    group.model.options.min = 9;
    assert_eq!(group.run_script("1:9Bounds").state.grace_until, None);
}

#[test]
fn disabled_autoscaling_ignores_load_but_applies_overrides() {
    let mut group = Group::new(bridges(), 3);
    group.model.autoscale = false;
    assert_eq!(group.run_script("load=0.9 0:3").why, "autoscaling is off");
    group.run_script("says=5 1:5Override");
}

#[test]
fn group_without_state_keeps_its_current_count() {
    for (count, wanted) in [(0, 2), (4, 4), (9, 6)] {
        let mut group = Group::new(bridges(), 0);
        group.state = ScalingState::default();
        let decision = group.run_script(&format!("count={count} load= 0:{wanted}"));
        assert!(decision.notes.is_empty(), "the initial count is not a change");
    }
}

fn recorders(spares: i32) -> GroupModel {
    GroupModel {
        kind: GroupKind::Jibri,
        basis: Basis::Availability,
        spares: Some(spares),
        options: Options { min: spares, max: 6, up_threshold: 1.0, down_threshold: 2.0, ..bridges().options },
        ..bridges()
    }
}

#[test]
fn desired_count_is_busy_recorders_plus_spares() {
    let mut group = Group::new(recorders(2), 2);
    for part in ["0:2", "busy=1 1:3Up", "busy=3 2:5Up", "busy=9 3:6Up", "busy=1 4:3Down", "busy=0 5:2Down"] {
        assert!(group.run_script(part).notes.is_empty(), "following the busy count publishes no events");
    }
    assert_eq!(group.run_script("busy=5 6:6Up").why, "5 busy and 2 spare, limited to 6");
    // A group without spares can be empty.
    Group::new(recorders(0), 0).run_script("0:0 busy=1 1:1Up");
    // Spares are added even during the grace period, so that the next recording need not wait. They are removed only
    // after the grace period.
    Group::new(recorders(1), 1).run_script("says=4 0:4Override 7:4 busy=4 7:5Up busy=0 7:5 8:1Down");
}

#[test]
fn scheduled_period_keeps_more_spares_ready() {
    let mut lesson = period("lesson", 9, 10, number(5));
    let with = |smooth, lesson: &PeriodSpec| {
        let mut group = Group::new(recorders(1), 1);
        group.model.schedule = schedule(smooth, std::slice::from_ref(lesson));
        group
    };
    // The spares are kept when the period ends. Within one decision, the schedule lowers the count from 5 to 1, and 4
    // busy recorders plus 1 spare raise it to 5 again.
    with(None, &lesson).run_script("60:5Schedule 119:5 busy=4 120:5");
    // If a change has several causes, the first is reported. Here the schedule lowers the count to 1, and then 2 busy
    // recorders plus 1 spare raise it to 3.
    with(None, &lesson).run_script("60:5Schedule busy=2 120:3Schedule");
    lesson.inhibit_scale_down = true;
    with(None, &lesson).run_script("59:1 60:5Schedule 70:5 119:5 busy=5 119:6Up busy=0 119:6 120:1Schedule 130:1");
    // At minute 135, the ramp is a quarter of the way from 6 to 1, and the grace period has ended.
    let lesson = period("lesson", 9, 10, number(6));
    with(Some("60m"), &lesson).run_script("60:6Schedule 120:6 135:5Schedule 150:4Schedule 180:1Schedule");
}

#[test]
fn grace_period_ends_on_a_whole_second() {
    let mut model = bridges();
    model.count_override = Some((4, "one".to_owned()));
    let state = ScalingState { desired: Some(3), ..ScalingState::default() };
    let now = at(0) + SignedDuration::from_millis(250);
    let decision = decide_unguarded(&ScalingInput {
        model: &model,
        step: Step::Fixed,
        state: &state,
        count: 3,
        busy: 0,
        samples: &[],
        now,
    });
    assert_eq!(decision.state.grace_until, Some("2026-11-23T08:08:01Z".parse().unwrap()));
}

#[test]
fn zero_quantity_disables_scaling_in_one_direction_only() {
    let mut group = Group::new(bridges(), 4);
    group.model.options.down_quantity = 0;
    // The blocked scale-down starts no grace period.
    group.run_script("load=0.1 0:4 load=0.9 1:5Up");
    group.model.options.up_quantity = 0;
    group.run_script("60:5");
    // The same with fixed spares: the count stays at 5, although 1 busy plus 1 spare would suffice.
    group.model.spares = Some(1);
    group.model.options.up_quantity = 1;
    group.run_script("busy=1 120:5 busy=5 121:6Up");
}
