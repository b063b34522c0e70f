//! Warns about memory limits that a LimitRange has given to pods which need more.

use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use super::problems::Problems;
use crate::{model::Problem, quantity::amount};

/// The annotation in which the API server lists the defaults that it has set.
const DEFAULTS: &str = "kubernetes.io/limit-ranger";
/// Jicofo's heap grows to 3 GiB, and a recorder's shared memory alone to 2 GiB.
const NEEDED_BYTES: f64 = 4.0 * 1024.0 * 1024.0 * 1024.0;

/// Returns a warning for Jicofo and for the recorders, if one of their `pods` has such a limit.
pub fn warnings(pods: &[&Pod]) -> Vec<Problem> {
    let mut problems = Problems::default();
    for component in ["jicofo", "jibri"] {
        if let Some(limit) = pods.iter().find_map(|pod| low_default_limit(pod, component)) {
            let advice = format!("a LimitRange limits the memory to {limit}, but the pod may need 4Gi; set a limit");
            problems.warn(format!("spec.{component}.resources"), advice);
        }
    }
    problems.warnings
}

fn low_default_limit<'a>(pod: &'a Pod, component: &str) -> Option<&'a str> {
    // For example: "LimitRanger plugin set: cpu request for container jibri; cpu, memory limit for container jibri".
    let mut defaults = pod.metadata.annotations.as_ref()?.get(DEFAULTS)?.split(';');
    if !defaults.any(|part| part.contains("memory") && part.ends_with(&format!("limit for container {component}"))) {
        return None;
    }

    let container = pod.spec.as_ref()?.containers.iter().find(|container| container.name == component)?;
    let limit = &container.resources.as_ref()?.limits.as_ref()?.get("memory")?.0;
    (amount(&json!(limit))? < NEEDED_BYTES).then_some(limit)
}
