//! Generates the chart's `values.schema.json` from `values.yaml`, so that Helm rejects unknown values.
//!
//! The schema has no types, because the chart accepts unquoted numbers as text. It leaves `jitsi.spec` open, because
//! `_fields.tpl` checks that value against the CRD.

use serde_json::{Map, Value, json};
use testkit::repository::{assert_matches_golden_file, file, read};

const SCHEMA: &str = "deploy/helm/roompin/values.schema.json";

/// Top-level keys that the chart does not read: those of parent charts, the heading that `helm get values` prints, the
/// metadata of SOPS, and keys that hold YAML anchors.
const FOREIGN_KEYS: &str = r"^(global|enabled|tags|exports|(USER-SUPPLIED|COMPUTED) VALUES|sops|x-.*|\..*)$";

/// Returns the schema of a value. A map that is empty by default accepts any key.
fn schema(key: &str, default: &Value) -> Value {
    let properties: Map<_, _> = match default {
        _ if key == "resources" => {
            ["claims", "limits", "requests"].iter().map(|key| (key.to_string(), json!({}))).collect()
        }
        _ if key.ends_with("ecurityContext") => return json!({}),
        Value::Object(entries) if !entries.is_empty() => {
            entries.iter().map(|(key, default)| (key.clone(), schema(key, default))).collect()
        }
        _ => return json!({}),
    };
    json!({"additionalProperties": false, "properties": properties})
}

#[test]
fn values_schema_is_current() {
    let values: Value = serde_saphyr::from_str(&read("deploy/helm/roompin/values.yaml")).unwrap();

    let mut generated = schema("", &values);
    generated["$comment"] = "Generated from values.yaml by `make reference`. Do not edit.".into();
    generated["patternProperties"] = json!({FOREIGN_KEYS: {}});
    generated.sort_all_objects();

    assert_matches_golden_file(&format!("{generated:#}\n"), &file(SCHEMA));
}
