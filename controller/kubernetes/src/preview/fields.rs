//! Names the fields in which two specs differ. It never shows their values, which may be secret.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

/// Maximum number of names in one list.
const MAX_NAMES: usize = 12;

/// A field that differs.
pub(crate) struct Field {
    /// The path below `spec`. That of a list is followed by the names of its entries that differ.
    pub(crate) name: String,
    /// The JSON merge patch that changes only this field.
    pub(crate) patch: Value,
}

pub(crate) fn changed(old: &Value, new: &Value) -> Vec<Field> {
    let keys: BTreeSet<_> = [old, new].into_iter().filter_map(Value::as_object).flat_map(Map::keys).collect();

    let mut fields = Vec::new();
    for key in keys.into_iter().filter(|key| old[*key] != new[*key]) {
        let (old, new) = (&old[key], &new[key]);
        if [old, new].iter().all(|value| value.is_object() || value.is_null()) {
            let nested =
                |inner: Field| Field { name: format!("{key}.{}", inner.name), patch: json!({key: inner.patch}) };
            fields.extend(changed(old, new).into_iter().map(nested));
        } else {
            fields.push(Field { name: format!("{key}{}", changed_entries(old, new)), patch: json!({key: new}) });
        }
    }
    fields
}

fn changed_entries(old: &Value, new: &Value) -> String {
    let [old, new] = [old, new].map(|list| list.as_array().map_or(&[][..], Vec::as_slice));
    let differing = old.iter().chain(new).filter(|entry| !(old.contains(entry) && new.contains(entry)));

    let names: BTreeSet<_> = differing.filter_map(|entry| entry["name"].as_str().map(str::to_owned)).collect();
    if names.is_empty() { String::new() } else { format!(" ({})", list(&Vec::from_iter(names))) }
}

/// Joins names with commas, and shortens a long list.
pub(crate) fn list(names: &[String]) -> String {
    match names.split_at_checked(MAX_NAMES) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
