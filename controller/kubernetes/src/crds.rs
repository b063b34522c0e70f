//! The custom resource definitions as YAML, as printed by `roompin-controller crds` and stored in `deploy/crds`.

use std::collections::BTreeSet;

use controller_api::{Jitsi, JitsiShard, Phase};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps, JSONSchemaPropsOrArray,
};
use kube::CustomResourceExt;
use serde_json::json;

/// Returns the `Jitsi` and `JitsiShard` definitions, in the order in which they are printed.
pub fn definitions() -> [CustomResourceDefinition; 2] {
    [Jitsi::crd(), JitsiShard::crd()].map(with_default_status).map(without_repetitions)
}

/// Shrinks a definition by replacing each field description that also occurs under `spec.jvb` with "As in spec.jvb.".
/// The size matters because `kubectl apply` stores a copy of the definition in an annotation of at most 256 KiB.
fn without_repetitions(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let schemas =
        crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());

    for fields in schemas.filter_map(|schema| schema.properties.as_mut()?.get_mut("spec")?.properties.as_mut()) {
        let mut original = fields.get("jvb").cloned().unwrap_or_default();
        let mut known = BTreeSet::new();
        visit_descriptions(&mut original, &mut |text| known.extend([text.clone()]));

        for (_, field) in fields.iter_mut().filter(|(name, _)| *name != "jvb") {
            visit_descriptions(field, &mut |text| {
                if known.contains(text) {
                    "As in spec.jvb.".clone_into(text);
                }
            });
        }
    }

    crd
}

fn visit_descriptions(schema: &mut JSONSchemaProps, visit: &mut impl FnMut(&mut String)) {
    schema.description.iter_mut().for_each(&mut *visit);
    if let Some(JSONSchemaPropsOrArray::Schema(items)) = &mut schema.items {
        visit_descriptions(items, visit);
    }
    schema.properties.iter_mut().flatten().for_each(|(_, field)| visit_descriptions(field, visit));
}

/// Gives new resources a default status with the phase `Pending` and an `observedGeneration` of -1. Without an
/// `observedGeneration`, Helm and Flux would consider a resource ready before its first status update. That update can
/// be delayed, because a new controller must acquire the lease first.
fn with_default_status(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let schemas =
        crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
    for status in schemas.filter_map(|schema| schema.properties.as_mut()?.get_mut("status")) {
        status.default = Some(JSON(json!({"phase": Phase::Pending, "observedGeneration": -1})));
        // The SHARDS column of `kubectl get` reads `shards` from both the spec and the status, so a default in the
        // status could hide the desired number in the spec.
        if let Some(shards) = status.properties.as_mut().and_then(|fields| fields.get_mut("shards")) {
            shards.default = None;
        }
    }
    crd
}

/// Returns both definitions as one YAML stream.
///
/// # Errors
/// Fails only if a definition cannot be serialised, which would be a bug.
pub fn yaml() -> Result<String, serde_saphyr::ser::Error> {
    let documents: Result<Vec<String>, _> = definitions().iter().map(document).collect();
    Ok(documents?.join("---\n"))
}

/// Returns one definition as YAML, with a header comment that marks it as generated.
///
/// # Errors
/// See [`yaml`].
pub fn document(crd: &CustomResourceDefinition) -> Result<String, serde_saphyr::ser::Error> {
    Ok(format!(
        "# Printed by `roompin-controller crds`; change controller/api instead.\n{}",
        serde_saphyr::to_string(crd)?
    ))
}
