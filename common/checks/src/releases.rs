//! Compares the generated CRDs and the metrics reference with those of earlier releases.

use serde_json::Value;
use testkit::repository::{read, released};

use crate::yaml;

#[test]
fn released_metrics_keep_their_types() {
    let page = read("docs/reference/metrics.md");
    for path in released("metrics.txt") {
        for line in read(&path).lines() {
            let (name, kind) = line.split_once(' ').unwrap();
            assert!(page.contains(&format!("| `{name}` | {kind} |")), "{}: {line}", path.display());
        }
    }
}

/// Asserts that the `current` schema has every field and every enum value of the `old` one.
fn assert_extends(old: &Value, current: &Value, path: &str) {
    assert!(current.is_object() && (current["type"].is_null() || current["type"] == old["type"]), "{path}");
    for value in old["enum"].as_array().into_iter().flatten() {
        assert!(current["enum"].as_array().is_none_or(|values| values.contains(value)), "{path}: {value}");
    }
    for (name, field) in old["properties"].as_object().into_iter().flatten() {
        assert_extends(field, &current["properties"][name], &format!("{path}.{name}"));
    }
    for nested in ["items", "additionalProperties"].into_iter().filter(|nested| old[nested].is_object()) {
        assert_extends(&old[nested], &current[nested], &format!("{path}[]"));
    }
}

#[test]
fn released_resource_fields_keep_their_types() {
    let schema = |crd: &Value| crd.pointer("/spec/versions/0/schema/openAPIV3Schema").unwrap().clone();
    for (index, plural) in ["jitsis", "jitsishards"].into_iter().enumerate() {
        let current = schema(&yaml(&format!("deploy/crds/{plural}.yaml")));
        for path in released("definitions.json") {
            let definitions: Value = serde_json::from_str(&read(&path)).unwrap();
            assert_extends(&schema(&definitions[index]), &current, &format!("{}: {plural}", path.display()));
        }
    }
}
