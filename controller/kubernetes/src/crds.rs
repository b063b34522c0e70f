//! The custom resource definitions as YAML, as printed by `roompin-controller crds` and stored in `deploy/crds`.

use std::collections::BTreeSet;

use controller_api::{Jitsi, JitsiShard, Phase};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
use kube::CustomResourceExt;
use serde_json::json;

/// Limit of a string that declares none. Linux starts no program with a longer environment variable.
const MAX_LENGTH: i64 = 128 * 1024;
/// Limit of a list or map that declares none.
const MAX_ENTRIES: i64 = 5000;

/// Returns the `Jitsi` and `JitsiShard` definitions, in the order in which they are printed.
pub fn definitions() -> [CustomResourceDefinition; 2] {
    [Jitsi::crd(), JitsiShard::crd()].map(|mut crd| {
        let schemas =
            crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());

        for (name, part) in schemas.flat_map(|schema| schema.properties.iter_mut().flatten()) {
            if name == "spec" {
                visit(part, &mut add_limit);
                remove_repetitions(part);
            } else if name == "status" {
                add_default_status(part);
            }
        }
        crd
    })
}

/// Calls `action` with a schema and with every schema in it.
fn visit(schema: &mut JSONSchemaProps, action: &mut impl FnMut(&mut JSONSchemaProps)) {
    action(schema);
    if let Some(JSONSchemaPropsOrArray::Schema(items)) = &mut schema.items {
        visit(items, action);
    }
    if let Some(JSONSchemaPropsOrBool::Schema(values)) = &mut schema.additional_properties {
        visit(values, action);
    }
    schema.properties.iter_mut().flatten().for_each(|(_, field)| visit(field, action));
}

/// Limits a string, list or map, because the spec is copied into a Secret and into every shard.
fn add_limit(schema: &mut JSONSchemaProps) {
    let (limit, default) = match schema.type_.as_deref() {
        Some("string") if schema.enum_.is_none() => (&mut schema.max_length, MAX_LENGTH),
        Some("array") => (&mut schema.max_items, MAX_ENTRIES),
        Some("object") if schema.additional_properties.is_some() => (&mut schema.max_properties, MAX_ENTRIES),
        _ => return,
    };
    limit.get_or_insert(default);
}

/// Shrinks a definition by replacing each field description that also occurs under `spec.jvb` with "As in spec.jvb.".
/// The size matters because `kubectl apply` stores a copy of the definition in an annotation of at most 256 KiB.
fn remove_repetitions(spec: &mut JSONSchemaProps) {
    let Some(fields) = &mut spec.properties else { return };
    let mut known = BTreeSet::new();
    if let Some(original) = fields.get_mut("jvb") {
        visit(original, &mut |schema| known.extend(schema.description.clone()));
    }

    for (_, field) in fields.iter_mut().filter(|(name, _)| *name != "jvb") {
        visit(field, &mut |schema| {
            if schema.description.as_ref().is_some_and(|text| known.contains(text)) {
                schema.description = Some("As in spec.jvb.".to_owned());
            }
        });
    }
}

/// Gives new resources a default status with the phase `Pending` and an `observedGeneration` of -1. Without an
/// `observedGeneration`, Helm and Flux would consider a resource ready before its first status update. That update can
/// be delayed, because a new controller must acquire the lease first.
fn add_default_status(status: &mut JSONSchemaProps) {
    status.default = Some(JSON(json!({"phase": Phase::Pending, "observedGeneration": -1})));
    // The SHARDS column of `kubectl get` reads `shards` from both the spec and the status, so a default in the status
    // could hide the desired number in the spec.
    if let Some(shards) = status.properties.as_mut().and_then(|fields| fields.get_mut("shards")) {
        shards.default = None;
    }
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
