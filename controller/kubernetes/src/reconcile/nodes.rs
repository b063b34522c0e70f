//! Reads the nodes that run the pods, to detect nodes that are being removed, unreachable or deleted.
//!
//! Nodes are cluster-scoped, so a namespaced controller may lack permission to read them. All nodes are then assumed to
//! be healthy. Even then, the disruption budget blocks a node drain, and a pod that disappears is replaced.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use controller_plan::elapsed;
use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::Api;
use parking_lot::Mutex;

use crate::{kube_client::reader::Reader, observe::PodView};

/// Time for which a node's state is cached. All shards share the cache.
const CACHE_TTL: Duration = Duration::from_secs(9);
/// While a node cannot be read, its last known state is used for this long.
const STALE_TTL: Duration = Duration::from_secs(300);
/// Delay before nodes are read again after the API server denied access.
const FORBIDDEN_RETRY_DELAY: Duration = Duration::from_secs(300);
/// Maximum number of concurrent requests.
const MAX_CONCURRENT_READS: usize = 16;
/// Taints that announce the removal of a node. Taints that only mark a node as a candidate for removal, or only
/// recommend its removal, are not listed.
const REMOVAL_TAINTS: [&str; 9] = [
    "karpenter.sh/disrupted",
    "karpenter.sh/disruption",
    "ToBeDeletedByClusterAutoscaler",
    "eks.amazonaws.com/nodegroup=unschedulable",
    "aws-node-termination-handler/asg-lifecycle-termination",
    "aws-node-termination-handler/scheduled-maintenance",
    "cloud.google.com/impending-node-termination",
    "remediator.kubernetes.azure.com/unschedulable",
    "node.kubernetes.io/out-of-service",
];
const INTERRUPTION_TAINT: &str = "aws-node-termination-handler/spot-itn";

/// Observed state of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct NodeState {
    /// The node is cordoned, or its removal has been announced in another way.
    pub(super) cordoned: bool,
    /// The node's machine will be stopped within about two minutes, as a spot machine is. Its pods cannot delay that.
    pub(super) interrupted: bool,
    /// The node does not exist.
    pub(super) gone: bool,
    /// Time at which the node became unreachable.
    pub(super) unreachable_since: Option<Timestamp>,
    /// Time at which this process first saw the node cordoned. The actual time is unknown, because most ways to
    /// announce a node's removal have no timestamp.
    pub(super) cordoned_since: Option<Timestamp>,
}

impl NodeState {
    pub(super) fn is_unreachable(&self) -> bool {
        self.gone || self.unreachable_since.is_some()
    }
}

/// Cache of node states.
#[derive(Debug, Default)]
pub(super) struct Nodes(Mutex<NodeCache>);

#[derive(Debug, Default)]
struct NodeCache {
    states: BTreeMap<String, (Timestamp, NodeState)>,
    forbidden_at: Option<Timestamp>,
    /// For each shard that has pods on cordoned nodes, by UID: the time of the latest check, and those nodes.
    shards: BTreeMap<String, (Timestamp, BTreeMap<String, NodeState>)>,
    changed_shards: BTreeSet<String>,
}

impl Nodes {
    fn known(&self) -> parking_lot::MutexGuard<'_, NodeCache> {
        self.0.lock()
    }

    /// Returns whether the API server recently denied the controller permission to read nodes.
    pub(super) fn is_forbidden(&self, now: Timestamp) -> bool {
        self.known().forbidden_at.is_some_and(|at| elapsed(at, now) < FORBIDDEN_RETRY_DELAY)
    }

    /// Records which of the `nodes` that run a shard's pods are cordoned, and marks the shard as changed if those nodes
    /// differ from the previous call.
    pub(super) fn record_shard(&self, shard: &str, nodes: &BTreeMap<String, NodeState>, now: Timestamp) {
        let mut known = self.known();
        let mut cordoned = nodes.clone();
        cordoned.retain(|_, node| node.cordoned);

        known.shards.retain(|_, (at, _)| elapsed(*at, now) < STALE_TTL);
        if known.shards.remove(shard).unwrap_or_default().1 != cordoned {
            known.changed_shards.insert(shard.to_owned());
        }
        known.shards.extend((!cordoned.is_empty()).then(|| (shard.to_owned(), (now, cordoned))));
    }

    /// Returns the UIDs of the shards whose cordoned nodes have changed since the last call.
    pub(super) fn take_changed_shards(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.known().changed_shards)
    }

    /// Returns the state of the nodes that run these pods. Nodes whose state is unknown are omitted.
    pub(super) async fn states(&self, reader: &Reader, pods: &[Pod], now: Timestamp) -> BTreeMap<String, NodeState> {
        if self.is_forbidden(now) {
            return BTreeMap::new();
        }

        let wanted: BTreeSet<&str> = pods.iter().map(PodView).filter_map(PodView::node_name).collect();
        let due: Vec<String> = {
            let mut known = self.known();
            known.states.retain(|_, (at, _)| elapsed(*at, now) < STALE_TTL);
            // Only a node with a problem causes a write, so only that needs the API server's confirmation.
            let is_usable = |state: &NodeState| !reader.is_fresh() || *state == NodeState::default();
            let is_fresh = |name: &str| {
                known.states.get(name).is_some_and(|(at, state)| elapsed(*at, now) < CACHE_TTL && is_usable(state))
            };
            wanted.iter().filter(|name| !is_fresh(name)).map(|name| (*name).to_owned()).collect()
        };

        let api: Api<Node> = Api::all(reader.client.clone());
        let results = stream::iter(due.into_iter().map(|name| {
            let api = api.clone();
            async move {
                let result = reader.get(&api, &name).await;
                (name, result)
            }
        }));
        let results: Vec<_> = results.buffer_unordered(MAX_CONCURRENT_READS).collect().await;

        let mut known = self.known();
        for (name, result) in results {
            match result {
                Ok(node) => {
                    let mut state = node_state(node.as_ref());
                    let earlier = known.states.get(&name).and_then(|(_, earlier)| earlier.cordoned_since);

                    state.cordoned_since = state.cordoned.then(|| earlier.unwrap_or(now));
                    known.states.insert(name, (now, state));
                }
                Err(error) if error.label() == "forbidden" => {
                    tracing::debug!("not permitted to read nodes, assuming that they are healthy");
                    known.forbidden_at = Some(now);
                    return BTreeMap::new();
                }
                Err(error) => tracing::debug!(%error, node = name, "failed to read node"),
            }
        }

        let found = wanted.into_iter().filter_map(|name| Some((name.to_owned(), known.states.get(name)?.1)));
        found.collect()
    }
}

fn node_state(node: Option<&Node>) -> NodeState {
    let Some(node) = node else { return NodeState { gone: true, ..NodeState::default() } };
    let conditions = node.status.as_ref().and_then(|status| status.conditions.as_deref()).unwrap_or_default();
    let unknown_condition = conditions.iter().find(|one| one.type_ == "Ready" && one.status == "Unknown");

    let has_taint = |taint: &str| {
        let (key, value) = taint.split_once('=').map_or((taint, None), |(key, value)| (key, Some(value)));
        let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
        taints.any(|one| one.key == key && value.is_none_or(|value| one.value.as_deref() == Some(value)))
    };

    let interrupted = has_taint(INTERRUPTION_TAINT)
        || conditions.iter().any(|one| match (&*one.type_, &*one.status) {
            // AKS announces the eviction of a spot machine with this condition. It also sets the condition for mere
            // recommendations, so check the message.
            ("PreemptionScheduled", "True") => one.message.as_ref().is_some_and(|text| text.starts_with("Preempt")),
            // The kubelet announces a shutdown, as on GKE's spot machines.
            ("Ready", "False") => one.message.as_ref().is_some_and(|text| text.contains("node is shutting down")),
            _ => false,
        });

    let is_unschedulable = node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true));
    let cordoned = is_unschedulable
        || interrupted
        || node.metadata.deletion_timestamp.is_some()
        || REMOVAL_TAINTS.into_iter().any(has_taint);

    NodeState {
        cordoned,
        interrupted,
        gone: false,
        cordoned_since: None,
        unreachable_since: unknown_condition.and_then(|one| Some(one.last_transition_time.as_ref()?.0)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[allow(clippy::needless_pass_by_value, reason = "test helper that takes a json! value")]
    fn node(spec: serde_json::Value, ready: &str) -> NodeState {
        let node = json!({"spec": spec, "status": {"conditions": [
            {"type": "MemoryPressure", "status": "Unknown"},
            {"type": "Ready", "status": ready, "lastTransitionTime": "2026-11-21T08:00:00Z"},
        ]}});
        node_state(Some(&serde_json::from_value(node).unwrap()))
    }

    #[test]
    fn not_ready_node_is_not_unreachable() {
        let since = "2026-11-21T08:00:00Z".parse().unwrap();
        assert_eq!(node(json!({}), "True"), NodeState::default());
        assert_eq!(node(json!({}), "False"), NodeState::default(), "the kubelet still reports");
        assert_eq!(node(json!({}), "Unknown"), NodeState { unreachable_since: Some(since), ..NodeState::default() });
        assert_eq!(node(json!({"unschedulable": true}), "True"), NodeState { cordoned: true, ..NodeState::default() });
        assert_eq!(node_state(None), NodeState { gone: true, ..NodeState::default() });
    }

    #[test]
    fn only_final_announcements_count_as_a_removal() {
        let taint = |key, value| json!({"spec": {"taints": [{"key": key, "value": value, "effect": "NoSchedule"}]}});
        let condition = |kind, status, message| json!({"status": {"conditions": [{"type": kind, "status": status, "message": message}]}});
        for (node, expected) in [
            (taint("ToBeDeletedByClusterAutoscaler", "1700000000"), (true, false)),
            (taint("DeletionCandidateOfClusterAutoscaler", "1700000000"), (false, false)),
            (taint("eks.amazonaws.com/nodegroup", "unschedulable"), (true, false)),
            (taint("eks.amazonaws.com/nodegroup", "bridges"), (false, false)),
            (json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}), (true, false)),
            (condition("PreemptionScheduled", "True", "Preempt Scheduled: ."), (true, true)),
            (condition("PreemptionScheduled", "True", "SpotRebalanceRecommendation Advisory: ."), (false, false)),
            (condition("Ready", "False", "node is shutting down"), (true, true)),
            (condition("Ready", "False", "PLEG is not healthy"), (false, false)),
        ] {
            let state = node_state(Some(&serde_json::from_value(node.clone()).unwrap()));
            assert_eq!((state.cordoned, state.interrupted), expected, "{node}");
        }
    }
}
