//! Removes Karpenter's `do-not-disrupt` annotation from a pod once the pod may be evicted.
//!
//! Karpenter neither evicts a pod with this annotation nor removes its node, so the node would otherwise stay half
//! drained for ever.

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::Patch};
use serde_json::{Value, json};

use super::context::Context;
use crate::{
    apply::{Error, patching, write},
    observe::PodView,
};
use controller_api::MANAGER;

const DO_NOT_DISRUPT: &str = "karpenter.sh/do-not-disrupt";
/// Annotation that marks a pod whose `do-not-disrupt` annotation the controller has removed. The controller restores
/// `do-not-disrupt` on such a pod if the eviction is no longer allowed.
const LIFTED: &str = "apps.jit.si/disruption-allowed";

/// Removes the pod's `do-not-disrupt` annotation if eviction is `allowed`. Otherwise restores the annotation, if the
/// controller removed it earlier.
pub(super) async fn allow(context: &Context, pod: &Pod, allowed: bool) -> Result<(), Error> {
    let (remove, add) = if allowed { (DO_NOT_DISRUPT, LIFTED) } else { (LIFTED, DO_NOT_DISRUPT) };
    if PodView(pod).annotation(remove) != Some("true") || PodView(pod).is_deleting() {
        return Ok(());
    }

    annotate(context, pod, json!({remove: null, add: "true"})).await
}

/// Applies a merge patch to the annotations of a pod, if the pod still exists.
pub(super) async fn annotate(context: &Context, pod: &Pod, annotations: Value) -> Result<(), Error> {
    let api = Api::<Pod>::namespaced(context.client.clone(), &pod.namespace().unwrap_or_default());
    let name = pod.name_any();
    let patch = Patch::Merge(json!({"metadata": {"uid": pod.uid(), "annotations": annotations}}));

    match write(&context.leadership, &format!("patch Pod {name}"), api.patch(&name, &patching(MANAGER), &patch)).await {
        Err(error) if !error.is_gone() => Err(error),
        _ => Ok(()),
    }
}
