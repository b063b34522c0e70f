//! Collects the overlays (`podTemplate` fields) of a spec, and checks each of them on its own. Errors that depend on
//! the pod to which an overlay is applied are found by [`crate::build`].

mod schema;

use controller_api::BUILT_IN_CONTAINERS;
use k8s_openapi::api::core::v1::PodTemplateSpec;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    checks::{pod::reject_reserved, problems::Problems, syntax, variables},
    components,
    model::{Component, Overlay, Overlays},
    resources::overlay::{
        merge::{DIRECTIVE, is_deletion, is_replacement},
        merged,
    },
};

/// Path of the overlay for all pods.
const ALL_PODS: &str = "spec.podTemplate";
/// Paths in a pod template that an overlay must not delete or replace as a whole, because the controller relies on
/// their contents.
const PROTECTED: [&str; 6] =
    ["", ".metadata", ".metadata.labels", ".metadata.annotations", ".spec", ".spec.containers"];
/// Fields of the pod's spec that an overlay must not set, each with its error message.
const FORBIDDEN: [(&str, &str); 3] = [
    ("restartPolicy", "is set by the controller; remove it"),
    ("serviceAccount", "is deprecated; use 'serviceAccountName'"),
    ("ephemeralContainers", "cannot be set in a template; use 'kubectl debug'"),
];

/// Returns the valid overlays in the spec of a Jitsi or a shard.
pub(super) fn collect(spec: &impl Serialize, problems: &mut Problems) -> Overlays {
    let resource = json!({ "spec": spec });
    let mut read = |path: String| {
        let value = lookup(&resource, &format!(".{path}"))?;

        let mut found = Problems::default();
        check(&path, value, &mut found);
        match found.finish() {
            Ok(warnings) => warnings.into_iter().for_each(|warning| problems.warn(warning.path, warning.advice)),
            Err(invalid) => {
                problems.extend(invalid.0);
                return None;
            }
        }

        let patch = value.as_object()?.clone();
        if let Err(error) = merged(&PodTemplateSpec::default(), &patch) {
            problems.add(path, format!("is not a pod template: {error}"));
            return None;
        }
        Some(Overlay { path, patch })
    };

    let all_pods = read(ALL_PODS.to_owned());
    let descriptors = components::ALL.iter().map(|definition| definition.descriptor());
    let by_component =
        descriptors.filter_map(|one| Some((one.component, read(format!("{}.podTemplate", one.spec_path))?))).collect();
    Overlays { all_pods, by_component, ..Overlays::default() }
}

/// Returns the value at a path such as `.spec.containers`.
fn lookup<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    value.pointer(&path.replace('.', "/"))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn check(path: &str, overlay: &Value, problems: &mut Problems) {
    schema::check(path, overlay, problems);

    for field in PROTECTED {
        let Some(value) = lookup(overlay, field) else { continue };
        let keeps_contents =
            !is_deletion(value) && !is_replacement(value) && items(value).iter().all(|item| item[DIRECTIVE].is_null());
        problems.check(
            keeps_contents,
            &format!("{path}{field}"),
            "has contents that the controller needs, so they cannot be deleted or replaced; change single fields \
             instead",
        );
    }

    for (field, advice) in FORBIDDEN {
        problems.check(overlay["spec"].get(field).is_none(), &format!("{path}.spec.{field}"), advice);
    }
    check_metadata(path, &overlay["metadata"], problems);

    for container in items(&overlay["spec"]["containers"]) {
        let Some(name) = container["name"].as_str() else { continue };
        let container_path = format!("{path}.spec.containers[{name}]");
        if path == ALL_PODS && !BUILT_IN_CONTAINERS.contains(&name) {
            let advice = format!(
                "no component has this container; use one of {}, or add a sidecar to 'initContainers' with \
                 'restartPolicy: Always'",
                BUILT_IN_CONTAINERS.join(", ")
            );
            problems.add(&container_path, advice);
        }

        for variable in items(&container["env"]) {
            let name = variable["name"].as_str().unwrap_or_default();
            variables::advise(&format!("{container_path}.env"), name, variable["value"].as_str(), problems);
        }

        let affects_media = |port: &Value| is_replacement(port) || port["protocol"] == "UDP";
        let changes_media_port =
            name == Component::Jvb.as_str() && items(&container["ports"]).iter().any(affects_media);
        problems.check(
            !changes_media_port,
            &format!("{container_path}.ports"),
            "the controller chooses the UDP port of each bridge; use 'jvb.ports' and 'jvb.exposure'",
        );
    }
}

fn check_metadata(path: &str, metadata: &Value, problems: &mut Problems) {
    for (field, value) in metadata.as_object().into_iter().flatten().filter(|(field, _)| *field != DIRECTIVE) {
        let path = format!("{path}.metadata.{field}");
        if field != "labels" && field != "annotations" {
            problems.add(path, "cannot be set; the metadata may have only 'labels' and 'annotations'");
            continue;
        }

        let entries = value.as_object().into_iter().flatten().filter(|(key, _)| *key != DIRECTIVE);
        let entries =
            entries.map(|(key, value)| (key.clone(), value.as_str().unwrap_or_default().to_owned())).collect();
        reject_reserved(&path, &entries, problems);
        for (key, value) in entries.iter().filter(|(key, value)| field == "labels" && !syntax::label(key, value)) {
            problems
                .add(&path, format!("'{key}: {value}' is not a valid label; use the form 'example.org/team: video'"));
        }
    }
}
