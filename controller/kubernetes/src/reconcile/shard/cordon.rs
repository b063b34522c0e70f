//! Finds a shard's pods on cordoned or unreachable nodes, and reports them in a condition.

use std::collections::{BTreeMap, BTreeSet};

use controller_objects::build::Component;
use controller_plan::{cordon::Cordoned, shard::ComponentHealth, shards::NODE_INTERRUPTED};
use k8s_openapi::api::core::v1::Pod;

use crate::{
    observe::PodView,
    reconcile::nodes::NodeState,
    status::{Fact, kinds},
};

/// The components whose pods can leave a node only if the whole shard is replaced. Visitor nodes are included, because
/// they have the same disruption budget rule as Prosody.
pub(super) const SIGNALLING: [Component; 3] = [Component::Prosody, Component::Visitors, Component::Jicofo];

/// Returns which of the shard's web, Prosody and Jicofo pods run on cordoned nodes.
pub(super) fn cordoned(pods: &[Pod], nodes: &BTreeMap<String, NodeState>) -> Cordoned {
    let scheduled = |component: Component| {
        let of_component = pods.iter().map(PodView).filter(move |pod| pod.component() == Some(component.as_str()));
        of_component.filter(|pod| !pod.is_deleting() && !pod.has_terminated()).filter_map(PodView::node_name)
    };
    let signalling = || SIGNALLING.into_iter().flat_map(&scheduled);

    let is_cordoned = |name: &&str| nodes.get(*name).is_some_and(|node| node.cordoned);
    let is_unreachable = |name: &&str| nodes.get(*name).is_some_and(NodeState::is_unreachable);
    // Count the web pods on unreachable nodes too, because Kubernetes would replace them only after five minutes. A
    // shard that has lost its Prosody has no use for another one.
    let has_prosody = scheduled(Component::Prosody).any(|name| !is_unreachable(&name));
    let web_pods =
        scheduled(Component::Web).filter(|name| is_cordoned(name) || (has_prosody && is_unreachable(name))).count();

    Cordoned {
        signalling_nodes: signalling().filter(is_cordoned).map(str::to_owned).collect(),
        interrupted: signalling().any(|name| nodes.get(name).is_some_and(|node| node.interrupted)),
        web_pods: web_pods.try_into().unwrap_or_default(),
    }
}

pub(super) fn unreachable_nodes(nodes: &BTreeMap<String, NodeState>) -> BTreeSet<String> {
    nodes.iter().filter(|(_, node)| node.is_unreachable()).map(|(name, _)| name.clone()).collect()
}

/// Returns the unreachable node on which Prosody or Jicofo has failed. Terminating pods count too, because a
/// StatefulSet does not replace them while their node exists.
pub(super) fn node_of_failure(pods: &[Pod], health: ComponentHealth, unreachable: &BTreeSet<String>) -> Option<String> {
    let has_failed = |pod: &PodView<'_>| {
        health.absent().any(|component| component != Component::Web.as_str() && pod.component() == Some(component))
    };
    let nodes = pods.iter().map(PodView).filter(has_failed).filter_map(PodView::node_name);

    nodes.filter_map(|name| unreachable.get(name)).min().cloned()
}

/// Returns the `OnCordonedNode` condition. A Jitsi replaces each of its shards for which the condition is true.
pub(super) fn condition(cordoned: Option<&Cordoned>) -> Fact {
    match cordoned.map(Cordoned::describe) {
        Some(Some(nodes)) => {
            let reason =
                if cordoned.is_some_and(|cordoned| cordoned.interrupted) { NODE_INTERRUPTED } else { "Cordoned" };
            Fact::new(kinds::CORDONED, true, reason, format!("Prosody or Jicofo runs on {nodes}."))
        }
        Some(None) => {
            Fact::new(kinds::CORDONED, false, "NotCordoned", "Neither Prosody nor Jicofo is on a cordoned node.")
        }
        None => Fact::new(
            kinds::CORDONED,
            None,
            "Forbidden",
            "The controller is not allowed to read nodes, so it cannot move this shard off a node that is being drained. \
             Grant it with controller.nodes in the Helm chart, or components/nodes in kustomize.",
        ),
    }
}
