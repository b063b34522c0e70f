//! Lifts Karpenter's `do-not-disrupt` annotation from a pod that may leave its node.
//!
//! Karpenter neither evicts such a pod nor removes its node, so the node would stay half drained for ever.

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::Patch};
use serde_json::{Value, json};

use super::context::Context;
use crate::{
    apply::{Error, MANAGER, patching, write},
    observe::PodView,
};

const DO_NOT_DISRUPT: &str = "karpenter.sh/do-not-disrupt";
/// Annotation on a pod whose protection must be restored if its node stays.
const LIFTED: &str = "apps.jit.si/disruption-allowed";

/// Lifts or restores a pod's annotation.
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
