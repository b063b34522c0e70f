use super::*;

fn group(name: &str) -> FullGroup {
    FullGroup {
        name: name.to_owned(),
        kind: GroupKind::Jvb,
        environment: "meet".to_owned(),
        region: "europe".to_owned(),
        scheduler: true,
        scheduled: false,
        min: 2,
        max: 6,
        desired: 4,
    }
}

fn request(direction: Direction, options: OptionsSpec) -> FullRequest {
    let (environment, region) = ("meet".to_owned(), "europe".to_owned());
    FullRequest { environment, region, kind: GroupKind::Jvb, direction, options }
}

fn desired(count: i32) -> OptionsSpec {
    OptionsSpec { desired_count: Some(count), ..OptionsSpec::default() }
}

/// Applies a request to a single group, and returns its (min, max, desired).
fn scale_one_group(direction: Direction, options: OptionsSpec) -> (i32, i32, i32) {
    let plan = full_scaling(&request(direction, options), &[group("a")]);
    assert_eq!(plan.changes.len(), 1);
    (plan.changes[0].min, plan.changes[0].max, plan.changes[0].desired)
}

#[test]
fn up_only_raises_and_down_only_lowers() {
    assert_eq!(scale_one_group(Direction::Up, desired(5)), (2, 6, 5));
    assert_eq!(scale_one_group(Direction::Up, desired(3)), (2, 6, 4));
    assert_eq!(scale_one_group(Direction::Down, desired(3)), (2, 6, 3));
    assert_eq!(scale_one_group(Direction::Down, desired(5)), (2, 6, 4));
}

#[test]
fn bounds_are_widened_to_include_the_desired_count() {
    assert_eq!(scale_one_group(Direction::Up, desired(9)), (2, 9, 9));
    assert_eq!(scale_one_group(Direction::Down, desired(1)), (1, 6, 1));
    let bounds = OptionsSpec { min_desired: Some(5), max_desired: Some(3), ..OptionsSpec::default() };
    assert_eq!(scale_one_group(Direction::Up, bounds), (4, 4, 4));
}

#[test]
fn type_region_and_environment_must_all_match() {
    let mut others = vec![group("type"), group("region"), group("environment")];
    others[0].kind = GroupKind::Jigasi;
    others[1].region = "asia".to_owned();
    others[2].environment = "stage".to_owned();
    assert_eq!(full_scaling(&request(Direction::Up, desired(9)), &others), FullPlan::default());
    let mut same = group("same");
    (same.region, same.environment) = (same.region.to_uppercase(), same.environment.to_uppercase());
    assert_eq!(full_scaling(&request(Direction::Up, desired(9)), &[same]).changes.len(), 1, "matching ignores case");
}

#[test]
fn groups_without_scheduler_are_ignored_and_scheduled_groups_are_listed_as_skipped() {
    let mut groups = vec![group("a"), group("off"), group("own"), group("b")];
    groups[1].scheduler = false;
    groups[2].scheduled = true;
    let plan = full_scaling(&request(Direction::Up, desired(5)), &groups);
    assert_eq!(plan.changes.iter().map(|change| change.name.as_str()).collect::<Vec<_>>(), ["a", "b"]);
    let response = respond(plan, 1);
    let wanted = serde_json::json!({"groupsToBeUpdated": 2, "groupsUpdated": 1,
        "skippedGroups": [{"name": "own", "reason": "Group uses scheduled scaling"}]});
    assert_eq!(serde_json::to_value(&response).unwrap(), wanted);
}

#[test]
fn response_omits_an_empty_list_of_skipped_groups() {
    let response = respond(full_scaling(&request(Direction::Up, desired(5)), &[group("a")]), 1);
    assert_eq!(serde_json::to_string(&response).unwrap(), r#"{"groupsToBeUpdated":1,"groupsUpdated":1}"#);
}

#[test]
fn override_keeps_options_that_the_request_omits() {
    let options = OptionsSpec {
        desired_count: Some(5),
        scale_up_threshold: Some(0.7),
        scale_period: Some(90),
        ..OptionsSpec::default()
    };
    let plan = full_scaling(&request(Direction::Up, options), &[group("a")]);
    let mut spec = GroupSpec {
        scaling: Some(ScalingSpec {
            scale_up_threshold: Some(0.6),
            scale_down_threshold: Some(0.2),
            enable_auto_scale: Some(false),
            ..ScalingSpec::default()
        }),
        tags: [("tier".to_owned(), "one".to_owned())].into(),
        ..GroupSpec::default()
    };
    plan.changes[0].write("2026-11-21T08:00:00Z", &mut spec);
    assert_eq!((spec.min_desired, spec.max_desired), (Some(2), Some(6)));
    assert_eq!(spec.desired, Some(DesiredOverride { count: 5, said_at: "2026-11-21T08:00:00Z".to_owned() }));
    let scaling = spec.scaling.unwrap();
    assert_eq!((scaling.scale_up_threshold, scaling.scale_down_threshold), (Some(0.7), Some(0.2)));
    assert_eq!(scaling.scale_period, Some(TimeText("90s".to_owned())));
    assert_eq!(scaling.enable_auto_scale, Some(false));
    assert_eq!(spec.tags.len(), 1);
    // A request with only a count adds no scaling options to the override.
    let plan = full_scaling(&request(Direction::Down, desired(3)), &[group("a")]);
    let mut spec = GroupSpec::default();
    plan.changes[0].write("now", &mut spec);
    assert_eq!(spec.scaling, None);
}

fn respond(plan: FullPlan, written: usize) -> FullScalingResponse {
    FullScalingResponse {
        groups_to_be_updated: plan.changes.len(),
        groups_updated: written,
        skipped_groups: plan.skipped,
    }
}
