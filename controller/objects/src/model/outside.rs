//! Desired state of the access from outside the cluster.

use controller_api::BridgeServiceSpec;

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
    /// Whether a load balancer gets node ports, or `None` for the cluster's default.
    pub allocate_node_ports: Option<bool>,
    /// Load balancer settings.
    pub balancer: BridgeServiceSpec,
}
