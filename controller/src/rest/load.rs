//! Load of each shard, computed from the watch caches.

use std::collections::BTreeMap;

use kube::ResourceExt;

use super::{Rest, instance::Instance};
use crate::{api::GroupKind, metrics::LoadSample};

impl Rest {
    /// Returns the participants, visitors, conferences and calls of each shard and the status of each Jitsi, for the
    /// status page and metrics.
    #[must_use]
    pub fn load(&self) -> LoadSample {
        let mut calls = BTreeMap::<_, u64>::new();
        for pod in self.pods.state() {
            let instance = Instance(&pod);
            if let (Some(GroupKind::Jigasi), Some(shard), false) = (instance.kind(), instance.shard(), instance.ended())
            {
                let sum = calls.entry([pod.namespace().unwrap_or_default(), shard.to_owned()]).or_default();
                *sum = sum.saturating_add(instance.report().and_then(|report| report.endpoints).unwrap_or(0));
            }
        }
        let shards = self.shards.state().into_iter().filter_map(|shard| {
            let (key, status) = (key(&*shard), shard.0.as_ref().ok()?.status.as_ref()?);
            let calls = calls.get(&key).copied().unwrap_or(0).try_into().ok();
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
        LoadSample { shards: shards.collect(), visitors: visitors.collect(), jitsis: jitsis.collect() }
    }
}

fn key(object: &impl ResourceExt) -> [String; 2] {
    [object.namespace().unwrap_or_default(), object.name_any()]
}
