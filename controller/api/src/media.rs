//! Spec of the media routers used by `jvb.exposure: router` and `turn.server`.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    BridgeServiceSpec, PodSettings,
    schema::{self, TimeText},
};

/// Settings for the media routers, which forward one public UDP port to all bridges.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MediaSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Number of router replicas. Defaults to 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of routers", 1..=100))]
    pub replicas: Option<i32>,

    /// Public UDP port. Defaults to 10000, or to 30000 if the Service type is `NodePort`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a port", 1..=65_535))]
    pub port: Option<i32>,

    /// Specifies how calls recover when their media router fails. With `rejoin`, the affected participants establish
    /// new media connections. With `keep`, another router takes over the existing connections. Calls recover faster
    /// with `keep`, but the bridges use more CPU time, even when no router has failed. Defaults to `rejoin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<Failover>")]
    pub failover: Option<Failover>,

    /// Maximum time that a terminating router waits for its calls to end. Defaults to `4h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<TimeText>,

    /// Settings for the Service in front of the routers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<MediaServiceSpec>,
}

/// Method for recovering calls whose router fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Failover {
    /// Jicofo invites the affected participants again.
    #[default]
    Rejoin,
    /// Bridges continue the existing connections through another router.
    Keep,
}

/// Settings for the Service in front of the media routers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MediaServiceSpec {
    /// Type of the Service: `LoadBalancer`, or `NodePort` for a cluster without load balancers. Defaults to
    /// `LoadBalancer`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self in ['NodePort', 'LoadBalancer']").message("write 'LoadBalancer' or 'NodePort'"))]
    pub kind: Option<String>,

    /// Load balancer settings.
    #[serde(flatten)]
    pub balancer: BridgeServiceSpec,
}
