//! Compact schemas for embedded Kubernetes types, and validated string types.
//!
//! Descriptions of embedded Kubernetes types are omitted: every component repeats them, and `kubectl apply` stores a
//! copy of the whole CRD in an annotation of at most 256 KiB. The two largest types, volumes and init containers, are
//! not validated by this schema. The API server validates them when the pod template is applied.

use std::{borrow::Cow, ops::RangeInclusive};

use kube::core::Rule;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Predicate for `skip_serializing_if`: false is equivalent to an absent field.
#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
pub(crate) fn is_false(value: &bool) -> bool {
    !*value
}

/// Returns a CEL rule that keeps a number within `bounds`. `noun` names the number in the error message.
pub(crate) fn within(noun: &str, bounds: RangeInclusive<i32>) -> Rule {
    let (min, max) = bounds.into_inner();
    Rule::new(format!("self >= {min} && self <= {max}")).message(format!("write {noun} from {min} to {max}").as_str())
}

/// Returns the schema of `T` without descriptions.
pub(crate) fn compact<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let schema = generator.subschema_for::<T>();
    let mut value = schema.to_value();
    strip_descriptions(&mut value);
    Schema::try_from(value).unwrap_or_default()
}

/// Removes `description` where it is a keyword, not where it is the name of a property.
fn strip_descriptions(value: &mut Value) {
    let Value::Object(map) = value else { return };

    map.remove("description");
    for (key, inner) in map.iter_mut() {
        match (key.as_str(), inner) {
            ("properties", Value::Object(properties)) => properties.values_mut().for_each(strip_descriptions),
            ("items" | "additionalProperties", inner) => strip_descriptions(inner),
            ("anyOf" | "allOf" | "oneOf", Value::Array(list)) => list.iter_mut().for_each(strip_descriptions),
            _ => {}
        }
    }
}

/// Returns the schema of an `Option<T>`, where `T` is an enum. With the derived schema, kube would replace the field's
/// description with that of the enum.
pub(crate) fn optional_enum<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = T::json_schema(generator);
    schema.insert("nullable".to_owned(), true.into());
    schema
}

/// Returns the schema of a list of named Kubernetes objects. The API server validates their other fields later.
pub(crate) fn named_objects(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "items": {
            "type": "object",
            "properties": { "name": { "type": "string" } },
            "required": ["name"],
            "x-kubernetes-preserve-unknown-fields": true,
        },
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"],
    })
}

/// Returns the schema of an object with arbitrary, unvalidated fields.
pub(crate) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// Returns the schema of a string map that does not allow null values.
pub(crate) fn string_map(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "additionalProperties": { "type": "string" } })
}

macro_rules! text {
    ($(#[$doc:meta])* $name:ident, $max:literal, $rule:literal, $message:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub String);

        impl JsonSchema for $name {
            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({
                    "type": "string",
                    "maxLength": $max,
                    "x-kubernetes-validations": [{ "rule": $rule, "message": $message }],
                })
            }

            fn inline_schema() -> bool {
                true
            }
        }

        impl From<&str> for $name {
            fn from(value: &str) -> Self {
                Self(value.to_owned())
            }
        }

        impl std::ops::Deref for $name {
            type Target = str;

            fn deref(&self) -> &str {
                &self.0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text! {
    /// Duration in the notation of Go and Kubernetes, such as `90s`, `1h30m` or `4h`.
    TimeText, 20, "self.matches('^([0-9]{1,6}(s|m|h|d))+$')",
    "write a time in whole numbers with s, m, h or d, such as '90s', '30m', '4h' or '1h30m'"
}
text! {
    /// Name of a region. It is used as a label value and in Jicofo's configuration.
    RegionName, 63, "self.matches('^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')",
    "write a region in letters, digits, '-', '_' and '.', such as 'europe' or 'eu-west-1'"
}
text! {
    /// Host name without scheme, port or path.
    HostName, 253,
    "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",
    "write only the host name in lower case, such as 'meet.example.org', without 'https://', port or path"
}
text! {
    /// Name of an object in the same namespace.
    ObjectName, 253, "self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')",
    "write the name of an object in this namespace, such as 'meet-secrets'"
}
