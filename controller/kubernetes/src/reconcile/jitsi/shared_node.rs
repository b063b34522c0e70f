//! Reports a node whose loss would end all shards of a Jitsi.

use std::collections::{BTreeMap, BTreeSet};

use controller_api::{JitsiShard, SHARD_LABEL};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::observe::JitsiObservation;
use crate::{
    observe::PodView,
    status::{Fact, kinds},
};

impl JitsiObservation {
    /// Returns the `ShardsShareNode` condition, if it is true.
    pub(super) fn shared_node_condition(&self) -> Option<Fact> {
        let node = self.shared_node()?;

        // The controller may lack the permission to list nodes. Proxies and bridges spread over the usable ones.
        if all_run_on(self.pods.iter().chain(self.bridges.iter().flatten()), node) {
            return None;
        }

        let text = format!(
            "The loss of the node {node} would end all shards. Once another node has room and is not cordoned, delete \
             one JitsiShard, so that its replacement starts there."
        );
        Some(Fact::new(kinds::SHARDS_SHARE_NODE, true, "SingleNode", text))
    }

    /// Returns whether several shards share a node, and only a bridge could show that there is another.
    pub(super) fn is_on_one_node(&self) -> bool {
        self.shared_node().is_some_and(|node| all_run_on(self.pods.iter(), node))
    }

    /// Returns a node that has a signalling pod of each of several shards.
    fn shared_node(&self) -> Option<&str> {
        let is_staying = |shard: &&JitsiShard| !shard.spec.drain && shard.metadata.deletion_timestamp.is_none();
        let shards: BTreeSet<_> = self.own_shards().filter(is_staying).map(ResourceExt::name_any).collect();

        let mut by_node: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for pod in self.signalling_pods().map(PodView).filter(|pod| !pod.is_deleting() && !pod.has_terminated()) {
            if let Some((node, shard)) = pod.node_name().zip(pod.label(SHARD_LABEL)) {
                by_node.entry(node).or_default().insert(shard.to_owned());
            }
        }

        by_node.into_iter().find(|(_, own)| shards.len() > 1 && own.is_superset(&shards)).map(|(node, _)| node)
    }
}

fn all_run_on<'a>(pods: impl Iterator<Item = &'a Pod>, node: &str) -> bool {
    pods.filter_map(|pod| PodView(pod).node_name()).all(|other| other == node)
}
