//! Checks that detect manifest errors which the API server does not reject.

use kube::Client;
use serde_json::{Value, json};

use super::{ApplyMode, apply};

/// Builds a schemaless CRD for a kind that belongs to other software.
pub(crate) fn third_party_crd(group: &str, plural: &str, kind: &str) -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{group}")},
        "spec": {
            "group": group, "scope": "Namespaced",
            "names": {"plural": plural, "singular": kind.to_lowercase(), "kind": kind, "listKind": format!("{kind}List")},
            "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}],
        },
    })
}

/// Returns the violations of the `restricted` Pod Security level in a pod or a workload's pod template, as the API
/// server reports them. Also requires a read-only root file system, which Roompin guarantees in addition.
pub(crate) async fn pod_security_violations(client: &Client, object: &Value) -> Vec<String> {
    let spec = if object["kind"] == "Pod" { &object["spec"] } else { &object["spec"]["template"]["spec"] };
    if spec.is_null() {
        return Vec::new();
    }
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}, "spec": spec});
    // These fields refer to objects that do not exist in the test namespace.
    for field in ["serviceAccountName", "serviceAccount", "priorityClassName"] {
        pod["spec"].as_object_mut().unwrap().remove(field);
    }
    // A StatefulSet adds a volume for each of its claim templates.
    for claim in object["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten() {
        let name = &claim["metadata"]["name"];
        let volumes = pod["spec"].as_object_mut().unwrap().entry("volumes").or_insert(json!([]));
        volumes.as_array_mut().unwrap().push(json!({"name": name, "persistentVolumeClaim": {"claimName": name}}));
    }
    let refused = apply(client, &pod, "restricted", ApplyMode::DryRun).await.err().unwrap_or_default();
    let reason = refused.split_once("restricted:latest\": ").map_or(refused.as_str(), |(_, reason)| reason);
    let reason = reason.split(": Forbidden").next().filter(|reason| !reason.is_empty());
    let mut violations: Vec<_> = reason.into_iter().map(str::to_owned).collect();
    let containers =
        ["containers", "initContainers"].iter().flat_map(|list| spec[list].as_array().into_iter().flatten());
    for container in containers.filter(|one| one["securityContext"]["readOnlyRootFilesystem"] != true) {
        violations.push(format!("{} has a writable root file system", container["name"]));
    }
    violations
}

/// Returns the selectors that are empty or match none of the given workloads.
pub(crate) fn invalid_selectors(objects: &[Value]) -> Vec<String> {
    let pods: Vec<&Value> = objects.iter().map(|object| &object["spec"]["template"]["metadata"]["labels"]).collect();
    let fits = |required: &Value| {
        let required = required.as_object();
        required.is_some_and(|required| {
            !required.is_empty()
                && pods.iter().any(|labels| required.iter().all(|(key, value)| labels.get(key) == Some(value)))
        })
    };
    let selector = |object: &Value| match object["kind"].as_str() {
        Some("Service") => Some(object["spec"]["selector"].clone()),
        Some("Deployment" | "StatefulSet" | "PodDisruptionBudget" | "PodMonitor") => {
            Some(object["spec"]["selector"]["matchLabels"].clone())
        }
        Some("NetworkPolicy") => Some(object["spec"]["podSelector"]["matchLabels"].clone()),
        _ => None,
    };
    objects
        .iter()
        .filter_map(|object| Some((object, selector(object)?)))
        .filter(|(_, required)| !fits(required))
        .map(|(object, required)| format!("{} {} selects {required}", object["kind"], object["metadata"]["name"]))
        .collect()
}
