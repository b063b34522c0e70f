//! Parses a resource, and names the fields that prevent that.

use controller_api::JitsiSpec;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Parses a Jitsi or a JitsiShard.
///
/// # Errors
/// Returns a message for each invalid field. Serde does not report the path of an error in a flattened field, so each
/// field of each component is parsed separately to find them.
pub fn parse<K: DeserializeOwned>(resource: &Value) -> Result<K, Vec<String>> {
    serde_path_to_error::deserialize(resource).map_err(|error| {
        let entries = |map: &Value| map.as_object().cloned().unwrap_or_default();
        let mut errors = Vec::new();

        for (section, fields) in entries(&resource["spec"]) {
            for (field, value) in entries(&fields) {
                let alone = serde_json::from_value::<JitsiSpec>(json!({"domain": "", &section: {&field: value}}));
                let invalid = alone.err().filter(|error| !error.to_string().starts_with("missing field"));
                errors.extend(invalid.map(|error| format!("spec.{section}.{field}: {error}")));
            }
        }
        if errors.is_empty() { vec![error.to_string()] } else { errors }
    })
}
