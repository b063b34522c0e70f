//! Derives a bridge's JVM heap size from its memory request, or the request from the heap size. All sizes are in MiB.

use std::collections::BTreeMap;

use controller_api::PodSettings;
use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity};
use serde_json::json;

use crate::{
    checks::{pod::requests, problems::Problems},
    quantity::amount,
};

/// The variable that sets the heap size.
const VARIABLE: &str = "VIDEOBRIDGE_MAX_MEMORY";
/// Default heap size. With this size, two bridges and the other pods of their shards fit on a node with 8 GiB.
const DEFAULT_HEAP: u64 = 1536;
/// Maximum heap size that is derived from a pod's memory, equal to the image's default. A larger heap lengthens garbage
/// collection pauses and must be set explicitly.
const MAX_DERIVED_HEAP: u64 = 3072;
/// Minimum heap size with which a bridge starts.
const MIN_HEAP: u64 = 256;
/// Minimum memory that a bridge needs outside the heap, for classes, compiled code, threads and buffers. This overhead
/// grows with the heap, so a large heap gets more than the minimum.
const MIN_OVERHEAD: u64 = 512;

/// Returns the memory that a pod with this heap size needs.
fn pod_memory(heap: u64) -> u64 {
    heap.saturating_add(MIN_OVERHEAD.max(heap / 3))
}

/// Returns the heap size that fits into a pod with this much memory.
fn heap_for_memory(memory: u64) -> u64 {
    memory.saturating_sub(MIN_OVERHEAD.max(memory / 4)).clamp(MIN_HEAP, MAX_DERIVED_HEAP)
}

/// Returns the resources and the heap size of bridges. If the spec sets only one of them, the other is derived from it.
pub(super) fn heap(
    settings: &PodSettings,
    variables: &BTreeMap<String, String>,
    problems: &mut Problems,
) -> (ResourceRequirements, u64) {
    let from_pod =
        settings.env.iter().find(|variable| variable.name == VARIABLE).map(|variable| variable.value.as_deref());
    let configured = from_pod.or_else(|| variables.get(VARIABLE).map(|text| Some(text.as_str())));
    // If the heap size comes from a Secret or a ConfigMap, or cannot be parsed, assume the image's default.
    let configured = configured.map(|text| text.and_then(parse_size).unwrap_or(MAX_DERIVED_HEAP));

    let Some(resources) = &settings.resources else {
        let heap = configured.unwrap_or(DEFAULT_HEAP);
        return (requests("500m", &format!("{}Mi", pod_memory(heap))), heap);
    };

    let memory = |list: &Option<BTreeMap<String, Quantity>>| {
        let bytes = amount(&json!(list.as_ref()?.get("memory")?.0))?;
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the cast saturates, and fractions of a MiB do not matter"
        )]
        Some((bytes / 1_048_576.0) as u64)
    };
    let limit = memory(&resources.limits);
    let request = memory(&resources.requests);

    // The heap must fit into the memory limit, because exceeding the limit kills the process. Exceeding the request is
    // allowed, so a small request does not reduce the heap below the default.
    let heap = configured.unwrap_or_else(|| match (limit, request) {
        (Some(limit), _) => heap_for_memory(limit),
        (None, Some(request)) => heap_for_memory(request).max(DEFAULT_HEAP),
        (None, None) => MAX_DERIVED_HEAP,
    });

    // Kubernetes uses the memory limit as the request if no request is set.
    if let Some(available) = request.or(limit).filter(|available| *available < pod_memory(heap)) {
        let advice = format!(
            "a heap of {heap} MiB needs {} MiB but only {available} MiB are requested, so the node may run out of \
             memory; request more or set a smaller {VARIABLE} in 'env'",
            pod_memory(heap)
        );
        problems.warn("spec.jvb.resources", advice);
    }

    (resources.clone(), heap)
}

/// Parses a size in the JVM's notation, such as `3072m` or `3g`.
fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim();
    let (number, unit) = match text.char_indices().last()? {
        (end, letter) if letter.is_ascii_alphabetic() => (&text[..end], letter.to_ascii_lowercase()),
        _ => (text, 'b'),
    };
    let number: u64 = number.parse().ok()?;

    match unit {
        'b' => Some(number >> 20),
        'k' => Some(number >> 10),
        'm' => Some(number),
        'g' => number.checked_mul(1 << 10),
        't' => number.checked_mul(1 << 20),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(settings: &serde_json::Value, variables: &[(&str, &str)]) -> (Option<String>, u64, usize) {
        let mut problems = Problems::default();
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let settings = serde_json::from_value(settings.clone()).unwrap();
        let (resources, heap) = heap(&settings, &variables, &mut problems);
        let request = resources.requests.and_then(|all| all.get("memory").map(|memory| memory.0.clone()));
        (request, heap, problems.warnings.len())
    }

    #[test]
    fn heap_size_is_derived_from_the_resources() {
        let with_resources = |resources: serde_json::Value| resolve(&json!({"resources": resources}), &[]);
        let large = json!({"limits": {"memory": "12500Mi"}, "requests": {"memory": "10000Mi"}});
        assert_eq!(with_resources(large), (Some("10000Mi".to_owned()), 3072, 0));
        assert_eq!(with_resources(json!({"limits": {"memory": "2Gi"}})), (None, 1536, 0));
        assert_eq!(with_resources(json!({"limits": {"memory": "1Gi"}, "requests": {"memory": "1Gi"}})).1, 512);
        assert_eq!(with_resources(json!({"limits": {"memory": "100Mi"}})), (None, 256, 1));
        // The heap may exceed a request, with a warning.
        assert_eq!(with_resources(json!({"requests": {"memory": "1Gi"}})), (Some("1Gi".to_owned()), 1536, 1));
        assert_eq!(with_resources(json!({"requests": {"cpu": "2"}})), (None, 3072, 0));
        let both = json!({"resources": {"limits": {"memory": "1Gi"}}});
        assert_eq!(
            resolve(&both, &[(VARIABLE, "4g")]),
            (None, 4096, 1),
            "explicit heap size and resources are both kept"
        );
    }

    #[test]
    fn sizes_are_parsed_in_jvm_notation() {
        for (text, mib) in [("3072m", 3072), ("4G", 4096), ("1048576k", 1024), ("1073741824", 1024), ("1t", 1_048_576)]
        {
            assert_eq!(parse_size(text), Some(mib), "{text}");
        }
        for text in ["", "m", "4Gi", "much", "-1g", "1.5g", "99999999999999999t"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }
}
