use super::*;

fn scheduled(smooth: Option<&str>, periods: &[PeriodSpec], desired: i32) -> Group {
    let mut group = Group::new(bridges(), desired);
    group.model.schedule = schedule(smooth, periods);
    group
}

/// Returns a period from 09:00 to 17:00 with the given desired count.
fn work(count: i32) -> PeriodSpec {
    period("day", 9, 17, number(count))
}

/// Returns a period from 20:00 to 06:00 with a maximum of 3.
fn night() -> PeriodSpec {
    period("night", 20, 6, OptionsSpec { max_desired: Some(3), ..OptionsSpec::default() })
}

#[test]
fn period_sets_its_count_and_restores_the_previous_one() {
    let mut group = scheduled(None, &[work(5)], 3);
    let decision = group.run_script("59:3 60:5Schedule");
    assert_eq!(decision.notes, [Note::normal("SchedulePeriod", "jvb: scheduled period 'day' started: from 3 to 5",)]);
    assert_eq!((decision.state.period.as_deref(), decision.state.base), (Some("day"), Some(3)));
    // The period's count is applied only once, when the period starts. Load can change the count again after the grace
    // period.
    assert!(group.run_script("61:5 66:5").notes.is_empty());
    let decision = group.run_script("load=0.9 67:5 68:6Up 540:3Schedule");
    assert_eq!((decision.state.period, decision.state.base), (None, None));
}

#[test]
fn period_without_a_count_keeps_the_current_one() {
    let bounds = OptionsSpec { min_desired: Some(1), max_desired: Some(10), ..OptionsSpec::default() };
    let mut group = scheduled(None, &[period("day", 9, 17, bounds)], 3);
    let decision = group.run_script("60:3");
    assert_eq!((decision.options.min, decision.options.max, decision.state.base), (1, 10, None));
    // The count is also kept when the period ends.
    group.run_script("load=0.9 68:4Up load=0.45 540:4");
}

#[test]
fn group_options_changed_during_a_period_are_kept() {
    let three_at_once = OptionsSpec { scale_up_quantity: Some(3), ..number(5) };
    let mut group = scheduled(None, &[period("day", 9, 17, three_at_once)], 3);
    group.run_script("60:5Schedule");
    group.model.options.down_quantity = 2;
    for (script, quantities) in [("61:5", (3, 2)), ("540:3Schedule", (1, 2))] {
        let options = group.run_script(script).options;
        assert_eq!((options.up_quantity, options.down_quantity), quantities, "{script}");
    }
}

#[test]
fn base_count_is_kept_across_adjacent_periods() {
    let without = |name, start, end| period(name, start, end, OptionsSpec::default());
    let periods = [period("morning", 9, 12, number(6)), period("noon", 12, 14, number(4)), without("late", 14, 16)];
    let mut group = scheduled(None, &periods, 3);
    assert_eq!(group.run_script("60:6Schedule 240:4Schedule").state.base, Some(3));
    // A period that sets no count restores the count from before the first period.
    assert_eq!(group.run_script("360:3Schedule").state.base, None);
    // When the noon period ends, the count of 4 that load caused in the morning is restored, not the original count of
    // 3.
    let periods = [without("morning", 9, 12), period("noon", 12, 14, number(6))];
    scheduled(None, &periods, 3).run_script("60:3 load=0.9 68:4Up load=0.45 240:6Schedule 360:4Schedule");
}

#[test]
fn disabling_the_schedule_ends_the_active_period() {
    let mut group = scheduled(None, &[work(5)], 3);
    group.run_script("60:5Schedule");
    group.model.scheduler = false;
    assert_eq!(group.run_script("61:3Schedule").state.period, None);
}

#[test]
fn edited_period_applies_immediately_and_starts_the_grace_period() {
    let mut group = scheduled(None, &[work(5)], 3);
    group.run_script("60:5Schedule 100:5");
    group.model.schedule = schedule(None, &[work(4)]);
    let decision = group.run_script("101:4Schedule load=0.9 107:4 110:5Up");
    assert_eq!((decision.state.period.as_deref(), decision.state.base), (Some("day"), Some(3)));
    // If the status is from an earlier release and lacks the period's options, the period counts as unchanged.
    group.state.period_options = None;
    assert!(group.run_script("load=0.45 118:5").notes.is_empty());
}

#[test]
fn load_is_ignored_during_the_grace_period_of_a_schedule_change() {
    let mut group = scheduled(None, &[work(5)], 3);
    group.model.grace_until = Some(at(8));
    group.run_script("load=0.9 0:3 7:3 8:4Up");
}

#[test]
fn period_can_inhibit_scale_down() {
    let mut show = period("show", 9, 10, OptionsSpec::default());
    show.inhibit_scale_down = true;
    let mut group = scheduled(None, &[show], 5);
    assert_eq!(group.run_script("load=0.01 60:5 70:5 119:5").why, "the scheduled period inhibits scale-down");
    // Scale-up is still allowed.
    group.run_script("load=0.9 119:6Up load=0.01 120:6 128:5Down");
}

#[test]
fn smoothing_scales_down_in_steps_and_up_immediately() {
    let mut group = scheduled(Some("20m"), &[work(6)], 2);
    let decision = group.run_script("60:6Schedule 540:6");
    assert_eq!(decision.notes[0].text, "jvb: scheduled period 'day' ended: from 6 down to 2 within 20m");
    let decision = group.run_script("544:6 545:5Schedule 550:4Schedule 555:3Schedule 559:3");
    assert_eq!(decision.state.base, Some(2), "the base count is kept during the ramp");
    let decision = group.run_script("560:2Schedule");
    assert_eq!((decision.state.base, decision.state.ramp), (None, None));
    // A ramp whose duration elapsed between two decisions is complete. A period boundary that does not change the count
    // starts no ramp.
    scheduled(Some("20m"), &[work(6)], 2).run_script("60:6Schedule 540:6 1100:2Schedule");
    let decision = scheduled(Some("20m"), &[work(3)], 3).run_script("60:3");
    assert_eq!(decision.notes[0].text, "jvb: scheduled period 'day' started: unchanged at 3");
    assert_eq!(decision.state.ramp, None);
}

#[test]
fn smoothing_also_lowers_the_maximum_in_steps() {
    // Without a ramp the maximum applies immediately. The period's end raises the maximum, but not the count.
    scheduled(None, &[night()], 5).run_script("720:3Schedule 1320:3");
    let mut group = scheduled(Some("30m"), &[night()], 5);
    for (script, max) in [("720:5", 5), ("735:4Schedule", 4), ("750:3Schedule", 3)] {
        assert_eq!(group.run_script(script).options.max, max, "{script}");
    }
}

#[test]
fn override_cancels_a_ramp_and_lasts_until_the_period_ends() {
    let mut group = scheduled(Some("20m"), &[work(6)], 2);
    let decision = group.run_script("60:6Schedule 540:6 says=5 541:5Override 548:5 600:5");
    assert_eq!((decision.state.ramp, decision.state.base), (None, None));
    scheduled(None, &[work(5)], 3).run_script("60:5Schedule says=6 100:6Override 540:3Schedule");
}

#[test]
fn high_load_cancels_a_ramp_and_low_load_can_outpace_it() {
    let mut group = scheduled(Some("60m"), &[work(6)], 2);
    let decision = group.run_script("60:6Schedule 540:6 555:5Schedule 556:5 load=0.9 557:6Up");
    assert_eq!((decision.state.ramp, decision.state.base), (None, None));
    let faster = "60:6Schedule 540:6 load=0.01 548:5Down 556:4Down 564:3Down 572:2Down";
    scheduled(Some("60m"), &[work(6)], 2).run_script(faster);
}

#[test]
fn load_scales_down_stepwise_while_the_maximum_ramps_down() {
    let mut group = scheduled(Some("60m"), &[night()], 9);
    group.model.options.max = 10;
    // The count does not drop straight to 3.
    assert_eq!(group.run_script("load=0.01 720:9 728:8Down").options.max, 9);
    group.run_script("736:7Down 744:6Down 752:5Down 760:4Down 768:3Down 776:2Down");
}

#[test]
fn boundary_during_a_ramp_continues_from_the_current_count() {
    let periods = [work(6), period("late", 17, 18, number(4))];
    // The second period ends at 18:00, when the ramp from 6 to 4 is due to end. A new ramp then leads to the original
    // count.
    let script = "60:6Schedule 540:6 570:5Schedule 600:5 630:4Schedule 659:3Schedule 660:2Schedule";
    scheduled(Some("60m"), &periods, 2).run_script(script);
}

#[test]
fn new_leader_resumes_periods_and_ramps() {
    use controller_api::GroupStatus;

    use crate::scaling::{read_state, write_state};
    let mut one = scheduled(Some("20m"), &[work(6)], 2);
    let mut other = scheduled(Some("20m"), &[work(6)], 2);
    for minutes in (0..700).step_by(3) {
        // The second group restores its state from the status before each decision.
        let mut status = GroupStatus::default();
        write_state(&other.state, &mut status);
        other.state = read_state(&status);
        assert_eq!(one.decide_at(minutes), other.decide_at(minutes), "minute {minutes}");
    }
}
