//! Collects what decides how much of the cluster a shard's groups may use.

use controller_api::{GroupKind, JITSI_LABEL, JitsiShard};
use controller_objects::build::{self, Component};
use controller_plan::capacity::{Allowance, Placements, Shortage};
use kube::{ResourceExt, core::DeserializeGuard};

use super::state::GroupsState;
use crate::{
    apply,
    kube_client::reader::Reader,
    observe::{self, OwnerState, placement::placements},
    reconcile::{Context, nodes::NodeState},
};

pub(super) struct Capacity {
    own: Placements,
    shortage: Shortage,
}

impl Capacity {
    pub(super) async fn observe(
        context: &Context,
        reader: &Reader,
        observed: &GroupsState,
    ) -> Result<Self, apply::Error> {
        let is_unreachable = |name: &str| observed.nodes.get(name).is_some_and(NodeState::is_unreachable);
        let refusal = |component| if component == Component::Jvb { observed.refusal(GroupKind::Jvb) } else { None };
        let own = placements(&observed.pods, is_unreachable, refusal);

        // Reading all shards for each of them is costly, so that is done only while it can matter.
        let mut shards = vec![(*observed.shard).clone()];
        let mut desired = None;
        if let Some(jitsi) = &observed.model.jitsi
            && context.state.has_shortage(&observed.model.namespace, observed.now)
        {
            let api = reader.api::<DeserializeGuard<JitsiShard>>(&observed.model.namespace);
            let all = reader.list(&api, &format!("{JITSI_LABEL}={jitsi}")).await?;

            let others = all.into_iter().filter_map(|shard| shard.0.ok());
            let others = others.filter(|other| other.metadata.name != observed.shard.metadata.name);
            shards.extend(others.filter(|other| other.owner_references() == observed.shard.owner_references()));

            if let OwnerState::Alive(owner) = observe::owner(reader, &observed.shard).await? {
                desired = owner.desired_shards.and_then(|number| number.try_into().ok());
            }
        }

        if Shortage::is_reported_by(&observed.shard, observed.now) {
            context.state.record_shortage(&observed.model.namespace, observed.now);
        }
        Ok(Self { own, shortage: Shortage::of(&observed.shard, &shards, desired, observed.now) })
    }

    pub(super) fn of_bridges_or_jigasi(&self, observed: &GroupsState, kind: GroupKind) -> Allowance {
        match kind {
            // Other shards may depend on these bridges.
            GroupKind::Jvb if observed.model.bridges.shared => Allowance::ALL,
            GroupKind::Jvb => Allowance::of_bridges(&self.own, self.shortage),
            _ => Allowance { first: false, grow: !self.own.is_lost(), idle: true },
        }
    }

    pub(super) fn of_recorders(&self, observed: &GroupsState, kind: GroupKind, creates_bridges: bool) -> Allowance {
        let bridge = &observed.model.bridges.pod;
        let shares_nodes = build::recorders_of(&observed.model, kind).is_some_and(|recorders| {
            recorders.pod.node_selector == bridge.node_selector
                && recorders.pod.affinity.node_affinity == bridge.affinity.node_affinity
        });
        let is_refused = observed.refusal(GroupKind::Jvb).is_some();

        Allowance::of_recorders(&self.own, self.shortage, creates_bridges && !is_refused, shares_nodes)
    }
}
