//! The ports, advertised addresses and Services through which media reaches a bridge.

use controller_api::ExposureType;
use k8s_openapi::{
    api::core::v1::{ContainerPort, EnvVar, Pod, Service, ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::balancer::{self, without_controller};
use crate::{
    components::{ADVERTISED, media_router::objects::PORT as ROUTER_PORT, turn::PEER_IP},
    model::{BridgesModel, Component, ShardModel},
    resources::{
        bare_pod::InstanceSettings,
        env,
        labels::{shard_meta, shard_pods},
        pod::main_container,
    },
};

/// Label with the pod's name, by which a Service selects a single bridge.
pub(super) const POD_LABEL: &str = "apps.jit.si/pod";
/// A variable with the node's address, for references from other variables.
const HOST: &str = "ROOMPIN_HOST_IP";
/// A variable with the address of the node or the pod, whichever the bridge advertises.
const OWN_ADDRESS: &str = "ROOMPIN_ADVERTISE_IP";

pub(super) fn media_port(bridges: &BridgesModel, port: i32) -> ContainerPort {
    let balanced = bridges.exposure == ExposureType::LoadBalancer;
    ContainerPort {
        name: Some(if balanced { balancer::port_name(port) } else { "media".to_owned() }),
        container_port: port,
        host_port: matches!(bridges.exposure, ExposureType::HostPort).then_some(port),
        protocol: Some("UDP".to_owned()),
        ..Default::default()
    }
}

/// Returns the public addresses of a bridge: those in the spec, or else those of the load balancer. If the result is
/// empty, the bridge advertises the address of its node or pod.
pub(super) fn known_addresses<'a>(bridges: &'a BridgesModel, instance: &'a InstanceSettings) -> &'a [String] {
    if bridges.advertise.is_empty() { &instance.balancer.addresses } else { &bridges.advertise }
}

/// Adds the advertised addresses to `env`. They include the port if clients connect through a Service or a router.
pub(super) fn add_advertised_addresses(env: &mut Vec<EnvVar>, model: &ShardModel, instance: &InstanceSettings) {
    let bridges = &model.bridges;
    let public_port = match bridges.exposure {
        ExposureType::NodePort | ExposureType::LoadBalancer => instance.port,
        ExposureType::Router => Some(model.media.port),
        ExposureType::HostPort | ExposureType::PodIp => None,
    };
    let with_port = |ip: &str| match public_port {
        Some(port) if !ip.contains('#') => format!("{ip}#{port}"),
        _ => ip.to_owned(),
    };
    let plain = |value: String| EnvVar { name: ADVERTISED.to_owned(), value: Some(value), value_from: None };

    let known_addresses = known_addresses(bridges, instance);
    if !known_addresses.is_empty() {
        let all: Vec<_> = known_addresses.iter().map(|ip| with_port(ip)).collect();
        env::set_default(env, plain(all.join(",")));
    } else if public_port.is_some() {
        // Kubernetes expands `$(NAME)` only if that variable is defined earlier, so the node's address comes first.
        env::set_default(env, env::field(HOST, "status.hostIP"));
        env::set_default(env, plain(with_port(&format!("$({HOST})"))));
    } else {
        let path = if bridges.exposure == ExposureType::PodIp { "status.podIP" } else { "status.hostIP" };
        env::set_default(env, env::field(ADVERTISED, path));
    }
}

/// Returns the address under which TURN clients reach a bridge.
fn turn_address() -> String {
    format!("{PEER_IP}#{ROUTER_PORT}")
}

/// Appends the address for TURN clients to the advertised addresses in `env`.
pub(super) fn add_turn_address(env: &mut Vec<EnvVar>) {
    let Some(advertised) = env.iter_mut().find(|variable| variable.name == ADVERTISED) else { return };
    let address = turn_address();

    if let Some(addresses) = &advertised.value {
        advertised.value = Some(format!("{addresses},{address}"));
    } else {
        // The address comes from a `fieldRef`, to which no text can be appended. Rename that variable, and refer to it
        // from a new one.
        OWN_ADDRESS.clone_into(&mut advertised.name);
        env.push(env::value(ADVERTISED, &format!("$({OWN_ADDRESS}),{address}")));
    }
}

/// Returns the port that a bridge with its own Service advertises to clients.
pub fn advertised_port(bridges: &BridgesModel, pod: &Pod) -> Option<i32> {
    let env = main_container(pod)?.env.as_ref()?;
    let advertised = env.iter().find(|variable| variable.name == ADVERTISED)?.value.as_ref()?;
    let advertised = advertised.strip_suffix(&format!(",{}", turn_address())).unwrap_or(advertised);

    // Skip the addresses that the user has configured, because a port given there can differ from the Service's port.
    let generated = advertised.split(',').filter(|ip| !bridges.advertise.iter().any(|configured| configured == ip));
    generated.filter_map(|ip| ip.rsplit_once('#')).find_map(|(_, port)| port.parse().ok())
}

/// Returns the NodePort Service of one bridge. It is created before the pod, because the pod needs the node port. The
/// API server allocates that port unless the caller sets it.
///
/// The shard owns the Service only until the pod exists. The pod then becomes the owner, so that both are deleted
/// together.
pub fn service(model: &ShardModel, name: &str) -> Service {
    let metadata = without_controller(shard_meta(model, name.to_owned(), Component::Jvb.as_str()));
    let mut selector = shard_pods(model, Component::Jvb);
    selector.insert(POD_LABEL.to_owned(), name.to_owned());

    Service {
        metadata,
        spec: Some(ServiceSpec {
            type_: Some("NodePort".to_owned()),
            selector: Some(selector),
            // Only the bridge's node accepts the traffic, which preserves the client's address and avoids an extra hop.
            external_traffic_policy: Some("Local".to_owned()),
            // Clients are sent to a bridge as soon as it joins the brewery, which can be before its pod is ready.
            publish_not_ready_addresses: Some(true),
            ip_family_policy: Some("PreferDualStack".to_owned()),
            ports: Some(vec![ServicePort {
                name: Some("media".to_owned()),
                port: model.bridges.port,
                target_port: Some(IntOrString::String("media".to_owned())),
                protocol: Some("UDP".to_owned()),
                ..Default::default()
            }]),
            ..Default::default()
        }),
        status: None,
    }
}
