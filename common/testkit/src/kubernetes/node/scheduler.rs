//! A minimal scheduler that picks the emptiest node on which a pod fits. It considers cordons, taints, node names,
//! node selectors, host ports and memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::{
    api::core::v1::{Node, Pod},
    apimachinery::pkg::api::resource::Quantity,
};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

type Port = (Option<String>, i32);

fn host_ports(pod: &Pod) -> BTreeSet<Port> {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let ports = containers.flat_map(|container| container.ports.iter().flatten());
    ports.filter_map(|port| Some((port.protocol.clone(), port.host_port?))).collect()
}

/// Returns the memory in a list of resources, if its unit is `Mi` or `Gi`.
fn mebibytes(resources: Option<&BTreeMap<String, Quantity>>) -> Option<u64> {
    let text = &resources?.get("memory")?.0;
    let parse = |(unit, factor)| Some(text.strip_suffix(unit)?.parse::<u64>().ok()? * factor);
    [("Mi", 1_u64), ("Gi", 1024)].into_iter().find_map(parse)
}

fn has_memory_for<'a>(node: &Node, pods: impl Iterator<Item = &'a Pod>) -> bool {
    let containers = pods.flat_map(|pod| &pod.spec).flat_map(|spec| &spec.containers);
    let requested: u64 = containers.filter_map(|one| mebibytes(one.resources.as_ref()?.requests.as_ref())).sum();

    node.status.as_ref().and_then(|status| mebibytes(status.allocatable.as_ref())).is_none_or(|all| requested <= all)
}

/// Returns whether the pod requests disk space, and the node says that it has none.
fn lacks_disk_for(node: &Node, pod: &Pod) -> bool {
    json!(node.status)["allocatable"]["ephemeral-storage"] == "0"
        && json!(pod.spec)["containers"][0]["resources"]["requests"]["ephemeral-storage"].is_string()
}

/// Returns the node to which a DaemonSet has pinned the pod.
fn required_node(pod: &Pod) -> Option<Value> {
    const NAME: &str = "/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms/0\
        /matchFields/0/values/0";
    serde_json::to_value(pod.spec.as_ref()?).ok()?.pointer(NAME).cloned()
}

fn node_name(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}

/// Binds pending pods to nodes, or marks them unschedulable with the real scheduler's message.
pub(super) async fn schedule(api: &Api<Pod>, pods: &[Arc<Pod>], nodes: &[Arc<Node>]) {
    let finished = |pod: &Pod| {
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        matches!(phase, Some("Succeeded" | "Failed"))
    };
    let mut placed: Vec<(String, &Pod)> =
        pods.iter().filter(|pod| !finished(pod)).filter_map(|pod| Some((node_name(pod)?.to_owned(), &**pod))).collect();
    for pod in pods.iter().filter(|pod| node_name(pod).is_none() && pod.metadata.deletion_timestamp.is_none()) {
        let (ports, required) = (host_ports(pod), required_node(pod));
        let mut free: Vec<(usize, String)> = Vec::new();
        let mut reason = "node(s) didn't match Pod's node affinity/selector";
        for node in nodes {
            let name = node.name_any();
            let cordoned =
                node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true) || spec.taints.is_some());
            let selector = pod.spec.as_ref().and_then(|spec| spec.node_selector.clone()).unwrap_or_default();
            let eligible = required.as_ref().is_none_or(|required| *required == name)
                && selector.iter().all(|(key, value)| node.labels().get(key) == Some(value));
            if cordoned || !eligible {
                continue;
            }
            let pods_on_node = placed.iter().filter(|(node, _)| *node == name);
            if pods_on_node.clone().any(|(_, other)| !host_ports(other).is_disjoint(&ports)) {
                reason = "node(s) didn't have free ports for the requested pod ports";
            } else if !has_memory_for(node, pods_on_node.clone().map(|(_, other)| *other).chain([&**pod])) {
                reason = "Insufficient memory";
            } else if lacks_disk_for(node, pod) {
                reason = "Insufficient ephemeral-storage";
            } else {
                free.push((pods_on_node.count(), name));
            }
        }
        if let Some((_, node)) = free.into_iter().min() {
            let target = json!({"apiVersion": "v1", "kind": "Node", "name": node});
            let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": pod.name_any()},
                "target": target});
            let binding: Value = binding;
            let bound: Result<Value, _> =
                api.create_subresource("binding", &pod.name_any(), &PostParams::default(), &binding).await;
            if bound.is_ok() {
                placed.push((node, pod));
            }
        } else {
            mark_unschedulable(api, pod, nodes.len(), reason).await;
        }
    }
}

async fn mark_unschedulable(api: &Api<Pod>, pod: &Pod, nodes: usize, reason: &str) {
    let message = format!("0/{nodes} nodes are available: {nodes} {reason}.");
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    if conditions.into_iter().any(|one| one.message.as_deref() == Some(&message)) {
        return;
    }
    // Without a transition time, the condition's age is measured from the pod's creation.
    let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
    let change = Patch::Merge(json!({"status": {"conditions": [condition]}}));
    // A failed write is retried at the next sync.
    let _ = api.patch_status(&pod.name_any(), &PatchParams::default(), &change).await;
}
