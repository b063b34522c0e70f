//! PodMonitors for the Prometheus operator, derived from the ports that each component declares in its `Wiring`.

use kube::core::{ApiResource, DynamicObject};
use serde_json::json;

use super::{
    labels::{Labels, Target},
    object::{Kinds, Object},
    wiring::{Client, Wiring},
};
use crate::model::ShardModel;

/// Returns the PodMonitor of a component if metrics are enabled, the PodMonitor CRD is installed, and the component
/// allows connections from Prometheus.
///
/// `model` provides the metrics settings. For a component that exists once per Jitsi, `model` is the representative
/// shard that is built from the Jitsi's template (`JitsiModel::sample`).
pub(crate) fn pod_monitor(model: &ShardModel, target: Target, wiring: &Wiring, kinds: Kinds) -> Option<Object> {
    if !model.metrics || !kinds.pod_monitor {
        return None;
    }

    let allows_prometheus = |clients: &[Client]| {
        model.network.is_none() || clients.contains(&Client::Prometheus) || clients.contains(&Client::Anyone)
    };
    let port = wiring
        .listeners
        .iter()
        .filter(|listener| allows_prometheus(&listener.clients))
        .find_map(|listener| listener.metrics)?;

    Some(monitor(target, &model.monitor_labels, port))
}

/// Builds a PodMonitor with the custom `labels` by which Prometheus selects its monitors.
fn monitor(target: Target, labels: &Labels, port: &str) -> Object {
    let data = json!({ "spec": {
        "selector": { "matchLabels": target.pods },
        "podMetricsEndpoints": [{ "port": port, "path": "/metrics" }],
        // Labels each series with its Jitsi, shard and component.
        "podTargetLabels": ["apps.jit.si/jitsi", "apps.jit.si/shard", "app.kubernetes.io/component"],
    } });

    let mut object = DynamicObject::new("", &ApiResource::from_gvk(&Kinds::pod_monitor_gvk())).data(data);
    object.metadata = target.metadata;
    object.metadata.labels.get_or_insert_default().extend(labels.clone());
    object.into()
}
