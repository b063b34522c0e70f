//! Desired state of the access from outside the cluster.

use controller_api::BridgeServiceSpec;
use k8s_openapi::api::core::v1::Service;

/// Desired state of the access to Prosody from outside the cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OutsideModel {
    /// Networks that may connect, in canonical CIDR notation.
    pub from: Vec<String>,
    /// Number of ports of the Service. The Jitsi owns the Service, so only `JitsiModel::sample` has the real number. In
    /// the model of an individual shard it is always 1.
    pub ports: u32,
    /// Type of the Service.
    pub service_type: String,
    /// External traffic policy of the Service, unless its type is `ClusterIP`.
    pub external_traffic_policy: Option<String>,
    /// Whether a load balancer gets node ports, or `None` if neither the spec nor an existing Service says so.
    pub allocate_node_ports: Option<bool>,
    /// Load balancer settings.
    pub balancer: BridgeServiceSpec,
}

impl OutsideModel {
    /// Keeps the node ports of an existing Service unless the spec decides, because its load balancer may need them.
    pub fn keep_node_ports(&mut self, existing: Option<Service>) {
        let existing = existing.and_then(|service| service.spec?.allocate_load_balancer_node_ports);
        self.allocate_node_ports = self.allocate_node_ports.or(existing);
    }
}
