//! Removes Karpenter's `do-not-disrupt` annotation from a pod once the pod may be evicted.
//!
//! Karpenter neither evicts a pod with this annotation nor removes its node, so the node would otherwise stay half
//! drained for ever.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::{
    apply::{Error, Target, Write},
    observe::PodView,
};

const DO_NOT_DISRUPT: &str = "karpenter.sh/do-not-disrupt";
/// Annotation that marks a pod whose `do-not-disrupt` annotation the controller has removed. The controller restores
/// `do-not-disrupt` on such a pod if the eviction is no longer allowed.
const LIFTED: &str = "apps.jit.si/disruption-allowed";

/// Removes the pod's `do-not-disrupt` annotation if eviction is `allowed`. Otherwise restores the annotation, if the
/// controller removed it earlier.
pub(super) fn allow(pod: &Pod, allowed: bool) -> Option<Write> {
    let (remove, add) = if allowed { (DO_NOT_DISRUPT, LIFTED) } else { (LIFTED, DO_NOT_DISRUPT) };
    let is_due = PodView(pod).annotation(remove) == Some("true") && !PodView(pod).is_deleting();

    is_due.then(|| annotate(pod, &json!({remove: null, add: "true"})))
}

/// Applies a merge patch to the annotations of a pod, if the pod still exists.
pub(super) fn annotate(pod: &Pod, annotations: &Value) -> Write {
    let patch = json!({"metadata": {"uid": pod.uid(), "annotations": annotations}});
    Write::merge("annotate", Target::of(pod), patch).ignoring(Error::is_gone)
}
