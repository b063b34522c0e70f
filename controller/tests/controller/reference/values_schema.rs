//! Generates the chart's `values.schema.json` from `values.yaml`, so that Helm rejects unknown values.
//!
//! The schema has no types, because the chart accepts unquoted numbers as text. It includes the proxy's schema for
//! `proxy.config`. It leaves `jitsi.spec` open, because `_fields.tpl` checks that value against the CRD.

use serde_json::{Map, Value, json};
use testkit::repository::{assert_matches_golden_file, file, read};

const SCHEMA: &str = "deploy/helm/roompin/values.schema.json";

/// Top-level keys that the chart does not read: those of parent charts and of its subchart, the heading that
/// `helm get values` prints, the metadata of SOPS, and keys that hold YAML anchors.
const FOREIGN_KEYS: &str = r"^(global|enabled|tags|exports|crds|(USER-SUPPLIED|COMPUTED) VALUES|sops|x-.*|\..*)$";

/// Sections of `proxy.config` whose required field the chart can supply.
const COMPLETED_SECTIONS: [&str; 4] = ["cluster", "jitsi", "shard_module", "tls"];

/// Returns the proxy's schema without the texts for editors, because Helm stores it with every revision of a release.
fn config_schema() -> Value {
    fn remove_texts(schema: &mut Value) {
        let Some(keywords) = schema.as_object_mut() else { return };
        keywords.retain(|key, _| !["$comment", "$schema", "description", "examples", "title"].contains(&key.as_str()));
        keywords.values_mut().for_each(remove_texts);
    }

    let mut schema: Value = serde_json::from_str(&read("deploy/roompin.schema.json")).unwrap();
    remove_texts(&mut schema);
    for section in COMPLETED_SECTIONS {
        let required = schema["properties"][section].as_object_mut().unwrap().remove("required").unwrap();
        assert_eq!(required.as_array().unwrap().len(), 1, "{section}: {required}");
    }
    schema.sort_all_objects();
    schema
}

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
    generated["properties"]["proxy"]["properties"]["config"] = "CONFIG".into();
    generated.sort_all_objects();

    // The proxy's schema takes one line, because its own file shows the changes.
    let text = format!("{generated:#}\n").replace("\"CONFIG\"", &config_schema().to_string());
    assert_matches_golden_file(&text, &file(SCHEMA));
}
