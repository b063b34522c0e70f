//! Checks an overlay against the schema of a pod template.
//!
//! Deserialising is not enough: the Kubernetes types ignore unknown fields, and their errors have no path.

use std::sync::LazyLock;

use k8s_openapi::api::core::v1::PodTemplateSpec;
use schemars::schema_for;
use serde_json::{Map, Value};

use crate::{
    checks::problems::Problems,
    quantity,
    resources::overlay::merge::{DIRECTIVE, is_deletion, is_replacement, merge_key},
};

static SCHEMA: LazyLock<Value> = LazyLock::new(|| schema_for!(PodTemplateSpec).to_value());

/// Reports unknown fields, wrong types and invalid directives.
pub(super) fn check(path: &str, overlay: &Value, problems: &mut Problems) {
    Node { path: path.to_owned(), field: "", schema: &SCHEMA, is_partial: true }.check(overlay, problems);
}

/// A position in the overlay.
struct Node<'a> {
    path: String,
    /// Name of the innermost field.
    field: &'a str,
    schema: &'static Value,
    /// Whether the value may omit required fields, because it can be merged into an existing value that has them.
    is_partial: bool,
}

impl Node<'_> {
    fn check(mut self, value: &Value, problems: &mut Problems) {
        let reference = self.schema["$ref"].as_str().unwrap_or_default();
        self.schema = reference.strip_prefix('#').and_then(|pointer| SCHEMA.pointer(pointer)).unwrap_or(self.schema);

        let is_int32 = value.as_i64().is_some_and(|number| i32::try_from(number).is_ok());
        let (is_valid, expected) = match (self.schema["type"].as_str(), value) {
            (Some("object"), Value::Object(object)) => return self.check_object(object, problems),
            (Some("array"), Value::Array(list)) => return self.check_list(list, problems),
            (Some("object"), _) => (false, "an object"),
            (Some("array"), _) => (false, "a list"),
            (Some("string"), _) => (value.is_string(), "a string; put a number, 'true' or 'false' in quotes"),
            (Some("boolean"), _) => (value.is_boolean(), "true or false, without quotes"),
            (Some("integer"), _) if self.schema["format"] == "int64" => {
                (value.is_i64(), "a whole number, without quotes")
            }
            (Some("integer"), _) => (is_int32, "a whole number up to 2147483647, without quotes"),
            _ if reference.ends_with(".Quantity") => {
                (quantity::amount(value).is_some(), "a quantity, such as 2, '500m' or '1Gi'")
            }
            _ => (is_int32 || value.is_string(), "a port's number or name"),
        };

        if !is_valid {
            problems.add(self.path, format!("must be {expected}"));
        }
    }

    fn check_object(&self, object: &Map<String, Value>, problems: &mut Problems) {
        let is_partial = self.is_partial && !object.contains_key(DIRECTIVE);
        for (field, value) in object {
            let path = format!("{}.{field}", self.path);
            if field.starts_with('$') {
                let is_supported = field == DIRECTIVE && (value == "replace" || value == "delete");
                problems.check(is_supported, &path, "is not supported; use '$patch: replace' or '$patch: delete'");
                continue;
            }

            match self.schema["properties"].get(field).or_else(|| self.schema.get("additionalProperties")) {
                None => problems.add(path, self.advice_for_unknown(field)),
                Some(_) if is_deletion(value) => {}
                Some(schema) => Node { path, field, schema, is_partial }.check(value, problems),
            }
        }

        let required = self.schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
        for field in required.filter(|field| !self.is_partial && object.get(*field).is_none_or(is_deletion)) {
            problems.add(format!("{}.{field}", self.path), "is required; add it");
        }
    }

    fn advice_for_unknown(&self, field: &str) -> String {
        let known = self.schema["properties"].as_object().into_iter().flat_map(Map::keys);
        let closest = known.map(|name| (strsim::osa_distance(&name.to_lowercase(), &field.to_lowercase()), name)).min();
        match closest {
            Some((0..=2, name)) => format!("unknown field; did you mean '{name}'?"),
            _ => "unknown field; check its spelling and indentation".to_owned(),
        }
    }

    fn check_list(&self, list: &[Value], problems: &mut Problems) {
        let key = merge_key(self.field);
        for (index, item) in list.iter().enumerate() {
            let name = key.and_then(|key| item[key].as_str());
            let path = format!("{}[{}]", self.path, name.map_or_else(|| index.to_string(), str::to_owned));
            if is_replacement(item) {
                // An item with `$patch: replace` must have no other fields. Kubernetes would discard them, together
                // with all existing items of the list.
                problems.check(
                    item.as_object().is_some_and(|item| item.len() == 1),
                    &path,
                    "'$patch: replace' in a list replaces the whole list, and must be an item of its own; to replace \
                     one item, list it with '$patch: delete' and then again with its new fields",
                );
                continue;
            }

            match key {
                Some(key) if item.is_object() && is_deletion(&item[key]) => {
                    problems.add(&path, format!("has no '{key}', which identifies the items of this list; add it"));
                }
                None if item[DIRECTIVE] == "delete" => {
                    problems.add(path, "this list is replaced as a whole; list the items to keep instead");
                    continue;
                }
                _ => {}
            }

            let is_partial = key.is_some();
            Node { path, field: self.field, schema: &self.schema["items"], is_partial }.check(item, problems);
        }
    }
}
