//! Checks whether a live object contains all fields of the desired object.

use serde_json::Value;

use crate::quantity;

/// Merge keys that identify the elements of a Kubernetes list. The first key that all desired elements have is used.
const MERGE_KEYS: [&str; 8] = ["name", "mountPath", "containerPort", "port", "key", "uid", "topologyKey", "ip"];

/// Fields that hold a quantity or a map of quantities. The API server stores quantities in canonical form: `0.5`
/// becomes `500m`.
const QUANTITY_FIELDS: [&str; 5] = ["limits", "requests", "sizeLimit", "divisor", "overhead"];

/// Fields of a pod for which the API server treats `false`, `0` or an empty string as unset. It omits such a value or
/// replaces it with a default.
const UNSET_WHEN_ZERO: [&str; 24] = [
    "chapAuthDiscovery",
    "chapAuthSession",
    "dnsPolicy",
    "failureThreshold",
    "hostIPC",
    "hostNetwork",
    "hostPID",
    "hostPort",
    "imagePullPolicy",
    "initialDelaySeconds",
    "partition",
    "periodSeconds",
    "protocol",
    "readOnly",
    "schedulerName",
    "scheme",
    "sslEnabled",
    "stdin",
    "stdinOnce",
    "successThreshold",
    "terminationMessagePath",
    "terminationMessagePolicy",
    "timeoutSeconds",
    "tty",
];

/// Returns whether `live` contains everything in `desired`. Additional fields in `live` are defaults or belong to other
/// managers.
///
/// Null, an empty string, an empty list and an empty object count as equal, because the API server omits them.
#[must_use]
pub fn contains(live: &Value, desired: &Value) -> bool {
    match (live, desired) {
        (Value::Object(live), Value::Object(desired)) => desired.iter().all(|(key, desired)| match live.get(key) {
            // The live value may be any default, except `true`: no boolean among these fields defaults to true, so
            // that value must be a manual change.
            live if UNSET_WHEN_ZERO.contains(&key.as_str()) && is_zero(desired) => live != Some(&Value::Bool(true)),
            None => is_empty(desired),
            Some(live) if QUANTITY_FIELDS.contains(&key.as_str()) => {
                quantity::same(live, desired) || contains(live, desired)
            }
            Some(live) => contains(live, desired),
        }),
        (Value::Array(live), Value::Array(desired)) => list(live, desired),
        (Value::Number(live), Value::Number(desired)) => live.as_f64() == desired.as_f64(),
        (live, desired) => live == desired || (is_empty(live) && is_empty(desired)),
    }
}

fn is_zero(value: &Value) -> bool {
    value.as_bool() == Some(false) || value.as_i64() == Some(0) || value.as_str() == Some("")
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(object) => object.values().all(is_empty),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Compares two lists. A list with a merge key may also contain elements of other managers; any other list must match
/// element by element.
fn list(live: &[Value], desired: &[Value]) -> bool {
    let key = MERGE_KEYS.iter().find(|key| !desired.is_empty() && desired.iter().all(|item| item.get(**key).is_some()));
    match key {
        Some(key) => desired.iter().all(|desired| {
            live.iter().filter(|live| live.get(*key) == desired.get(*key)).any(|live| contains(live, desired))
        }),
        None => live.len() == desired.len() && live.iter().zip(desired).all(|(live, desired)| contains(live, desired)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn defaults_and_fields_of_other_managers_are_ignored() {
        let live = json!({
            "metadata": {"labels": {"a": "1", "theirs": "2"}, "uid": "x"},
            "spec": {"replicas": 1, "env": [{"name": "THEIRS", "value": "x"}, {"name": "A", "value": "1"}],
                "ports": [{"name": "web", "port": 80, "protocol": "TCP"}]}
        });
        let same = json!({
            "metadata": {"labels": {"a": "1"}},
            "spec": {"replicas": 1, "selector": {}, "env": [{"name": "A", "value": "1"}], "ports": [{"name": "web", "port": 80}]}
        });
        assert!(contains(&live, &same));
    }

    #[test]
    fn quantities_are_compared_by_value() {
        let live = json!({"resources": {"limits": {"cpu": "500m", "memory": "1Gi"}}, "emptyDir": {"sizeLimit": "1Gi"}});
        for same in [
            json!({"resources": {"limits": {"cpu": "0.5", "memory": "1024Mi"}}}),
            json!({"resources": {"limits": {"cpu": 0.5}}, "emptyDir": {"sizeLimit": "1024Mi"}}),
        ] {
            assert!(contains(&live, &same), "{same}");
        }
        for other in [
            json!({"resources": {"limits": {"cpu": "0.6"}}}),
            json!({"resources": {"limits": {"cpu": "0.5", "memory": "1G"}}}),
            json!({"resources": {"limits": {"cpu": "0.5", "ephemeral-storage": "1Gi"}}}),
        ] {
            assert!(!contains(&live, &other), "{other}");
        }
        // Strings are compared as quantities only in the fields that hold quantities.
        assert!(!contains(
            &json!({"env": [{"name": "A", "value": "500m"}]}),
            &json!({"env": [{"name": "A", "value": "0.5"}]})
        ));
    }

    #[test]
    fn zero_value_equals_an_absent_field_only_where_the_api_server_omits_it() {
        let desired = json!({"hostNetwork": false, "initialDelaySeconds": 0, "periodSeconds": 0});
        assert!(contains(&json!({"periodSeconds": 10}), &desired));
        assert!(!contains(&json!({"hostNetwork": true}), &desired));
        assert!(!contains(&json!({}), &json!({"automountServiceAccountToken": false})));
    }

    #[test]
    fn missing_or_changed_field_is_a_difference() {
        let live = json!({"spec": {"replicas": 1, "args": ["a", "b"], "env": [{"name": "A", "value": "1"}]}});
        for other in [
            json!({"spec": {"replicas": 2}}),
            json!({"spec": {"args": ["a"]}}),
            json!({"spec": {"args": ["b", "a"]}}),
            json!({"spec": {"env": [{"name": "A", "value": "2"}]}}),
            json!({"spec": {"env": [{"name": "B"}]}}),
            json!({"spec": {"paused": true}}),
        ] {
            assert!(!contains(&live, &other), "{other}");
        }
        assert!(contains(
            &live,
            &json!({"spec": {"replicas": 1.0, "volumes": [], "securityContext": {"sysctls": []}}})
        ));
    }
}
