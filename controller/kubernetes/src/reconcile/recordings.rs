//! Reports the recordings that wait in their pods, and passes corrected settings to them.
//!
//! A Jitsi does both for all of its recorders, because a recording can outlive the spec and the service of its shard.

use controller_api::{BUCKET, GroupKind, MANAGER};
use controller_objects::{build, model::ShardModel, resources::references::BUCKET_KEYS_VOLUME};
use controller_plan::count;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::Patch};
use serde_json::json;

use super::Context;
use crate::{
    apply::{self, patching, write},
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
pub(super) async fn correct_buckets(context: &Context, pods: &[Pod], model: &ShardModel) -> Result<(), apply::Error> {
    for pod in pods.iter().filter(|pod| is_waiting(pod)) {
        let Some(address) = bucket_address(pod, model) else { continue };
        if PodView(pod).annotation(BUCKET) == Some(&address) {
            continue;
        }

        let api: Api<Pod> = Api::namespaced(context.client.clone(), &model.namespace);
        let patch = Patch::Merge(json!({"metadata": {"uid": pod.uid(), "annotations": {BUCKET: address}}}));
        let (name, params) = (pod.name_any(), patching(MANAGER));

        match write(&context.leadership, &format!("annotate Pod {name}"), api.patch(&name, &params, &patch)).await {
            Err(error) if !error.is_gone() => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Returns the bucket's URL, name and region, unless the pod has the keys of another bucket.
fn bucket_address(pod: &Pod, model: &ShardModel) -> Option<String> {
    let kind = GroupKind::ALL.into_iter().find(|kind| PodView(pod).component() == Some(kind.as_str()))?;
    let bucket = build::recorders_of(model, kind)?.bucket.as_ref()?;

    let keys = pod.spec.as_ref()?.volumes.as_ref()?.iter().find(|volume| volume.name == BUCKET_KEYS_VOLUME)?;
    let has_its_keys = keys.secret.as_ref()?.secret_name.as_ref() == Some(&bucket.secret);

    has_its_keys.then(|| format!("{} {} {}", bucket.url, bucket.name, bucket.region))
}
