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
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::{status, step::Step};
use crate::{
    apply::{self, LiveObjects, Target},
    kube_client::reader::Reader,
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

/// What is left of a deleted shard.
pub(super) struct Remains {
    /// The pods that the shard owns directly.
    pods: Vec<Pod>,
    /// The names of the recorders that hold recordings.
    holders: BTreeSet<String>,
    /// The shard's objects. They are read only if there are recordings.
    live: LiveObjects,
    pub(super) is_namespace_ending: bool,
}

impl Remains {
    /// `known` are the shard's objects, if the caller has read them.
    pub(super) async fn read(
        reader: &Reader,
        shard: &JitsiShard,
        known: Option<&LiveObjects>,
    ) -> Result<Self, apply::Error> {
        let namespace = shard.namespace().unwrap_or_default();
        let uid = shard.uid().unwrap_or_default();

        let selector = format!("{SHARD_LABEL}={}", shard.name_any());
        let mut pods = observe::pods(reader, &namespace, &selector).await?;
        pods.retain(|pod| pod.owner_references().iter().any(|owner| owner.uid == uid));

        // Also wait for the recordings in `status.groups`. The group reconciler lists each one there until it has
        // reported the recording's outcome.
        let groups = shard.status.iter().flat_map(|status| &status.groups);
        let unreported = groups.flat_map(|group| group.recordings.values().cloned());
        let holders: BTreeSet<_> =
            pods.iter().filter(|pod| holds_recording(pod)).map(ResourceExt::name_any).chain(unreported).collect();

        let live = match known {
            _ if holders.is_empty() => LiveObjects::default(),
            Some(live) => live.clone(),
            None => LiveObjects::list(reader, &namespace, &shard_kinds(Kinds::default()), &selector).await?,
        };
        Ok(Self { pods, holders, live, is_namespace_ending: false })
    }

    pub(super) fn holds_recordings(&self) -> bool {
        !self.holders.is_empty()
    }

    /// If there are recordings, returns the step that reports them in the status, and deletes everything except the
    /// recorders and the objects that they need.
    pub(super) fn retain(&self, shard: &JitsiShard, now: Timestamp) -> Option<Step> {
        if !self.holds_recordings() {
            return None;
        }

        let waiting_for = format!(
            "{} to be stored or collected ({})",
            count(self.holders.len() as u64, "recording"),
            Vec::from_iter(self.holders.clone()).join(", ")
        );
        let ready = Fact::new(kinds::READY, false, REASON, format!("Deleted; waiting for {waiting_for}."));
        let old = ShardStatus { groups: Vec::new(), ..shard.status.clone().unwrap_or_default() };
        let new = ShardStatus {
            observed_generation: shard.metadata.generation,
            phase: Some(Phase::Drained),
            waiting_for: Some(waiting_for),
            conditions: conditions(&old.conditions, vec![ready], shard.metadata.generation, now),
            ..ShardStatus::default()
        };

        let mut writes = Vec::from_iter((new != old).then(|| status::write(Target::of(shard), &shard.metadata, &new)));
        let needed = objects(&self.live);
        writes.extend(apply::prune(&self.live, &shard.uid().unwrap_or_default(), &Vec::from_iter(&needed)));

        let other_pods = self.pods.iter().filter(|pod| !is_needed(*pod) && !PodView(pod).is_deleting());
        writes.extend(other_pods.map(apply::delete_pod));
        Some(Step::sequence(writes))
    }
}
