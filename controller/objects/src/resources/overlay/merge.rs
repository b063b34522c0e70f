//! The strategic merge patch of Kubernetes, for pod templates.
//!
//! Unlike kubectl, this merge keeps existing list items first, because the controller treats the first container as the
//! main one and `$(VAR)` can refer only to earlier variables. It also distinguishes ports by their protocol.

use serde_json::{Map, Value};

/// The field that holds a directive: `replace` or `delete`.
pub(crate) const DIRECTIVE: &str = "$patch";

/// Returns the field that identifies the items of a list, or `None` if a patch replaces the whole list.
pub(crate) fn merge_key(list: &str) -> Option<&'static str> {
    match list {
        "containers" | "initContainers" | "env" | "volumes" => Some("name"),
        "volumeMounts" => Some("mountPath"),
        "ports" => Some("containerPort"),
        _ => None,
    }
}

/// Returns whether this value of a field or list item removes the existing value.
pub(crate) fn is_deletion(value: &Value) -> bool {
    value.is_null() || value[DIRECTIVE] == "delete"
}

/// Returns whether the value has the `replace` directive. An object with this directive replaces the existing object,
/// and a list item with it makes the patch replace the whole existing list.
pub(crate) fn is_replacement(value: &Value) -> bool {
    value[DIRECTIVE] == "replace"
}

/// Merges `patch` into the object `base`. `name` is the field that holds the object or its list.
pub(super) fn object(name: &str, base: Option<Value>, patch: &Map<String, Value>) -> Map<String, Value> {
    let mut merged = match base {
        Some(Value::Object(base)) if patch.get(DIRECTIVE).is_none_or(|directive| directive != "replace") => base,
        _ => Map::new(),
    };

    for (field, value) in patch.iter().filter(|(field, _)| *field != DIRECTIVE) {
        let existing = merged.remove(field);
        // Empty values are omitted, because they would change the checksum and restart pods for no reason.
        let value = match value {
            _ if is_deletion(value) => None,
            Value::Object(patch) => {
                let may_be_empty = existing.is_some() || is_meaningful_when_empty(name, field);
                Some(object(field, existing, patch)).filter(|map| may_be_empty || !map.is_empty()).map(Value::Object)
            }
            Value::Array(patch) => Some(list(field, existing, patch)).filter(|list| !list.is_empty()).map(Value::Array),
            scalar => Some(scalar.clone()),
        };
        merged.extend(value.map(|value| (field.clone(), value)));
    }

    merged
}

/// Returns whether an empty object differs from an absent one, as for `emptyDir: {}` and a selector that matches
/// everything.
fn is_meaningful_when_empty(parent: &str, field: &str) -> bool {
    parent == "volumes" || matches!(field, "labelSelector" | "namespaceSelector" | "selector")
}

fn list(name: &str, base: Option<Value>, patch: &[Value]) -> Vec<Value> {
    let merge_item = |base: Option<Value>, item: &Value| match item {
        Value::Object(patch) => Value::Object(object(name, base, patch)),
        scalar => scalar.clone(),
    };
    let items = || patch.iter().filter(|item| !is_deletion(item) && !is_replacement(item));
    let Some(key) = merge_key(name) else { return items().map(|item| merge_item(None, item)).collect() };

    let is_same = |one: &Value, other: &Value| one[key] == other[key] && protocol(one) == protocol(other);
    let mut merged = match base {
        Some(Value::Array(base)) if !patch.iter().any(is_replacement) => base,
        _ => Vec::new(),
    };

    for deleted in patch.iter().filter(|item| is_deletion(item)) {
        let Some(index) = merged.iter().position(|existing| is_same(existing, deleted)) else { continue };
        // An item that the patch deletes and adds again keeps its position.
        match items().find(|item| is_same(item, deleted)) {
            Some(added) => merged[index] = merge_item(None, added),
            None => drop(merged.remove(index)),
        }
    }

    for item in items() {
        match merged.iter().position(|existing| is_same(existing, item)) {
            Some(index) => merged[index] = merge_item(Some(merged[index].take()), item),
            None => merged.push(merge_item(None, item)),
        }
    }

    merged
}

/// Returns the protocol of an item in a list of ports. Items of other lists have no such field and all yield `TCP`, so
/// the protocol does not affect their comparison.
fn protocol(item: &Value) -> &str {
    item["protocol"].as_str().unwrap_or("TCP")
}

#[cfg(test)]
mod tests;
