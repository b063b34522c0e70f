//! The Service and the generated Secret of the TURN server.

use k8s_openapi::{
    api::core::v1::{Service, ServicePort, ServiceSpec},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};

use super::{CREDENTIALS, sidecar::PORT_NAME};
use crate::{
    model::{Component, JitsiModel, TurnServerModel},
    resources::{
        labels::{jitsi_meta, jitsi_pods, name},
        object::Object,
        secrets::{JitsiSecrets, opaque, turn_secret_name},
        service::service_port,
    },
};

const TURN: Component = Component::Turn;

pub(super) fn all(model: &JitsiModel, secrets: &JitsiSecrets) -> Vec<Object> {
    let Some(server) = &model.sample.turn_server else { return Vec::new() };
    let metadata = jitsi_meta(model, turn_secret_name(&model.name), TURN.as_str());
    let secret = model.sample.owns_secret.then(|| opaque(metadata, [(CREDENTIALS, secrets.turn_credentials())]));
    secret.into_iter().chain([service(model, server)]).collect()
}

/// Returns the Service, which has the default external traffic policy, `Cluster`. With `Local`, a node fails the load
/// balancer's health check as soon as its router starts to terminate, and some load balancers then close the node's
/// connections.
fn service(model: &JitsiModel, server: &TurnServerModel) -> Object {
    let annotations = Some(server.balancer.annotations.clone()).filter(|all| !all.is_empty());
    Service {
        metadata: ObjectMeta { annotations, ..jitsi_meta(model, name(&model.name, TURN), TURN.as_str()) },
        spec: Some(ServiceSpec {
            type_: Some(server.service_type.clone()),
            load_balancer_class: server.balancer.load_balancer_class.clone(),
            selector: Some(jitsi_pods(model, Component::Media)),
            ip_family_policy: Some("PreferDualStack".to_owned()),
            ports: Some(vec![ServicePort { node_port: server.node_port, ..service_port(PORT_NAME, server.port) }]),
            ..Default::default()
        }),
        status: None,
    }
    .into()
}
