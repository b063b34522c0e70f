//! Counters of this leader's scaling actions: instances created and retired, and schedule transitions.
//!
//! The counters are stored by shard and kind, and exported under each group's current name in the REST API. Series are
//! removed when their group is deleted or leadership is lost, so that sums across replicas stay correct.

use std::collections::BTreeMap;

use common::metrics::{IntCounterVec, Registry};
use controller_api::GroupKind;
use parking_lot::Mutex;

use super::GroupSample;

/// Counts of the scaling actions of one group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScalingCounts {
    /// Number of instances created.
    pub launched: u64,
    /// Number of instances selected for removal.
    pub retired: u64,
    /// Number of transitions between schedule periods.
    pub edges: u64,
}

/// Namespace, shard name and kind of a group.
type Key = (String, String, GroupKind);

common::metrics! {
    /// Scaling counters of all groups.
    pub struct ScalingCounters {
        /// Instances created.
        launched: IntCounterVec = "roompin_controller_group_launched_total" ["namespace", "shard", "kind"],
        /// Instances selected for removal.
        retired: IntCounterVec = "roompin_controller_group_retired_total" ["namespace", "shard", "kind"],
        /// Transitions between scheduled periods.
        edges: IntCounterVec = "roompin_controller_group_schedule_edges_total" ["namespace", "shard", "kind"],
    } with {
        known: Mutex<BTreeMap<Key, ScalingCounts>>,
        autoscaler: Option<Autoscaler>,
    }
}

common::metrics! {
    /// The same counters under jitsi-autoscaler's names.
    struct Autoscaler {
        /// Instances created.
        launched: IntCounterVec = "autoscaling_instance_launched_total" ["group"],
        /// Instances selected for removal.
        retired: IntCounterVec = "autoscaling_instance_downscaled_total" ["group"],
        /// Transitions between scheduled periods.
        edges: IntCounterVec = "scheduled_scaling_transitions_total" ["group"],
    }
}

impl ScalingCounters {
    /// Also exports the counters under jitsi-autoscaler's names.
    pub fn add_autoscaler_names(&mut self, registry: &Registry) {
        self.autoscaler = Some(Autoscaler::register(registry));
    }

    pub fn add(&self, namespace: &str, shard: &str, kind: GroupKind, more: ScalingCounts) {
        let mut known = self.known.lock();
        let moved = known.entry((namespace.to_owned(), shard.to_owned(), kind)).or_default();
        moved.launched += more.launched;
        moved.retired += more.retired;
        moved.edges += more.edges;
    }

    pub fn clear(&self) {
        self.known.lock().clear();
    }

    /// Replaces the exported series with those of the groups in `samples`. The stored counts of all other groups are
    /// discarded, unless `samples` is empty.
    pub fn update(&self, samples: &[GroupSample]) {
        let key = |one: &GroupSample| (one.namespace.clone(), one.shard.clone(), one.kind);
        let mut known = self.known.lock();
        if !samples.is_empty() {
            known.retain(|known, _| samples.iter().any(|one| key(one) == *known));
        }

        let update = |families: [&IntCounterVec; 3], labels: fn(&GroupSample) -> Vec<&str>| {
            families.into_iter().for_each(IntCounterVec::reset);
            for one in samples {
                let ScalingCounts { launched, retired, edges } = known.get(&key(one)).copied().unwrap_or_default();
                for (family, count) in families.into_iter().zip([launched, retired, edges]) {
                    family.with_label_values(&labels(one)).inc_by(count);
                }
            }
        };
        update([&self.launched, &self.retired, &self.edges], |one| vec![&one.namespace, &one.shard, one.kind.as_str()]);
        if let Some(names) = &self.autoscaler {
            update([&names.launched, &names.retired, &names.edges], |one| vec![&one.name]);
        }
    }
}
