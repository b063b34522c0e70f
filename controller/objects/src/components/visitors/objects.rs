//! The StatefulSet and Service of each visitor node.

use controller_api::VISITOR_NODE_LABEL;
use k8s_openapi::api::{apps::v1::StatefulSetSpec, core::v1::PodTemplateSpec};

use crate::{
    components::prosody::{objects as prosody, objects::XMPP_PORT_NAME},
    model::{Component, ShardModel, VisitorsModel},
    resources::{
        labels::{Target, name, shard_meta, shard_pods},
        object::Object,
        pod,
        service::cluster_ip,
        shard::WiredShard,
        workload,
    },
};

const VISITORS: Component = Component::Visitors;
/// The variable that limits the visitors per node. Jicofo uses the next node when this number is reached, whereas a
/// node treats the variable as a hard limit.
pub(super) const LIMIT_VARIABLE: &str = "VISITORS_MAX_VISITORS_PER_NODE";
/// The image does not start without these passwords, although only Jicofo logs in to a node.
const PASSWORDS: &[&str] = &["JICOFO_AUTH_PASSWORD", "JVB_AUTH_PASSWORD"];
/// Maximum length of a StatefulSet's name. Kubernetes labels each pod with `controller-revision-hash`, whose value is
/// that name plus 11 characters, and a label value can have at most 63 characters.
const MAX_STATEFUL_SET_NAME: usize = 52;

fn service_name(model: &ShardModel, node: impl std::fmt::Display) -> String {
    format!("{}-{node}", name(&model.name, VISITORS))
}

fn stateful_set_name(model: &ShardModel, node: i32) -> String {
    let name = service_name(model, node);
    if name.len() <= MAX_STATEFUL_SET_NAME { name } else { format!("{}-v{node}", model.name) }
}

/// Returns the host name of a node. `node` is its index, or an expression that expands to the index.
pub(super) fn host(model: &ShardModel, node: impl std::fmt::Display) -> String {
    model.service_host(&service_name(model, node))
}

pub(super) fn template(shard: &WiredShard<'_>, visitors: &VisitorsModel, node: i32) -> PodTemplateSpec {
    let model = shard.model;

    // A node's hard limit is higher than `perNode` for two reasons: it also counts Jicofo and the conference's
    // participants, and Jicofo keeps sending visitors when all nodes are full.
    let limit = (2 * i64::from(visitors.per_node) + i64::from(visitors.after)).to_string();
    let index = node.to_string();
    let main_server = model.service_host(&name(&model.name, Component::Prosody));
    let defaults = [
        ("PROSODY_MODE", "visitors"),
        ("PROSODY_VISITOR_INDEX", index.as_str()),
        ("XMPP_SERVER", main_server.as_str()),
        (LIMIT_VARIABLE, limit.as_str()),
    ];

    let env = prosody::server_env(shard, VISITORS, &defaults, PASSWORDS);
    let mut parts = prosody::server_parts(shard, VISITORS, env, prosody::server_volumes(), XMPP_PORT_NAME);
    parts.labels.insert(VISITOR_NODE_LABEL.to_owned(), index);
    parts.affinity = pod::prefer_away_from(shard_pods(model, VISITORS));

    pod::template(&visitors.pod, parts)
}

fn target(model: &ShardModel, name: String, node: i32) -> Target {
    let label = (VISITOR_NODE_LABEL.to_owned(), node.to_string());
    let mut target = Target { metadata: shard_meta(model, name, VISITORS.as_str()), pods: shard_pods(model, VISITORS) };
    target.metadata.labels.get_or_insert_default().extend([label.clone()]);
    target.pods.extend([label]);
    target
}

pub(super) fn all(shard: &WiredShard<'_>) -> Vec<Object> {
    let model = shard.model;
    let Some(visitors) = &model.visitors else { return Vec::new() };

    let of_node = |node| -> [Object; 2] {
        let spec = StatefulSetSpec {
            replicas: Some(1),
            service_name: Some(service_name(model, node)),
            template: template(shard, visitors, node),
            ..Default::default()
        };
        let ports = prosody::service_ports(model, XMPP_PORT_NAME);
        [
            cluster_ip(target(model, service_name(model, node), node), ports).into(),
            workload::stateful_set(target(model, stateful_set_name(model, node), node), spec),
        ]
    };

    (0..visitors.nodes).flat_map(of_node).collect()
}
