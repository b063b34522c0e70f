//! Drift correction: changes every field that the controller owns and deletes every object, and checks that all are
//! restored. Fields of other managers are preserved.

use std::collections::{BTreeMap, BTreeSet};

use controller_api::MANAGER;
use controller_kubernetes::apply;
use controller_objects::build::Kinds;
use kube::api::GroupVersionKind;
use serde_json::{Value, json};
use testkit::JSON_PATCH;

use super::access::collection;
use crate::support::{MINUTE, TestController};

/// A managed object, with its API path and current content.
struct ManagedObject {
    kind: String,
    path: String,
    object: Value,
}

impl ManagedObject {
    fn name(&self) -> String {
        format!("{}/{}", self.kind, self.object["metadata"]["name"].as_str().unwrap())
    }
}

async fn managed_objects(kit: &TestController) -> Vec<ManagedObject> {
    let api = kit.api();
    let mut kinds = controller_objects::kinds::owned_kinds(Kinds::default());
    kinds.push(GroupVersionKind::gvk("apps.jit.si", "v1alpha1", "JitsiShard"));
    let mut all = Vec::new();
    for gvk in kinds {
        let collection = collection(&gvk);
        let list =
            api.get(&format!("{collection}?labelSelector=app.kubernetes.io/managed-by%3Droompin-controller")).await;
        for mut object in list.ok()["items"].as_array().unwrap().clone() {
            // List items lack `apiVersion` and `kind`.
            object["apiVersion"] = json!(gvk.api_version());
            object["kind"] = json!(gvk.kind);
            let path = format!("{collection}/{}", object["metadata"]["name"].as_str().unwrap());
            all.push(ManagedObject { kind: gvk.kind.clone(), path, object });
        }
    }
    all
}

fn child_pointer(at: &str, name: &str) -> String {
    format!("{at}/{}", name.replace('~', "~0").replace('/', "~1"))
}

/// Collects a JSON pointer to every scalar listed in this `managedFields` entry, except the keys of list elements.
fn collect_owned_scalars(fields: &Value, object: &Value, at: &str, found: &mut Vec<String>) {
    let named: Vec<_> = fields.as_object().unwrap().iter().filter(|(key, _)| *key != ".").collect();
    if named.is_empty() {
        // The field manager owns this value as a whole, including all nested fields.
        return collect_scalars(object, at, found);
    }
    for (key, inner) in named {
        if let Some(name) = key.strip_prefix("f:") {
            if let Some(value) = object.get(name) {
                collect_owned_scalars(inner, value, &child_pointer(at, name), found);
            }
        } else if let Some(keys) = key.strip_prefix("k:") {
            let keys: BTreeMap<String, Value> = serde_json::from_str(keys).unwrap();
            let same = |item: &Value| keys.iter().all(|(key, value)| item.get(key) == Some(value));
            let Some(index) = object.as_array().and_then(|list| list.iter().position(same)) else { continue };
            let mut inner = inner.clone();
            let is_list_key = |field: &str| field == "." || keys.contains_key(field.trim_start_matches("f:"));
            inner.as_object_mut().unwrap().retain(|field, _| !is_list_key(field));
            if !inner.as_object().unwrap().is_empty() {
                collect_owned_scalars(&inner, &object[index], &format!("{at}/{index}"), found);
            }
        }
    }
}

fn collect_scalars(object: &Value, at: &str, found: &mut Vec<String>) {
    match object {
        Value::Object(map) => {
            map.iter().for_each(|(name, value)| collect_scalars(value, &child_pointer(at, name), found));
        }
        Value::Array(list) => {
            list.iter().enumerate().for_each(|(index, value)| collect_scalars(value, &format!("{at}/{index}"), found));
        }
        _ => found.push(at.to_owned()),
    }
}

/// Returns JSON pointers to the fields of an object that the controller owns.
fn owned_pointers(object: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for entry in object["metadata"]["managedFields"].as_array().unwrap() {
        if entry["manager"] == MANAGER && entry["operation"] == "Apply" {
            collect_owned_scalars(&entry["fieldsV1"], object, "", &mut found);
        }
    }
    found
}

fn different_value(value: &Value) -> Value {
    match value {
        Value::Number(number) => json!(number.as_i64().unwrap_or_default() + 1),
        Value::Bool(yes) => json!(!yes),
        Value::String(text) if text.parse::<u16>().is_ok() => json!("7"),
        Value::String(text) => json!(format!("{text}x")),
        _ => json!("x"),
    }
}

fn snapshot(object: &Value, pointers: &[String]) -> BTreeMap<String, Value> {
    pointers.iter().map(|at| (at.clone(), object.pointer(at).cloned().unwrap_or_default())).collect()
}

/// Describes the first few fields in which an object differs from its snapshot.
fn difference(object: &Value, before: &BTreeMap<String, Value>) -> Option<String> {
    let changed: Vec<_> = before
        .iter()
        .filter(|(at, value)| object.pointer(at).unwrap_or(&Value::Null) != *value)
        .take(3)
        .map(|(at, value)| format!("{at} is {} and was {value}", object.pointer(at).unwrap_or(&Value::Null)))
        .collect();
    (!changed.is_empty()).then(|| changed.join(", "))
}

async fn check_restored(
    kit: &TestController,
    before: &BTreeMap<String, BTreeMap<String, Value>>,
) -> Result<(), String> {
    let now: BTreeMap<String, Value> =
        managed_objects(kit).await.into_iter().map(|one| (one.name(), one.object)).collect();
    for (name, snapshot) in before {
        let object = now.get(name).ok_or_else(|| format!("{name} is missing"))?;
        if let Some(difference) = difference(object, snapshot) {
            return Err(format!("{name}: {difference}"));
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn changed_fields_and_deleted_objects_are_restored() {
    let kit = TestController::sample().await;
    kit.patch_sample(json!({"spec": {"ingress": {"enabled": true, "tls": true}}})).await;
    kit.wait_ready(1).await;
    tokio::time::sleep(MINUTE).await;
    let api = kit.api();

    for one in managed_objects(&kit).await {
        let foreign_fields = json!({"apiVersion": one.object["apiVersion"], "kind": one.kind, "metadata": {
            "name": one.object["metadata"]["name"],
            "annotations": {"example.org/team": "video"}, "labels": {"example.org/cost": "42"}}});
        api.apply(&one.path, "somebody", &foreign_fields).await.ok();
    }
    let (mut before, mut edits, mut refused) = (BTreeMap::new(), 0, 0);
    for one in managed_objects(&kit).await {
        let name = one.name();
        let all = owned_pointers(&one.object);
        before.insert(name.clone(), snapshot(&one.object, &all));
        let mut number = 0;
        for at in &all {
            // Skip passwords, because the controller deliberately keeps changed ones. Skip owner references, because
            // changing an owner's UID would cause the object to be garbage-collected.
            if (one.kind == "Secret" && at.starts_with("/data")) || at.starts_with("/metadata/ownerReferences") {
                continue;
            }
            // A shard with another checksum and another image is outdated, so it is replaced instead of restored.
            if one.kind == "JitsiShard" && *at == child_pointer("/metadata/annotations", apply::CHECKSUM) {
                continue;
            }
            let edit =
                json!([{"op": "replace", "path": at, "value": different_value(one.object.pointer(at).unwrap())}]);
            let mut code = api.patch(&one.path, JSON_PATCH, &edit).await.code;
            // The API server retries a conflicting patch only a limited number of times.
            for _ in 0..10 {
                if code == 409 {
                    code = api.patch(&one.path, JSON_PATCH, &edit).await.code;
                }
            }
            match code {
                200 => number += 1,
                // The field is immutable, or the new value is malformed or invalid.
                400 | 422 => refused += 1,
                code => panic!("{name} {at}: {code}"),
            }
        }
        assert!(number >= 6, "{name}: {number} of {all:?}");
        edits += number;
    }
    let kinds: BTreeSet<_> = before.keys().map(|name| name.split('/').next().unwrap()).collect();
    println!("{} objects of {kinds:?}: {edits} fields changed, {refused} changes refused by the API", before.len());
    assert!(kinds.len() >= 10 && before.len() > 20 && edits > 400);
    kit.eventually("every field is restored", async || check_restored(&kit, &before).await).await;
    for one in managed_objects(&kit).await {
        let meta = &one.object["metadata"];
        assert_eq!(meta["annotations"]["example.org/team"], "video", "{}", one.name());
        assert_eq!(meta["labels"]["example.org/cost"], "42", "{}", one.name());
    }

    // Delete all objects in quick succession. A deleted Secret is recreated with new passwords, which changes the pods'
    // checksums.
    for one in managed_objects(&kit).await {
        if one.kind != "JitsiShard" {
            api.delete(&one.path).await.ok();
        }
    }
    let is_regenerated =
        |at: &str| at.starts_with("/data") || at.contains("checksum") || at.contains("apps.jit.si~1applied");
    for snapshot in before.values_mut() {
        snapshot.retain(|at, _| !is_regenerated(at));
    }
    kit.eventually("every object is recreated", async || check_restored(&kit, &before).await).await;
    kit.wait_ready(1).await;
}

/// A Secret that has lost its labels keeps its passwords, and a removed key is generated again.
#[tokio::test(start_paused = true)]
async fn secret_keeps_passwords_after_losing_labels() {
    let kit = TestController::sample().await;
    let (api, mut before) = (kit.api(), BTreeMap::new());
    for name in
        ["jitsi-sample-0-secrets", "jitsi-sample-proxy-mesh-key", "jitsi-sample-proxy-admin", "jitsi-sample-shard-key"]
    {
        let path = format!("v1/secrets/{name}");
        before.insert(path.clone(), api.get(&path).await.ok()["data"].clone());
        api.patch(&path, JSON_PATCH, &json!([{"op": "remove", "path": "/metadata/labels"}])).await.ok();
    }
    let path = "v1/secrets/jitsi-sample-0-secrets";
    let lost = before[path].as_object().unwrap().keys().next().unwrap().clone();
    api.patch(path, JSON_PATCH, &json!([{"op": "remove", "path": format!("/data/{lost}")}])).await.ok();
    kit.eventually("the labels are restored", async || {
        for path in before.keys() {
            let labels = api.get(path).await.ok()["metadata"]["labels"]["app.kubernetes.io/part-of"].clone();
            if labels != "jitsi" {
                return Err(format!("{path}: {labels}"));
            }
        }
        Ok(())
    })
    .await;
    // The labels may have been restored before the key was removed.
    kit.eventually("the key is restored", async || api.get(path).await.ok()["data"][&lost].is_string()).await;
    for (path, mut data) in before {
        let mut now = api.get(&path).await.ok()["data"].clone();
        if path.ends_with("jitsi-sample-0-secrets") {
            assert!(now[&lost].as_str().is_some_and(|value| !value.is_empty()), "{lost} is generated again");
            data.as_object_mut().unwrap().remove(&lost);
            now.as_object_mut().unwrap().remove(&lost);
        }
        assert_eq!(now, data, "{path}");
    }
}

/// Prosody keeps the passwords that it started with, so a bridge could not log in with new ones.
#[tokio::test(start_paused = true)]
async fn deleted_secret_is_restored_with_the_same_passwords() {
    let kit = TestController::sample().await;
    let secrets = kube::Api::<k8s_openapi::api::core::v1::Secret>::namespaced(kit.client(), kit.namespace());
    let password = async || secrets.get_opt("jitsi-sample-0-secrets").await.unwrap()?.data?.remove("JVB_AUTH_PASSWORD");
    let before = password().await.unwrap();
    secrets.delete("jitsi-sample-0-secrets", &Default::default()).await.unwrap();
    kit.eventually("the Secret is restored", async || password().await.is_some()).await;
    assert_eq!(password().await, Some(before));
}
