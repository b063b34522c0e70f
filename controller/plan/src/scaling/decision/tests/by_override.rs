use super::*;

#[test]
fn override_applies_once_and_load_scales_from_there() {
    let mut group = Group::new(bridges(), 3);
    let decision = group.run_script("load=0.9 says=5 0:5Override");
    assert_eq!((reasons(&decision), decision.state.applied_override.as_deref()), (vec!["DesiredTaken"], Some("+")));
    // An override starts the grace period. After the grace period, load can change the count again.
    group.run_script("7:5 8:6Up load=0.1 16:5Down 24:4Down");
}

#[test]
fn new_override_with_the_same_count_is_applied() {
    let mut group = Group::new(bridges(), 3);
    assert_eq!(reasons(&group.run_script("says=3 0:3")), ["DesiredTaken"]);
    // The new override also restarts the grace period.
    group.run_script("load=0.9 7:3 says=3 7:3 14:3 15:4Up");
}

#[test]
fn override_is_clamped_to_the_bounds() {
    let mut group = Group::new(bridges(), 3);
    let decision = group.run_script("says=9 0:6Override");
    assert_eq!(decision.notes[0].text, "jvb: override of 9, limited to between 2 and 6: from 3 to 6");
    group.run_script("says=0 1:2Override");
}

#[test]
fn removing_an_override_changes_nothing() {
    let mut group = Group::new(bridges(), 3);
    group.run_script("says=5 0:5Override");
    let removed_override = group.model.count_override.take();
    group.run_script("1:5");
    group.model.count_override = removed_override;
    assert!(group.run_script("2:5").notes.is_empty());
}

#[test]
fn new_group_applies_an_override_immediately() {
    let mut group = Group::new(bridges(), 0);
    group.state = ScalingState::default();
    group.run_script("says=4 0:4Override");
}
