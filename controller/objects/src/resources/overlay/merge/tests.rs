//! Compares the merge with `kubectl patch`, and tests the intended differences.

use std::fs;

use proptest::prelude::*;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use serde_json::{Value, json};

fn merge(base: &Value, patch: &Value) -> Value {
    super::object("", Some(base.clone()), patch.as_object().unwrap()).into()
}

/// Returns the merge key of a list, and the maximum number of its items. Containers are merged independently of each
/// other, so one run of kubectl checks many of them.
fn keyed(list: &str) -> Option<(&'static str, u32)> {
    match list {
        "containers" | "initContainers" => Some(("name", 20)),
        "env" | "volumes" => Some(("name", 5)),
        "volumeMounts" => Some(("mountPath", 4)),
        "ports" => Some(("containerPort", 4)),
        _ => None,
    }
}

/// Returns the fields from which templates and patches are generated.
fn shape() -> Value {
    let container = json!({
        "image": "", "args": [""], "envFrom": [{"prefix": ""}],
        "env": [{"value": "", "valueFrom": {"fieldRef": {"fieldPath": ""}}}],
        "volumeMounts": [{"name": "", "readOnly": true}], "ports": [{"name": "", "hostPort": 1}],
        "readinessProbe": {"periodSeconds": 1, "httpGet": {"path": "", "port": 1}, "exec": {"command": [""]}},
        "resources": {"limits": {"cpu": 1, "memory": 1}},
        "securityContext": {"runAsUser": 1, "capabilities": {"add": [""], "drop": [""]}},
    });
    json!({
        "metadata": {"annotations": {"a": "", "b": "", "c": ""}},
        "spec": {
            "containers": [container], "initContainers": [container], "hostNetwork": true,
            "volumes": [{"emptyDir": {"medium": ""}, "secret": {"secretName": "", "items": [{"key": ""}]}}],
            "nodeSelector": {"a": "", "b": ""}, "tolerations": [{"key": "", "effect": ""}],
            "securityContext": {"runAsUser": 1, "supplementalGroups": [1], "seccompProfile": {"type": ""}},
        },
    })
}

/// Generates a random value with this shape. If `base` is set, the value is a patch for it, with directives.
fn generate(rng: &mut StdRng, name: &str, shape: &Value, base: Option<&Value>) -> Value {
    match (shape, keyed(name)) {
        (Value::Object(fields), _) => {
            let mut object = json!({});
            for (field, shape) in fields {
                let is_root = matches!(field.as_str(), "metadata" | "spec");
                let base = base.map(|base| &base[field]);
                object[field] = match rng.random_range(0..20) {
                    0..5 if !is_root => continue,
                    5 if !is_root && base.is_some() => Value::Null,
                    6 if !is_root && base.is_some() && shape.is_object() => json!({"$patch": "delete"}),
                    // kubectl discards a replacement for an object that does not exist.
                    7 | 8 if !is_root && base.is_some_and(Value::is_object) => {
                        let mut replacement = generate(rng, field, shape, None);
                        replacement["$patch"] = json!("replace");
                        replacement
                    }
                    _ => generate(rng, field, shape, base),
                };
            }
            object
        }
        (Value::Array(item), Some((key, count))) => {
            let replaces = base.is_some() && rng.random_ratio(1, 10);
            let base = base.filter(|_| !replaces);
            let mut list = Vec::new();
            for number in 1..=count {
                let id = if key == "containerPort" { json!(number) } else { json!(format!("k{number}")) };
                let existing = base.map(|base| {
                    base.as_array().into_iter().flatten().find(|item| item[key] == id).unwrap_or(&Value::Null)
                });
                let deletes = base.is_some() && rng.random_ratio(1, 6);
                if deletes {
                    list.push(json!({key: id, "$patch": "delete"}));
                }
                if rng.random_ratio(2, 3) {
                    let mut item = generate(rng, "", &item[0], existing.filter(|_| !deletes));
                    item[key] = id;
                    list.push(item);
                }
            }
            list.extend(replaces.then(|| json!({"$patch": "replace"})));
            list.shuffle(rng);
            list.into()
        }
        (Value::Array(item), None) => (0..rng.random_range(0..3)).map(|_| generate(rng, "", &item[0], None)).collect(),
        (Value::String(_), _) => json!(format!("v{}", rng.random_range(0..100))),
        (Value::Bool(_), _) => json!(rng.random_bool(0.5)),
        _ => json!(rng.random_range(1..100)),
    }
}

/// Removes the differences that are intended: the order of merged lists, and empty values. With `has_leftovers`, also
/// removes the directives and nulls that kubectl copies from a patch where the base has nothing to merge them with.
fn normalise(name: &str, value: &Value, has_leftovers: bool) -> Option<Value> {
    match value {
        Value::Null if has_leftovers => None,
        Value::Object(object) if has_leftovers && object.contains_key("$patch") => None,
        Value::Object(object) => {
            let fields = object
                .iter()
                .filter_map(|(field, value)| Some((field.clone(), normalise(field, value, has_leftovers)?)));
            Some(Value::Object(fields.collect())).filter(|object| *object != json!({}))
        }
        Value::Array(list) => {
            let mut list: Vec<_> = list.iter().filter_map(|item| normalise("", item, has_leftovers)).collect();
            if let Some((key, _)) = keyed(name) {
                list.sort_by_cached_key(|item| item[key].to_string());
            }
            (!list.is_empty()).then(|| list.into())
        }
        scalar => Some(scalar.clone()),
    }
}

fn kubectl_patch(base: &Value, patch: &Value) -> Value {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("template.json");
    let object = json!({"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": "x"}, "template": base});
    fs::write(&file, object.to_string()).unwrap();
    let output = testkit::NoCluster::default()
        .command("kubectl")
        .args(["patch", "--local", "--type=strategic", "--output=json"])
        .arg(format!("--filename={}", file.display()))
        .arg(format!("--patch={}", json!({"template": patch})))
        .output()
        .expect("kubectl must be installed; run `make test-tools`");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["template"].take()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "needs kubectl: make test-all"]
    fn merge_agrees_with_kubectl_and_is_idempotent(seed in any::<u64>()) {
        let mut rng = StdRng::seed_from_u64(seed);
        let base = generate(&mut rng, "", &shape(), None);
        let patch = generate(&mut rng, "", &shape(), Some(&base));
        let merged = merge(&base, &patch);
        prop_assert_eq!(normalise("", &merged, false), normalise("", &kubectl_patch(&base, &patch), true));
        prop_assert_eq!(&merge(&merged, &patch), &merged);
        prop_assert_eq!(merge(&base, &json!({})), base);
    }
}

#[test]
fn existing_items_keep_their_position() {
    let base = json!({"env": [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}]});
    let patch = json!({"env": [
        {"name": "C"}, {"name": "B", "value": "3"}, {"name": "A", "$patch": "delete"}, {"name": "A"},
    ]});
    assert_eq!(merge(&base, &patch), json!({"env": [{"name": "A"}, {"name": "B", "value": "3"}, {"name": "C"}]}));
}

#[test]
fn ports_are_identified_by_number_and_protocol() {
    let (udp, tcp) = (json!({"containerPort": 1, "protocol": "UDP"}), json!({"containerPort": 2, "protocol": "TCP"}));
    let patch = json!({"ports": [{"containerPort": 1}, {"containerPort": 2, "hostPort": 3}]});
    assert_eq!(
        merge(&json!({"ports": [udp, tcp]}), &patch),
        json!({"ports": [udp, {"containerPort": 2, "protocol": "TCP", "hostPort": 3}, {"containerPort": 1}]})
    );
}

#[test]
fn lists_without_a_merge_key_are_replaced() {
    let patch = json!({"imagePullSecrets": [{"name": "b"}]});
    assert_eq!(merge(&json!({"imagePullSecrets": [{"name": "a"}]}), &patch), patch);
}

#[test]
fn delete_removes_any_field_and_replace_creates_a_missing_one() {
    let delete = json!({"$patch": "delete"});
    let patch = json!({"number": delete, "object": delete, "list": delete, "new": {"$patch": "replace", "a": 1}});
    assert_eq!(merge(&json!({"number": 1, "object": {"a": 1}, "list": [1]}), &patch), json!({"new": {"a": 1}}));
}

#[test]
fn empty_values_are_added_only_where_they_have_a_meaning() {
    let kept =
        json!({"volumes": [{"name": "a", "emptyDir": {}}], "topologySpreadConstraints": [{"labelSelector": {}}]});
    let mut patch = kept.clone();
    (patch["nodeSelector"], patch["initContainers"]) = (json!({}), json!([]));
    assert_eq!(merge(&json!({}), &patch), kept);
}
