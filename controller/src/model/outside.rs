//! Desired state of the access from outside the cluster.

use crate::api::BridgeServiceSpec;

/// Desired state of the access to Prosody from outside the cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OutsideModel {
    /// Networks that may connect, in canonical CIDR notation.
    pub from: Vec<String>,
    /// Number of ports of the Service. In the model of a Jitsi's shard this is always 1, because the Jitsi owns the
    /// Service and only its sample shard has the real number.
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
