//! Converts a chart's volume for recordings into a claim, and a script that copies each recording to it.

use serde_json::{Value, json};

use crate::draft::Draft;

const VOLUME: &str = "imported-recordings";
/// The size that jitsi-helm requests by default.
const DEFAULT_SIZE: &str = "4Gi";
/// Unlike `mv`, this can be repeated after a partial copy. Its success deletes the original, so it waits for the disk.
const SCRIPT: &str = "#!/bin/sh\ncp -R \"$1\" /archive/ && sync -f /archive\n";

/// Adds the volume and the script, if the chart keeps recordings. Returns the claim, unless the values name one.
pub(crate) fn keep_on_volume(draft: &mut Draft) -> Option<Value> {
    draft.recordings.get("enabled")?;
    draft.files.insert("finalize.sh".to_owned(), SCRIPT.into());

    let existing = draft.recordings.get("existingClaim");
    let name = existing.cloned().unwrap_or_else(|| format!("{}-recordings", draft.name));
    let jibri = &mut draft.spec["jibri"];
    push(jibri, &["volumes"], json!({"name": VOLUME, "persistentVolumeClaim": {"claimName": name}}));
    push(jibri, &["volumeMounts"], json!({"name": VOLUME, "mountPath": "/archive"}));
    if existing.is_some() {
        return None;
    }

    // The chart's claim is `ReadWriteOnce`, which every storage class offers. Its pods must share a node.
    let recorders = json!({"apps.jit.si/jitsi": draft.name, "app.kubernetes.io/component": "jibri"});
    let same_node = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": recorders}});
    push(jibri, &["affinity", "podAffinity", "requiredDuringSchedulingIgnoredDuringExecution"], same_node);

    let size = draft.recordings.get("size").map_or(DEFAULT_SIZE, String::as_str);
    let mut spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}});
    if let Some(class) = draft.recordings.get("storageClassName") {
        spec["storageClassName"] = json!(class);
    }
    Some(json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}))
}

/// Appends an item to the list at `path`. A value of another type stays, so that the validation reports it.
fn push(parent: &mut Value, path: &[&str], item: Value) {
    match (parent, path) {
        (list @ Value::Null, []) => *list = json!([item]),
        (Value::Array(items), []) => items.push(item),
        (map @ (Value::Null | Value::Object(_)), [key, rest @ ..]) => push(&mut map[*key], rest, item),
        _ => {}
    }
}
