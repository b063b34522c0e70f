//! Collects the input of the shard planner, and calls it.

use std::collections::{BTreeMap, BTreeSet};

use controller_api::{JitsiShard, JitsiShardSpec, SHARD_LABEL};
use controller_objects::{build, components::prosody::login, model::Strategy};
use controller_plan::shards::{self, DesiredShards, Plan, Shard};
use kube::ResourceExt;
use serde_json::json;

use super::{observe::JitsiObservation, shards::kept_annotations};
use crate::{
    apply::{self, drift},
    observe::PodView,
};

impl JitsiObservation {
    pub(super) fn shard_views(&self) -> Vec<Shard> {
        let mut by_region = BTreeMap::new();

        let observe = |resource| {
            let resource: &JitsiShard = resource;
            let region = self.region(resource);
            let (spec, revision) = by_region.entry(region).or_insert_with(|| self.desired_spec(region)).clone();

            let mut observed = Shard::observe(resource, &revision, self.model.sample.node_drain_deadline, self.now);

            observed.ordinal = self.ordinal(resource);
            observed.region = region.map(str::to_owned);
            observed.load = self.loads.get(&observed.name).copied();

            let document = self.document(&observed.name, (spec.clone(), revision), &kept_annotations(resource));
            observed.differs = !drift::is_in_effect(&json!(resource), &document);
            if observed.differs {
                let checksum = document["metadata"]["annotations"][apply::CHECKSUM].as_str();
                let is_manual_edit = resource.annotations().get(apply::CHECKSUM).map(String::as_str) == checksum;
                self.compare_specs(&mut observed, &resource.spec, &spec, is_manual_edit);
            }

            if let Some(proxies) = &self.proxies {
                let verdict = proxies.verdict(&observed.name);
                observed.apply_verdict(&verdict);
            }

            observed
        };
        self.own_shards().map(observe).collect()
    }

    /// Records how the `actual` spec of a shard differs from the `desired` one. If the difference `is_manual_edit`, the
    /// desired web image has already been tried, and is restored in place.
    fn compare_specs(
        &self,
        observed: &mut Shard,
        actual: &JitsiShardSpec,
        desired: &JitsiShardSpec,
        is_manual_edit: bool,
    ) {
        if let Some((old, new)) = self.model_of(actual).zip(self.model_of(desired)) {
            // A web image can be ready and still break every meeting, so it is tried on a new shard first.
            let has_other_web_image = !is_manual_edit && old.web.pod.image != new.web.pod.image;
            observed.current &= !has_other_web_image;

            let has_other_signalling = build::signalling_revision(&old) != build::signalling_revision(&new);
            observed.can_be_copied = !observed.current && (has_other_signalling || has_other_web_image);
            observed.has_changed_login =
                !observed.current && build::login::settings(&old) != build::login::settings(&new);
            observed.has_other_pods =
                old.essential_pods().iter().zip(new.essential_pods()).any(|(old, new)| !old.starts_like(new));
        }

        let may_have_changed_login = !observed.current && login::inputs(actual) != login::inputs(desired);
        observed.has_outdated_login = observed.has_changed_login || may_have_changed_login;
    }

    /// Returns the desired state of the shards. The surge is limited to the free ports, because a shard without a port
    /// may never serve.
    pub(super) fn wanted(&self, spares: Option<usize>) -> DesiredShards {
        let shards = self.model.shards;
        let ports = [self.daemon_set_ports(), self.model.sample.outside.as_ref().map(|outside| outside.ports)];
        let free = ports.into_iter().flatten().map(|all| (all as usize).saturating_sub(shards + spares.unwrap_or(0)));

        let surge = free.fold(self.model.max_surge.of(shards), usize::min).max(1);
        DesiredShards { shards, spares, surge, at_once: !self.model.graceful_upgrade }
    }

    /// Returns the number of host ports that the shards' bridge DaemonSets share.
    fn daemon_set_ports(&self) -> Option<u32> {
        let bridges = &self.model.sample.bridges;
        bridges.per_node.filter(|_| bridges.strategy == Strategy::Daemonset).map(i32::unsigned_abs)
    }

    pub(super) fn plan(&self, wanted: DesiredShards, shards: &[Shard]) -> Plan {
        if self.model.paused {
            return Plan::default();
        }

        let proxy_wait = self.proxy_wait();
        let plan = shards::plan(wanted, shards, &BTreeSet::new(), proxy_wait);
        if plan.new_shards.is_empty() {
            return plan;
        }

        let mut reserved = self.reserved_ordinals();
        if let Some(ports) = self.daemon_set_ports() {
            reserve_colliding(&mut reserved, shards.iter().filter_map(|shard| shard.ordinal), ports);
        }
        shards::plan(wanted, shards, &reserved, proxy_wait)
    }

    /// Returns the ordinals that a new shard must not get: those of all shards in the namespace, and those of deleted
    /// shards that have a pod stuck in termination. Such a pod keeps its name in use, and would join the new shard if
    /// its node came back.
    pub(super) fn reserved_ordinals(&self) -> BTreeSet<u32> {
        let is_stuck = |pod: &PodView<'_>| match pod.node_name().and_then(|name| self.nodes.get(name)) {
            Some(node) => node.is_unreachable(),
            None => pod.0.metadata.deletion_timestamp.as_ref().is_some_and(|deadline| deadline.0 < self.now),
        };
        let stuck = self.left_over_pods.iter().map(PodView).filter(is_stuck).filter_map(|pod| pod.label(SHARD_LABEL));

        let existing = self.shards_in_namespace.iter().filter_map(|shard| shard.metadata.name.as_deref());
        let reserved = self.reserved_names.iter().map(String::as_str);
        existing.chain(reserved).chain(stuck).filter_map(|name| self.ordinal_in(name)).collect()
    }
}

/// Adds to `reserved` the ordinals that would give a new shard's bridge DaemonSet a host port that is already taken,
/// until every free port has an ordinal. A shard's port follows from its ordinal modulo `ports`, the number of host
/// ports.
fn reserve_colliding(reserved: &mut BTreeSet<u32>, existing: impl Iterator<Item = u32>, ports: u32) {
    let mut taken: BTreeSet<_> = existing.filter_map(|ordinal| ordinal.checked_rem(ports)).collect();

    let mut ordinal = 0;
    while taken.len() < ports as usize {
        if !reserved.contains(&ordinal) && !taken.insert(ordinal % ports) {
            reserved.insert(ordinal);
        }
        ordinal += 1;
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn ordinal_with_the_port_of_a_running_shard_is_skipped() {
        let mut reserved = [0, 1].into();
        super::reserve_colliding(&mut reserved, [0].into_iter(), 2);
        assert_eq!(reserved, [0, 1, 2].into());
    }
}
