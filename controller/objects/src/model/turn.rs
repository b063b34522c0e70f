//! Desired state of the TURN server that the controller runs.

use controller_api::BridgeServiceSpec;
use k8s_openapi::api::core::v1::{ResourceRequirements, SecretKeySelector};

/// Desired state of the coturn containers and their Service.
#[derive(Clone, Debug, PartialEq)]
pub struct TurnServerModel {
    /// Public host name.
    pub host: String,
    /// Public TCP port.
    pub port: i32,
    /// Name of the Secret with the TLS certificate.
    pub tls_secret: String,
    /// The secret that coturn shares with Prosody.
    pub credentials: SecretKeySelector,
    /// Image of coturn.
    pub image: String,
    /// Requests and limits of the coturn container.
    pub resources: ResourceRequirements,
    /// Type of the Service.
    pub service_type: String,
    /// Node port of the Service.
    pub node_port: Option<i32>,
    /// Settings of the load balancer.
    pub balancer: BridgeServiceSpec,
}
