//! Keeps a deleted shard for as long as its recorders hold recordings.
//!
//! Such a shard loses its workloads like any other deleted shard, and no longer counts as part of its Jitsi. It keeps
//! only its recorders and the objects that they need. A storage bucket can therefore be down for days without losing a
//! recording or delaying an upgrade.

use std::collections::BTreeSet;

use controller_api::{JitsiShard, Phase, SHARD_LABEL, ShardStatus};
use controller_objects::{
    build::{Kinds, Object},
    kinds::shard_kinds,
};
use controller_plan::count;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;

use super::{Context, status};
use crate::{
    apply::{self, LiveObjects},
    observe::{self, PodView, recorder::holds_recording},
    status::{Fact, conditions, find, kinds},
};

const REASON: &str = "RecordingsWaiting";
/// Values of the component label whose objects and pods are kept while a deleted shard holds recordings.
const RETAINED: [&str; 4] = ["jibri", "sip-jibri", "protection", "env"];

/// Returns whether the shard has been deleted and remains only because its recorders hold recordings.
pub(super) fn is_retained(shard: &JitsiShard) -> bool {
    let ready = shard.status.as_ref().and_then(|status| find(&status.conditions, kinds::READY));
    shard.metadata.deletion_timestamp.is_some() && ready.is_some_and(|ready| ready.reason == REASON)
}

/// Returns the existing objects that a recorder needs.
pub(super) fn objects(live: &LiveObjects) -> Vec<Object> {
    live.all().filter(|object| is_needed(*object)).cloned().map(Object::from).collect()
}

fn is_needed(object: &impl ResourceExt) -> bool {
    object.labels().get("app.kubernetes.io/component").is_some_and(|component| RETAINED.contains(&component.as_str()))
}

/// Returns whether the recorders of a deleted shard hold recordings. If they do, this also updates the shard's status
/// and deletes everything except the recorders and the objects that they need. `version` is the shard's current
/// resourceVersion.
pub(super) async fn retain(
    context: &Context,
    shard: &JitsiShard,
    version: Option<String>,
) -> Result<bool, apply::Error> {
    let client = &context.client;
    let leadership = &context.leadership;
    let namespace = shard.namespace().unwrap_or_default();
    let uid = shard.uid().unwrap_or_default();

    let selector = format!("{SHARD_LABEL}={}", shard.name_any());
    let mut pods = observe::pods(client, &namespace, &selector).await?;
    pods.retain(|pod| pod.owner_references().iter().any(|owner| owner.uid == uid));

    let mut old = shard.status.clone().unwrap_or_default();
    // Also wait for the recordings in `status.groups`. The group reconciler lists each one there until it has reported
    // the recording's outcome.
    let unreported = std::mem::take(&mut old.groups).into_iter().flat_map(|group| group.recordings.into_values());
    let holders: BTreeSet<_> =
        pods.iter().filter(|pod| holds_recording(pod)).map(ResourceExt::name_any).chain(unreported).collect();
    if holders.is_empty() {
        return Ok(false);
    }

    let waiting_for = format!(
        "{} to be stored or collected ({})",
        count(holders.len() as u64, "recording"),
        Vec::from_iter(holders).join(", ")
    );
    let ready = Fact::new(kinds::READY, false, REASON, format!("Deleted; waiting for {waiting_for}."));
    let new = ShardStatus {
        observed_generation: shard.metadata.generation,
        phase: Some(Phase::Drained),
        waiting_for: Some(waiting_for),
        conditions: conditions(&old.conditions, vec![ready], shard.metadata.generation, context.now()),
        ..ShardStatus::default()
    };
    if new != old {
        let meta = ObjectMeta { resource_version: version, ..shard.metadata.clone() };
        status::put::<JitsiShard>(context, &meta, &new).await?;
    }

    let live = LiveObjects::list(client, &namespace, &shard_kinds(Kinds::default()), &selector).await?;
    apply::prune(client, leadership, &live, &uid, &objects(&live).iter().collect::<Vec<_>>()).await?;
    for pod in pods.iter().filter(|pod| !is_needed(*pod) && !PodView(pod).is_deleting()) {
        apply::delete_pod(client, leadership, pod).await?;
    }
    Ok(true)
}
