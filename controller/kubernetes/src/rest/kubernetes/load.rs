//! The groups and the load of each shard, computed from the watch caches.

use std::{collections::BTreeMap, sync::Arc};

use controller_api::GroupKind;
use controller_rest::metrics::GroupSample;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, ResourceExt, core::DeserializeGuard};

use super::find;
use crate::{
    metrics::LoadSample,
    rest::{Rest, instance::Instance},
    status,
};

impl Rest {
    /// Returns all groups from the watch cache, for metrics.
    #[must_use]
    pub fn seen(&self) -> Vec<GroupSample> {
        let mut samples = Vec::new();
        for guard in self.shards.state() {
            let Ok(shard) = &guard.0 else { continue };
            for model in find::of_shard(self, shard).unwrap_or_default() {
                let status = shard.status.as_ref().map(|status| status.groups.as_slice()).unwrap_or_default();
                let status = status.iter().find(|group| group.kind == model.kind).cloned().unwrap_or_default();
                samples.push(GroupSample {
                    namespace: shard.metadata.namespace.clone().unwrap_or_default(),
                    shard: shard.metadata.name.clone().unwrap_or_default(),
                    kind: model.kind,
                    name: find::name(self, shard, model.kind),
                    min: model.options.min,
                    max: model.options.max,
                    status,
                    periods: model.schedule.iter().flat_map(|s| s.periods.iter().map(|p| p.name.clone())).collect(),
                });
            }
        }

        samples
    }

    /// Returns the participants, visitors, conferences and calls of each shard and the status of each Jitsi, for the
    /// status page and metrics.
    #[must_use]
    pub fn load(&self) -> LoadSample {
        let mut calls = BTreeMap::<_, u64>::new();
        for pod in self.pods.state() {
            let instance = Instance(&pod);
            if let (Some(GroupKind::Jigasi), Some(shard), false) =
                (instance.kind(), pod.owner_references().first(), instance.ended())
            {
                let sum = calls.entry(shard.uid.clone()).or_default();
                *sum = sum.saturating_add(instance.report().and_then(|report| report.endpoints).unwrap_or(0));
            }
        }

        let shards = self.shards.state().into_iter().filter_map(|shard| {
            let key = key(&*shard);
            let status = shard.0.as_ref().ok()?.status.as_ref()?;
            let calls = calls.get(&shard.uid().unwrap_or_default()).copied().unwrap_or(0).try_into().ok();
            Some((key, [status.people, status.conferences, calls]))
        });

        let all = self.shards.state();
        let visitors =
            all.iter().filter_map(|shard| Some((key(&**shard), shard.0.as_ref().ok()?.status.as_ref()?.visitors?)));
        let jitsis = self
            .jitsis
            .state()
            .into_iter()
            .filter_map(|jitsi| Some((key(&*jitsi), jitsi.0.as_ref().ok()?.status.clone()?)));

        let mut stalled = stalled_in(&all, |shard| Some(&shard.status.as_ref()?.conditions));
        stalled.extend(stalled_in(&self.jitsis.state(), |jitsi| Some(&jitsi.status.as_ref()?.conditions)));

        LoadSample { stalled, shards: shards.collect(), visitors: visitors.collect(), jitsis: jitsis.collect() }
    }
}

/// Returns the metric labels (namespace, kind, name and reason) of each resource that has the `Stalled` condition or
/// cannot be parsed.
fn stalled_in<K: Resource<DynamicType = ()>>(
    all: &[Arc<DeserializeGuard<K>>],
    conditions: fn(&K) -> Option<&Vec<Condition>>,
) -> Vec<[String; 4]> {
    let labels = |resource: &Arc<DeserializeGuard<K>>| {
        let reason = match &resource.0 {
            Ok(parsed) => status::find(conditions(parsed)?, status::kinds::STALLED)?.reason.as_str(),
            Err(_) => "Malformed",
        };
        let [namespace, name] = key(&**resource);
        Some([namespace, K::kind(&()).into_owned(), name, reason.to_owned()])
    };
    all.iter().filter_map(labels).collect()
}

fn key(object: &impl ResourceExt) -> [String; 2] {
    [object.namespace().unwrap_or_default(), object.name_any()]
}
