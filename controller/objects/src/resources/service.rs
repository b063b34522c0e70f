//! Services inside the cluster.

use k8s_openapi::{
    api::core::v1::{Service, ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::labels::Target;

/// Returns a TCP port of a Service that forwards to the container port of the same name.
pub(crate) fn service_port(name: &str, number: i32) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port: number,
        target_port: Some(IntOrString::String(name.to_owned())),
        protocol: Some("TCP".to_owned()),
        ..Default::default()
    }
}

/// Returns a ClusterIP Service for the pods of a component.
pub(crate) fn cluster_ip(target: Target, ports: Vec<ServicePort>) -> Service {
    Service {
        metadata: target.metadata,
        spec: Some(ServiceSpec {
            type_: Some("ClusterIP".to_owned()),
            // This policy works in IPv4, IPv6 and dual-stack clusters.
            ip_family_policy: Some("PreferDualStack".to_owned()),
            selector: Some(target.pods),
            ports: Some(ports),
            ..Default::default()
        }),
        ..Default::default()
    }
}
