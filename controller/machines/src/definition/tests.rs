//! Tests of the groups file and of the conversion from jitsi-autoscaler's format.

use super::*;

fn group() -> Value {
    json!({
        "name": "Eu West/Bridges_1.a", "type": "jvb", "region": "FRA1", "cloud": "custom", "environment": "prod",
        "compartmentId": "", "enableAutoScale": true, "gracePeriodTTLSec": 300, "protectedTTLSec": 0,
        "scalingOptions": {"minDesired": 1, "maxDesired": 5, "desiredCount": 3, "scaleUpThreshold": 1, "scaleDownThreshold": 2},
    })
}

fn load(groups: &[Value]) -> Result<Vec<Definition>, String> {
    parse_file(json!({ "groupEntries": groups }).to_string().as_bytes(), &GroupDefaults::default())
}

fn with(field: &str, value: Value) -> Value {
    let mut group = group();
    group[field] = value;
    group
}

/// Like jitsi-autoscaler's sample files, the group has a lower-case type, reversed thresholds and an empty compartment.
#[test]
fn group_in_the_autoscaler_format_is_loaded() {
    let defaults = GroupDefaults { default_compartment_id: Some("ocid1.a".to_owned()), ..GroupDefaults::default() };
    let definition = load(&[group()]).unwrap().remove(0);
    assert_eq!((definition.kind(), definition.type_name.as_str()), (GroupKind::Jvb, "jvb"));
    assert_eq!((definition.cloud(), definition.region()), ("custom", "FRA1"));
    assert_eq!(definition.compartment_id(&defaults), "ocid1.a");
    let (model, findings) = definition.resolve(&defaults);
    assert_eq!((model.options.min, model.options.max, definition.initial_count, model.count_override), (1, 5, 3, None));
    assert_eq!((model.autoscale, model.launch, model.reconfigure), (true, false, false), "a missing flag is false");
    assert_eq!(findings.warnings[0].path, "scalingOptions.scaleDownThreshold");
    assert_eq!(serde_json::from_value::<Definition>(json!(definition)).unwrap(), definition);
}

#[test]
fn groups_file_may_be_in_utf8_or_utf16_only() {
    let text = json!({"groupEntries": [with("name", json!("brücke"))]}).to_string();
    let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let latin1: Vec<u8> = text.chars().map(|c| u8::try_from(c).unwrap()).collect();
    for bytes in [format!("\u{feff}{text}\r\n").into_bytes(), utf16] {
        assert_eq!(parse_file(&bytes, &GroupDefaults::default()).unwrap()[0].name, "brücke");
    }

    let error = parse_file(&latin1, &GroupDefaults::default()).unwrap_err();
    assert_eq!(error, "line 1 is not UTF-8 text; save the file as UTF-8");
}

#[test]
fn errors_in_the_groups_file_name_the_line_group_and_field() {
    for (invalid, expected) in [
        (group(), "name: another group has the same name"),
        (with("name", json!("a\nb")), r#"group "a\nb": name: must have 1 to 128 bytes"#),
        (with("type", json!("selenium-grid")), "type: Invalid type of instance; use one of JVB, jibri"),
        (with("cloud", Value::Null), "cloud: is required"),
        (with("region", json!("a\0")), "region: must not contain control characters"),
        (with("scalingOptions", json!({"minDesired": 1, "maxDesired": "x"})), "scalingOptions.maxDesired: Value must"),
        (json!(7), "groupEntries[1]: name: must have"),
    ] {
        let error = load(&[group(), invalid]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let error = |text: &str| parse_file(text.as_bytes(), &GroupDefaults::default()).unwrap_err();
    assert!(error("{\"groupEntries\":\n[,]}").contains("line 2 column 2"));
    let invalid =
        with("scalingOptions", json!({"minDesired": 0, "maxDesired": 1, "desiredCount": 1, "scalePeriod": "x"}));
    let file = format!("{:#}", json!({"groupEntries": [group(), invalid]}));
    let line = file.lines().position(|line| line.contains("scalePeriod")).unwrap() + 1;
    let place = format!(r#"line {line}: group "Eu West/Bridges_1.a": scalingOptions.scalePeriod"#);
    assert_eq!(error(&file), format!("{place}: Value must be positive"));
    assert!(error("[]").contains("the list of groups is missing"));
}

#[test]
fn schedule_without_time_zone_uses_that_of_the_region_or_the_default() {
    let defaults = GroupDefaults { default_timezone: Some("Asia/Tokyo".to_owned()), ..GroupDefaults::default() };
    for (region, own, expected) in [
        ("uk-london-1", None, "Europe/London"),
        ("FRA1", None, "Asia/Tokyo"),
        ("uk-london-1", Some("Europe/Paris"), "Europe/Paris"),
    ] {
        let mut group = with("scheduledScaling", json!({"enabled": true, "timezone": own, "periods": []}));
        group["region"] = json!(region);
        let group = Definition::parse(&group, &defaults).unwrap().scaling_group(None, &defaults);
        assert_eq!(group.schedule_response().resolved_timezone.as_deref(), Some(expected));
        assert_eq!(group.model.schedule.unwrap().timezone.as_deref(), Some(expected));
    }
}

#[test]
fn group_exported_during_a_period_keeps_its_base_options() {
    let exported = with("scheduledScalingBaseOptions", json!({"minDesired": 0, "maxDesired": 2, "desiredCount": 0}));
    let file = json!({"instanceGroups": [exported]}).to_string();
    let definition = parse_file(file.as_bytes(), &GroupDefaults::default()).unwrap().remove(0);
    assert_eq!((definition.spec.max_desired, definition.initial_count), (Some(2), 0));
}

#[test]
fn exported_count_outside_of_the_bounds_is_clamped() {
    let count = |min: i32, max: i32, count: i32| {
        let options = json!({"minDesired": min, "maxDesired": max, "desiredCount": count});
        load(&[with("scalingOptions", options)]).ok().map(|groups| groups[0].initial_count)
    };
    assert_eq!([count(2, 5, 0), count(2, 5, 9), count(5, 2, 3)], [Some(2), Some(5), None]);
}
