//! Leaves the number of web pods to an autoscaler, for `web.externalScaling`.
//!
//! When the only field manager that owns `replicas` stops applying the field, Kubernetes resets it to 1. The controller
//! therefore first applies the current value under a second field manager, which owns the field until the autoscaler
//! changes it.

use std::borrow::Cow;

use controller_objects::{
    build::{Component, Object, name},
    model::ShardModel,
};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::{
    apply::{self, LiveObjects, Refusals, write},
    reconcile::Context,
};
use controller_api::MANAGER;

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

/// Makes sure that another field manager owns `replicas`, and then removes the field from the `desired` Deployment. If
/// the Deployment does not exist yet, the field stays, to set the initial number of pods.
pub(super) async fn release_replicas(
    context: &Context,
    model: &ShardModel,
    live: &LiveObjects,
    desired: &mut Object,
) -> Result<(), apply::Error> {
    let Some(existing) = existing(model, live) else { return Ok(()) };
    let mut others = existing.managed_fields().iter().filter(|entry| entry.manager.as_deref() != Some(MANAGER));
    let has_other_owner =
        others.any(|entry| entry.fields_v1.as_ref().is_some_and(|fields| fields.0["f:spec"]["f:replicas"].is_object()));

    if !has_other_owner {
        let name = existing.name_any();
        // Without `force`, the request fails with a conflict if the autoscaler has changed the value in the meantime.
        let patch = Patch::Apply(json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": { "name": name, "uid": existing.uid() },
            "spec": { "replicas": model.web.replicas },
        }));

        let api: Api<Deployment> = Api::namespaced(context.client.clone(), &model.namespace);
        let params = PatchParams::apply(HANDOVER_MANAGER);
        let what = format!("hand over the replicas of Deployment {name}");
        let result = write(&context.leadership, &what, api.patch(&name, &params, &patch)).await;

        // A rejection must not block the shard's other objects. The Deployment keeps its current number of pods.
        let mut refusals = Refusals::default();
        if refusals.keep(result)?.is_none() {
            tracing::warn!(error = refusals.first().map(ToString::to_string), "failed to hand over the web replicas");
            return Ok(());
        }
    }

    if let Object::Deployment(Deployment { spec: Some(spec), .. }) = desired {
        spec.replicas = None;
    }
    Ok(())
}
