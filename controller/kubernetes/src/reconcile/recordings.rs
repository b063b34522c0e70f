//! Reports the recordings that wait in their pods, and passes corrected settings to them.
//!
//! A Jitsi does both for all of its recorders, because a recording can outlive the spec and the service of its shard.

use controller_api::{BUCKET, GroupKind};
use controller_objects::{build, model::ShardModel, resources::references::BUCKET_KEYS_VOLUME};
use controller_plan::count;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;

use super::{disruption, step::Step};
use crate::{
    observe::{
        PodView,
        recorder::{bucket_advice, is_at_risk, is_stranded, is_waiting},
    },
    status::{Fact, kinds},
};

/// Returns the `RecordingsAtRisk` condition, if it is true.
pub(super) fn condition(pods: &[Pod], now: Timestamp) -> Option<Fact> {
    let waiting = pods.iter().filter(|pod| is_at_risk(pod, now));
    let waiting: Vec<_> = waiting.map(ResourceExt::name_any).collect();
    let advice = pods.iter().find_map(bucket_advice);

    if waiting.is_empty() {
        return advice.map(|text| Fact::new(kinds::RECORDINGS_AT_RISK, true, "BucketUnusable", text));
    }

    let number = count(waiting.len() as u64, "recording");
    let advice = match pods.iter().find(|pod| is_stranded(pod)).and_then(|pod| PodView(pod).node_name()) {
        Some(node) => format!("The node {node} is unreachable. Deleting it loses the recordings on its disk."),
        None => advice.unwrap_or_else(|| "The pods' logs show the cause.".to_owned()),
    };
    let text = format!("Not stored yet: {number}, in {}. {advice}", waiting.join(", "));
    Some(Fact::new(kinds::RECORDINGS_AT_RISK, true, "RecordingsWaiting", text))
}

/// Writes the current address of the bucket to each waiting recorder, whose script reads it before the next attempt.
pub(super) fn correct_buckets(pods: &[Pod], model: &ShardModel) -> Step {
    Step::sequence(pods.iter().filter(|pod| is_waiting(pod)).filter_map(|pod| {
        let address = bucket_address(pod, model)?;
        let is_outdated = PodView(pod).annotation(BUCKET) != Some(&address);
        is_outdated.then(|| disruption::annotate(pod, &json!({BUCKET: address})))
    }))
}

/// Returns the bucket's URL, name and region, unless the pod has the keys of another bucket.
fn bucket_address(pod: &Pod, model: &ShardModel) -> Option<String> {
    let kind = GroupKind::ALL.into_iter().find(|kind| PodView(pod).component() == Some(kind.as_str()))?;
    let bucket = build::recorders_of(model, kind)?.bucket.as_ref()?;

    let keys = pod.spec.as_ref()?.volumes.as_ref()?.iter().find(|volume| volume.name == BUCKET_KEYS_VOLUME)?;
    let has_its_keys = keys.secret.as_ref()?.secret_name.as_ref() == Some(&bucket.secret);

    has_its_keys.then(|| format!("{} {} {}", bucket.url, bucket.name, bucket.region))
}
