//! Counters of this leader's scaling actions: instances created and retired, and schedule transitions.
//!
//! The counters are stored by shard and kind, and exported under each group's current name in the REST API. Series are
//! removed when their group is deleted or leadership is lost, so that sums across replicas stay correct.

use std::collections::BTreeMap;

use common::metrics::counters;
use controller_api::GroupKind;
use parking_lot::{Mutex, MutexGuard};
use prometheus::{IntCounterVec, Registry};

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
/// A metric family and the function that returns its value for a group.
type Column = (IntCounterVec, fn(&ScalingCounts) -> u64);

/// Scaling counters of all groups.
pub struct ScalingCounters {
    known: Mutex<BTreeMap<Key, ScalingCounts>>,
    ours: [Column; 3],
    /// The same counters under jitsi-autoscaler's names.
    autoscaler: Option<[Column; 3]>,
}

impl ScalingCounters {
    pub fn new(registry: &Registry, autoscaler: bool) -> Self {
        let columns = |labels: &[&str], names: [&str; 3]| -> [Column; 3] {
            [
                (counters(registry, names[0], "Instances created.", labels), |moved| moved.launched),
                (counters(registry, names[1], "Instances selected for removal.", labels), |moved| moved.retired),
                (counters(registry, names[2], "Transitions between scheduled periods.", labels), |moved| moved.edges),
            ]
        };

        let ours = [
            "roompin_controller_group_launched_total",
            "roompin_controller_group_retired_total",
            "roompin_controller_group_schedule_edges_total",
        ];
        let theirs = [
            "autoscaling_instance_launched_total",
            "autoscaling_instance_downscaled_total",
            "scheduled_scaling_transitions_total",
        ];

        Self {
            known: Mutex::default(),
            ours: columns(&["namespace", "shard", "kind"], ours),
            autoscaler: autoscaler.then(|| columns(&["group"], theirs)),
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<Key, ScalingCounts>> {
        self.known.lock()
    }

    pub fn add(&self, namespace: &str, shard: &str, kind: GroupKind, more: ScalingCounts) {
        let mut known = self.known();
        let moved = known.entry((namespace.to_owned(), shard.to_owned(), kind)).or_default();
        moved.launched += more.launched;
        moved.retired += more.retired;
        moved.edges += more.edges;
    }

    pub fn clear(&self) {
        self.known().clear();
    }

    /// Replaces the exported series with those of the groups in `samples`. The stored counts of all other groups are
    /// discarded, unless `samples` is empty.
    pub fn update(&self, samples: &[GroupSample]) {
        let key = |one: &GroupSample| (one.namespace.clone(), one.shard.clone(), one.kind);
        let mut known = self.known();
        if !samples.is_empty() {
            known.retain(|known, _| samples.iter().any(|one| key(one) == *known));
        }

        let update = |columns: &[Column], labels: fn(&GroupSample) -> Vec<&str>| {
            for (family, value) in columns {
                family.reset();
                for one in samples {
                    let moved = known.get(&key(one)).copied().unwrap_or_default();
                    family.with_label_values(&labels(one)).inc_by(value(&moved));
                }
            }
        };
        update(&self.ours, |one| vec![one.namespace.as_str(), one.shard.as_str(), one.kind.as_str()]);
        if let Some(columns) = &self.autoscaler {
            update(columns, |one| vec![one.name.as_str()]);
        }
    }
}
