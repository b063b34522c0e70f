//! The kinds of objects that the resources can own.

use kube::core::GroupVersionKind;

use crate::resources::object::Kinds;

/// Returns the kinds that a `JitsiShard` or `Jitsi` can own, including the optional kinds that this cluster supports.
#[must_use]
pub fn owned_kinds(kinds: Kinds) -> Vec<GroupVersionKind> {
    let mut all: Vec<_> = [
        ("", "ConfigMap"),
        ("", "Secret"),
        ("", "Service"),
        ("", "ServiceAccount"),
        ("apps", "DaemonSet"),
        ("apps", "Deployment"),
        ("apps", "StatefulSet"),
        ("networking.k8s.io", "Ingress"),
        ("networking.k8s.io", "NetworkPolicy"),
        ("policy", "PodDisruptionBudget"),
        ("rbac.authorization.k8s.io", "Role"),
        ("rbac.authorization.k8s.io", "RoleBinding"),
    ]
    .iter()
    .map(|(group, kind)| GroupVersionKind::gvk(group, "v1", kind))
    .collect();

    if kinds.pod_monitor {
        all.push(Kinds::pod_monitor_gvk());
    }
    if kinds.http_route {
        all.push(Kinds::http_route_gvk());
    }
    all
}

/// Like [`owned_kinds`], without the kinds that only a `Jitsi` owns. Leaving them out saves one list request per kind
/// in each reconcile that reads from the API server.
pub fn shard_kinds(kinds: Kinds) -> Vec<GroupVersionKind> {
    let mut all = owned_kinds(kinds);
    all.retain(|gvk| !matches!(&*gvk.kind, "HTTPRoute" | "Ingress" | "Role" | "RoleBinding" | "ServiceAccount"));
    all
}
