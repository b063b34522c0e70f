//! Merges `podTemplate` overlays into finished pod templates.

pub(crate) mod merge;

use controller_api::{BUILT_IN_CONTAINERS, BUILT_IN_INIT_CONTAINERS};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use serde_json::{Map, Value, json};

use super::{object::Object, references};
use crate::model::{Component, Overlay, Overlays};

/// Merges two overlays into a component's pod template: first the overlay for all pods, then the component's own.
/// Checksums and revisions must be computed from the result.
pub(crate) fn apply(overlays: &Overlays, component: Component, template: PodTemplateSpec) -> PodTemplateSpec {
    let merged = stages(overlays, component, &template).pop().map_or(template, |(_, merged)| merged);
    references::stamp(component, merged, &overlays.revisions)
}

/// Applies the overlays to the object's pod template, if it has one.
pub(crate) fn apply_to_object(overlays: &Overlays, component: Component, mut object: Object) -> Object {
    if let Some(template) = object.pod_template_mut() {
        *template = apply(overlays, component, std::mem::take(template));
    }
    object
}

/// Applies a component's overlays one after the other, and returns each overlay with the template as it is after that
/// step.
pub(crate) fn stages<'a>(
    overlays: &'a Overlays,
    component: Component,
    template: &PodTemplateSpec,
) -> Vec<(&'a Overlay, PodTemplateSpec)> {
    let for_all = overlays.all_pods.as_ref().map(|overlay| (overlay, without_other_containers(overlay, template)));
    let own = overlays.by_component.get(&component).map(|overlay| (overlay, overlay.patch.clone()));

    let mut stages: Vec<(&Overlay, PodTemplateSpec)> = Vec::new();
    for (overlay, patch) in for_all.into_iter().chain(own) {
        let base = stages.last().map_or(template, |(_, previous)| previous);
        // Validation has rejected every overlay that cannot be deserialised.
        stages.extend(merged(base, &patch).ok().map(|merged| (overlay, merged)));
    }

    for spec in stages.iter_mut().filter_map(|(_, merged)| merged.spec.as_mut()) {
        // With the default DNS policy, a pod on the host network would use the node's resolver, which cannot resolve
        // Services.
        if spec.host_network == Some(true) && spec.dns_policy.is_none() {
            spec.dns_policy = Some("ClusterFirstWithHostNet".to_owned());
        }
    }

    stages
}

/// Merges one patch into a template.
pub(crate) fn merged(template: &PodTemplateSpec, patch: &Map<String, Value>) -> serde_json::Result<PodTemplateSpec> {
    serde_json::from_value(merge::object("", Some(json!(template)), patch).into())
}

/// Returns the patch of the overlay that applies to all pods, without its entries for built-in containers that this
/// `template` does not have. Those entries are meant for other components.
fn without_other_containers(overlay: &Overlay, template: &PodTemplateSpec) -> Map<String, Value> {
    let containers =
        template.spec.iter().flat_map(|spec| spec.containers.iter().chain(spec.init_containers.iter().flatten()));
    let existing: Vec<&str> = containers.map(|container| container.name.as_str()).collect();

    let mut patch = overlay.patch.clone();
    for (field, built_in) in [("containers", &BUILT_IN_CONTAINERS[..]), ("initContainers", &BUILT_IN_INIT_CONTAINERS)] {
        if let Some(Value::Array(list)) = patch.get_mut("spec").and_then(|spec| spec.get_mut(field)) {
            list.retain(|container| {
                container["name"].as_str().is_none_or(|name| existing.contains(&name) || !built_in.contains(&name))
            });
        }
    }

    patch
}
