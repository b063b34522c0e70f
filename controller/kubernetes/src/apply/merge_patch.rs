//! JSON merge patches (RFC 7386).

use serde_json::{Map, Value, json};

/// Returns the patch that turns `old` into `new`.
pub(crate) fn between(old: &Value, new: &Value) -> Value {
    if !old.is_object() || !new.is_object() {
        return new.clone();
    }

    let fields = [old, new].into_iter().filter_map(Value::as_object).flat_map(Map::keys);
    let changed = fields.filter(|field| old[field] != new[field]);
    changed.map(|field| (field.clone(), between(&old[field], &new[field]))).collect()
}

/// Returns `target` with the patch applied.
pub(crate) fn patched(target: &Value, patch: &Value) -> Value {
    let Some(changes) = patch.as_object() else { return patch.clone() };

    let mut fields = target.as_object().cloned().unwrap_or_default();
    for (field, change) in changes {
        if change.is_null() {
            fields.remove(field);
        } else {
            fields.insert(field.clone(), patched(&target[field], change));
        }
    }
    json!(fields)
}
