//! Spec of the TURN server, which is either external or run by the controller.

use k8s_openapi::api::core::v1::{ResourceRequirements, SecretKeySelector};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{
    BridgeServiceSpec,
    schema::{self, HostName, ObjectName},
};

/// Settings for the TURN server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.server) || !has(self.secret)").message(
    "write either 'server' (the controller runs a TURN server) or 'secret' (the shared secret of an external server)"
))]
#[x_kube(validation = Rule::new("!has(self.server) || !has(self.tls) || self.tls").message(
    "'server' accepts only TURN over TLS: remove 'tls'"
))]
pub struct TurnSpec {
    /// Host name of the TURN server.
    pub host: HostName,

    /// Port of the TURN server. Defaults to 443 if `server` is set, to 5349 if `tls` is true, and to 3478 otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a port", 1..=65_535))]
    pub port: Option<i32>,

    /// Enables TURN over TLS for an external server. With `server`, TLS is always enabled. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub tls: bool,

    /// Reference to the Secret key that holds an external TURN server's shared secret (`static-auth-secret` in coturn).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<SecretKeySelector>")]
    pub secret: Option<SecretKeySelector>,

    /// Runs a TURN server (coturn) in each media router's pod, for participants who can reach only TCP port 443. The
    /// server relays traffic only to the bridges. If this field is unset, `host` must name an external server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<TurnServerSpec>,
}

/// Settings for the TURN server that the controller runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TurnServerSpec {
    /// Name of a Secret with the keys tls.crt and tls.key, which hold a certificate for `turn.host`. A renewed
    /// certificate takes effect without a restart.
    pub tls_secret_name: ObjectName,

    /// Image of coturn 4.6 or later. The image must also contain `sh`, `grep` and `sleep`. Defaults to
    /// `docker.io/coturn/coturn:4.17.0-r0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,

    /// Resource requests and limits for the coturn container. They replace the default requests of 100m CPU and 128Mi
    /// memory. The other pod settings come from `media`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<ResourceRequirements>")]
    pub resources: Option<ResourceRequirements>,

    /// Settings for the Service `NAME-turn`, which listens on `turn.port`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<TurnServiceSpec>,
}

/// Settings for the Service in front of the TURN server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TurnServiceSpec {
    /// Type of the Service: `LoadBalancer`, `ClusterIP` behind an ingress with TLS passthrough, or `NodePort` behind
    /// your own load balancer. Defaults to `LoadBalancer`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self in ['ClusterIP', 'NodePort', 'LoadBalancer']").message("write 'LoadBalancer', 'ClusterIP' or 'NodePort'"))]
    pub kind: Option<String>,

    /// Node port of a `NodePort` or `LoadBalancer` Service. If unset, Kubernetes allocates one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a port", 1..=65_535))]
    pub node_port: Option<i32>,

    /// Load balancer settings.
    #[serde(flatten)]
    pub balancer: BridgeServiceSpec,
}
