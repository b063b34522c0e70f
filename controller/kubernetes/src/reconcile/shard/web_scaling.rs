//! Leaves the number of web pods to an autoscaler, for `web.externalScaling`.
//!
//! When the only field manager that owns `replicas` stops applying the field, Kubernetes resets it to 1. The controller
//! therefore first applies the current value under a second field manager, which owns the field until the autoscaler
//! changes it.

use std::borrow::Cow;

use controller_api::MANAGER;
use controller_objects::{
    build::{Component, Object, name},
    model::ShardModel,
};
use k8s_openapi::api::apps::v1::Deployment;
use kube::ResourceExt;
use serde_json::json;

use crate::{
    apply::{LiveObjects, Target, Write},
    reconcile::step::Step,
};

/// Field manager that owns `replicas` until an autoscaler takes it over.
const HANDOVER_MANAGER: &str = "roompin-controller-handover";

fn existing(model: &ShardModel, live: &LiveObjects) -> Option<Deployment> {
    live.typed("Deployment", &name(&model.name, Component::Web))
}

/// Returns the model with `web.replicas` set to the Deployment's current value if an external autoscaler controls it.
/// The disruption budget of the web pods is derived from that number.
pub(super) fn with_current_replicas<'a>(model: &'a ShardModel, live: &LiveObjects) -> Cow<'a, ShardModel> {
    let mut model = Cow::Borrowed(model);
    if model.web.external_scaling
        && let Some(replicas) = existing(&model, live).and_then(|deployment| deployment.spec?.replicas)
    {
        model.to_mut().web.replicas = replicas;
    }
    model
}

/// Removes `replicas` from the `desired` Deployment if another field manager owns the field. Otherwise returns the step
/// that hands it over, which triggers another reconcile. If the Deployment does not exist yet, the field stays, to set
/// the initial number of pods.
pub(super) fn release_replicas(model: &ShardModel, live: &LiveObjects, desired: &mut Object) -> Option<Step> {
    let existing = existing(model, live)?;
    let mut others = existing.managed_fields().iter().filter(|entry| entry.manager.as_deref() != Some(MANAGER));
    let has_other_owner =
        others.any(|entry| entry.fields_v1.as_ref().is_some_and(|fields| fields.0["f:spec"]["f:replicas"].is_object()));

    if has_other_owner {
        if let Object::Deployment(Deployment { spec: Some(spec), .. }) = desired {
            spec.replicas = None;
        }
        return None;
    }

    // The write fails with a conflict if the autoscaler has changed the value in the meantime.
    let document = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": existing.name_any(), "uid": existing.uid() },
        "spec": { "replicas": with_current_replicas(model, live).web.replicas },
    });
    let write = Write::share("hand over the replicas of", Target::of(&existing), document, HANDOVER_MANAGER);

    // A rejection must not block the shard's other objects. The Deployment keeps its current number of pods.
    Some(Step::Optional(Box::new(write.into())))
}
