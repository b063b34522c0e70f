//! The Service `NAME-xmpp`, through which machines outside the cluster reach Prosody.

use k8s_openapi::{
    api::core::v1::{Service, ServiceSpec},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};

use super::port;
use crate::{
    components::XMPP_PORT,
    model::{Component, JitsiModel, OutsideModel, ShardModel},
    resources::{
        labels::{Labels, Target, jitsi_pods, shard_pods},
        object::Object,
        service::service_port,
    },
};

pub(super) fn of_jitsi(model: &JitsiModel) -> Option<Object> {
    let metadata = Target::in_jitsi(model, Component::Outside).metadata;
    Some(service(model.sample.outside.as_ref()?, metadata, jitsi_pods(model, Component::Prosody)))
}

/// Returns the Service of a standalone shard.
pub(super) fn of_shard(model: &ShardModel) -> Option<Object> {
    if model.jitsi.is_some() {
        return None;
    }

    let outside = model.outside.as_ref()?;
    Some(service(outside, Target::in_shard(model, Component::Outside).metadata, shard_pods(model, Component::Prosody)))
}

fn service(outside: &OutsideModel, metadata: ObjectMeta, pods: Labels) -> Object {
    let annotations = Some(outside.balancer.annotations.clone()).filter(|all| !all.is_empty());
    let is_balancer = outside.service_type == "LoadBalancer";
    let ports = (0..outside.ports).zip(XMPP_PORT..).map(|(ordinal, number)| service_port(&port::name(ordinal), number));

    Service {
        metadata: ObjectMeta { annotations, ..metadata },
        spec: Some(ServiceSpec {
            type_: Some(outside.service_type.clone()),
            load_balancer_class: outside.balancer.load_balancer_class.clone(),
            load_balancer_source_ranges: is_balancer.then(|| outside.from.clone()),
            external_traffic_policy: outside.external_traffic_policy.clone(),
            allocate_load_balancer_node_ports: is_balancer.then_some(outside.allocate_node_ports.unwrap_or(false)),
            selector: Some(pods),
            ip_family_policy: Some("PreferDualStack".to_owned()),
            ports: Some(ports.collect()),
            ..Default::default()
        }),
        status: None,
    }
    .into()
}
