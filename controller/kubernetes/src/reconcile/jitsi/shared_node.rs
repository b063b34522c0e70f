//! Reports a node whose loss would end all shards of a Jitsi.

use std::collections::{BTreeMap, BTreeSet};

use controller_api::{JITSI_LABEL, JitsiShard, SHARD_LABEL};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::reconciler::JitsiReconciler;
use crate::{
    observe::{self, PodView},
    reconcile::Error,
    status::{Fact, kinds},
};

impl JitsiReconciler<'_> {
    /// Returns the `ShardsShareNode` condition, if it is true. `signalling` are the pods without which a shard fails.
    pub(super) async fn shared_node_condition(&self, signalling: &[Pod]) -> Result<Option<Fact>, Error> {
        let is_staying = |shard: &&JitsiShard| !shard.spec.drain && shard.metadata.deletion_timestamp.is_none();
        let shards: BTreeSet<_> = self.own_shards().filter(is_staying).map(ResourceExt::name_any).collect();
        let Some(node) = shared_node(&shards, signalling) else { return Ok(None) };

        // The controller may lack the permission to list nodes. Proxies and bridges spread over the usable ones.
        let selector = format!("{JITSI_LABEL}={}", self.model.name);
        let pods = observe::pods(&self.context.client, &self.model.namespace, &selector).await?;
        if pods.iter().filter_map(|pod| PodView(pod).node_name()).all(|other| other == node) {
            return Ok(None);
        }

        let text = format!(
            "The loss of the node {node} would end all shards. Once another node has room and is not cordoned, delete \
             one JitsiShard, so that its replacement starts there."
        );
        Ok(Some(Fact::new(kinds::SHARDS_SHARE_NODE, true, "SingleNode", text)))
    }
}

/// Returns a node that has a pod of each of several shards.
fn shared_node<'a>(shards: &BTreeSet<String>, pods: &'a [Pod]) -> Option<&'a str> {
    let mut by_node: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for pod in pods.iter().map(PodView).filter(|pod| !pod.is_deleting() && !pod.has_terminated()) {
        if let Some((node, shard)) = pod.node_name().zip(pod.label(SHARD_LABEL)) {
            by_node.entry(node).or_default().insert(shard.to_owned());
        }
    }

    by_node.into_iter().find(|(_, own)| shards.len() > 1 && own.is_superset(shards)).map(|(node, _)| node)
}
