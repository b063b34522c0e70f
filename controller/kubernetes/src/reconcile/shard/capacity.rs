//! Reports the pods of a shard that do not fit into the cluster. Other shards and groups give way by these conditions.

use controller_api::GroupKind;
use controller_objects::build::{self, Component};
use controller_plan::capacity;
use kube::ResourceExt;

use super::observe::ShardObservation;
use crate::{
    observe::{admission, placement::placements},
    status::{Fact, kinds},
};

impl ShardObservation {
    pub(super) fn capacity_condition(&self) -> Option<Fact> {
        let bridges = self.status_groups().find(|group| group.kind == GroupKind::Jvb);
        let refusal = |component| {
            let kind = match component {
                Component::Jvb => return self.refused_groups.get(&GroupKind::Jvb).cloned(),
                Component::Prosody => "StatefulSet",
                _ => "Deployment",
            };
            admission::refusal(&self.live, self.live.get(kind, &build::name(&self.shard.name_any(), component))?)
        };

        let is_unreachable = |node: &str| self.activity.unreachable_nodes.contains(node);
        let placements = placements(&self.activity.pods, is_unreachable, refusal);
        let kind = placements.condition(bridges.map_or(0, |group| group.desired))?;

        let pods = if kind == kinds::LACKS_CAPACITY { "the pods that a meeting needs" } else { "further bridges" };
        Some(Fact::new(
            kind,
            true,
            capacity::reason(kind, &self.status),
            format!("The nodes or a quota leave no room for {pods}."),
        ))
    }
}
