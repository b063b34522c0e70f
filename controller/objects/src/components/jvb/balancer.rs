//! One Service of type LoadBalancer for all bridges of a Jitsi, with one public address and one port per bridge.
//!
//! The Service selects all bridges. Each of its ports targets a named container port, and Kubernetes omits pods that
//! lack a port of that name. Giving each bridge a unique port name therefore routes each port to one bridge.

use controller_api::ExposureType;
use k8s_openapi::{
    api::core::v1::{Pod, Service, ServicePort, ServiceSpec},
    apimachinery::pkg::{
        apis::meta::v1::{ObjectMeta, OwnerReference},
        util::intstr::IntOrString,
    },
};

use crate::{
    model::{BridgesModel, Component, JitsiModel, ShardModel},
    resources::{
        labels::{Labels, jitsi_meta, jitsi_pods, name, shard_meta, shard_pods},
        object::Object,
        pod::main_container,
    },
};

/// The Service's `app.kubernetes.io/component` label, which distinguishes it from the Services of individual bridges.
const COMPONENT: &str = "jvb-media";
/// Prefix of the port names.
const PORT_NAME_PREFIX: &str = "media-";

/// Returns the name of a port, such as `media-10003`. It fits Kubernetes' limit of 15 characters for port names.
pub(super) fn port_name(port: i32) -> String {
    format!("{PORT_NAME_PREFIX}{port}")
}

/// Returns the load balancer port that is routed to this bridge.
pub fn balanced_port(pod: &Pod) -> Option<i32> {
    let ports = main_container(pod)?.ports.as_ref()?;
    ports.iter().find_map(|port| port.name.as_ref()?.strip_prefix(PORT_NAME_PREFIX)?.parse().ok())
}

/// Returns the Service port for the bridge with this port number.
pub fn balancer_port(port: i32) -> ServicePort {
    ServicePort {
        name: Some(port_name(port)),
        port,
        target_port: Some(IntOrString::String(port_name(port))),
        protocol: Some("UDP".to_owned()),
        ..Default::default()
    }
}

/// Returns the name of the LoadBalancer Service. `owner_name` is the name of a Jitsi or of a standalone shard.
pub fn balancer_name(owner_name: &str) -> String {
    name(owner_name, Component::Jvb)
}

/// Returns the Service of a Jitsi whose bridges use a load balancer.
pub(super) fn of_jitsi(model: &JitsiModel) -> Option<Object> {
    let bridges = &model.sample.bridges;
    let metadata = jitsi_meta(model, balancer_name(&model.name), COMPONENT);
    let pods = jitsi_pods(model, Component::Jvb);
    (bridges.exposure == ExposureType::LoadBalancer).then(|| service(bridges, metadata, pods))
}

/// Returns the Service of a standalone shard whose bridges use a load balancer.
pub(super) fn of_shard(model: &ShardModel) -> Option<Object> {
    let bridges = &model.bridges;
    let standalone = model.jitsi.is_none() && bridges.exposure == ExposureType::LoadBalancer;
    let metadata = shard_meta(model, balancer_name(&model.name), COMPONENT);
    standalone.then(|| service(bridges, metadata, shard_pods(model, Component::Jvb)))
}

/// Returns the Service with only its first port. Further ports are added together with their bridges.
fn service(bridges: &BridgesModel, metadata: ObjectMeta, pods: Labels) -> Object {
    let annotations = &bridges.service_annotations;
    Service {
        metadata: ObjectMeta {
            annotations: (!annotations.is_empty()).then(|| annotations.clone()),
            ..without_controller(metadata)
        },
        spec: Some(ServiceSpec {
            type_: Some("LoadBalancer".to_owned()),
            load_balancer_class: bridges.load_balancer_class.clone(),
            selector: Some(pods),
            // The load balancer knows which nodes have bridges, but not which node serves which port, so every node
            // must forward media.
            external_traffic_policy: Some("Cluster".to_owned()),
            publish_not_ready_addresses: Some(true),
            ip_family_policy: Some("PreferDualStack".to_owned()),
            ports: Some(vec![balancer_port(bridges.port)]),
            ..Default::default()
        }),
        status: None,
    }
    .into()
}

/// Clears the `controller` flag of the owner references. Kubernetes still deletes the object together with its owner,
/// but this controller no longer prunes it when it is missing from the desired objects.
pub(super) fn without_controller(mut metadata: ObjectMeta) -> ObjectMeta {
    for owner in metadata.owner_references.iter_mut().flatten() {
        let OwnerReference { controller, block_owner_deletion, .. } = owner;
        *controller = None;
        *block_owner_deletion = None;
    }
    metadata
}
