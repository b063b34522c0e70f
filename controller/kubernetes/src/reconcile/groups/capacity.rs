//! Collects what decides how much of the cluster a shard's groups may use.

use controller_api::{GroupKind, JITSI_LABEL, JitsiShard};
use controller_objects::build::{self, Component};
use controller_plan::capacity::{Allowance, Placements, Shortage};
use kube::{Api, ResourceExt, core::DeserializeGuard};

use super::context::GroupContext;
use crate::{
    apply::{self, read},
    kube_client::pass,
    observe::placement::placements,
    reconcile::nodes::NodeState,
};

pub(super) struct Capacity {
    own: Placements,
    shortage: Shortage,
}

impl Capacity {
    pub(super) async fn observe(ctx: &GroupContext<'_>) -> Result<Self, apply::Error> {
        let is_unreachable = |name: &str| ctx.nodes.get(name).is_some_and(NodeState::is_unreachable);
        let refusal = |component| if component == Component::Jvb { ctx.refusal(GroupKind::Jvb) } else { None };
        let own = placements(ctx.pods, is_unreachable, refusal);

        // Reading all shards for each of them is costly, so that is done only while it can matter.
        let mut shards = vec![ctx.shard.clone()];
        if let Some(jitsi) = &ctx.model.jitsi
            && ctx.context.fleet.has_shortage(&ctx.model.namespace, ctx.now)
        {
            let api: Api<DeserializeGuard<JitsiShard>> =
                Api::namespaced(ctx.context.client.clone(), &ctx.model.namespace);
            let all = read("list the shards of the Jitsi", pass::list(&api, &format!("{JITSI_LABEL}={jitsi}"))).await?;

            let others = all.into_iter().filter_map(|shard| shard.0.ok());
            shards.extend(others.filter(|other| other.owner_references() == ctx.shard.owner_references()));
        }

        if Shortage::is_reported_by(ctx.shard, ctx.now) {
            ctx.context.fleet.record_shortage(&ctx.model.namespace, ctx.now);
        }
        Ok(Self { own, shortage: Shortage::of(ctx.shard, &shards, ctx.now) })
    }

    pub(super) fn of_bridges_or_jigasi(&self, ctx: &GroupContext<'_>, kind: GroupKind) -> Allowance {
        match kind {
            // Other shards may depend on these bridges.
            GroupKind::Jvb if ctx.model.bridges.shared => Allowance::ALL,
            GroupKind::Jvb => Allowance::of_bridges(&self.own, self.shortage),
            _ => Allowance { first: false, grow: !self.own.is_lost(), idle: true },
        }
    }

    pub(super) fn of_recorders(&self, ctx: &GroupContext<'_>, kind: GroupKind, creates_bridges: bool) -> Allowance {
        let bridge = &ctx.model.bridges.pod;
        let shares_nodes = build::recorders_of(ctx.model, kind).is_some_and(|recorders| {
            recorders.pod.node_selector == bridge.node_selector
                && recorders.pod.affinity.node_affinity == bridge.affinity.node_affinity
        });
        let is_refused = ctx.refusal(GroupKind::Jvb).is_some();

        Allowance::of_recorders(&self.own, self.shortage, creates_bridges && !is_refused, shares_nodes)
    }
}
