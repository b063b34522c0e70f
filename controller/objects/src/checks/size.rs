//! Checks the total sizes in a spec, which the schema of the CRDs cannot express.

use serde::Serialize;
use serde_json::{Value, json};

use super::problems::Problems;

/// A Secret holds 1 MiB, and the one with the last valid spec also holds the revisions of its references.
const MAX_SPEC_KIB: usize = 768;
/// An object's annotations hold 256 KiB, including those that the controller adds.
const MAX_ANNOTATIONS_KIB: usize = 250;

/// Checks the spec of a Jitsi or of a standalone shard.
pub(crate) fn check(spec: &impl Serialize, problems: &mut Problems) {
    let kib = |value: &Value| value.to_string().len().div_ceil(1024);
    let spec = json!(spec);

    let total = kib(&spec);
    if total > MAX_SPEC_KIB
        && let Some((largest, _)) = spec.as_object().into_iter().flatten().max_by_key(|(_, value)| kib(value))
    {
        let advice = format!(
            "is the largest part of a spec of {total} KiB, but at most {MAX_SPEC_KIB} KiB can be stored; move large \
             values to a ConfigMap or Secret"
        );
        problems.add(format!("spec.{largest}"), advice);
    }

    if kib(&spec["commonAnnotations"]) > MAX_ANNOTATIONS_KIB {
        problems.add("spec.commonAnnotations", format!("must not exceed {MAX_ANNOTATIONS_KIB} KiB in total"));
    }
}
