//! Specs of the networking components in front of and between the shards: proxies, Ingress, HTTPRoute and
//! NetworkPolicies.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{
    PodSettings,
    schema::{self, HostName, ObjectName},
};

/// Settings for the proxies in front of the shards.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxySpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Deploys the proxies. Set this field to false if you run your own proxies. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,

    /// Number of proxy replicas. Defaults to 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of proxies", 1..=16))]
    pub replicas: Option<i32>,

    /// Settings for the Service in front of the proxies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ProxyServiceSpec>,

    /// Additional configuration for roompin-proxy, such as `{rooms: {ttl: 20m}}`. These values are merged into the
    /// generated configuration and take precedence. You cannot set the `listen`, `admin`, `shards`, `cluster` or
    /// `snapshot` sections, because the controller generates them. See docs/reference/configuration.md for the
    /// available fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub config: Option<serde_json::Map<String, serde_json::Value>>,

    /// Maximum time that a terminating proxy may take to close its WebSockets, up to `1h`. Set this field instead of
    /// `shutdown.drain_window` in `config`, because the controller derives the pods' termination grace period only from
    /// this field. Defaults to `20s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_window: Option<schema::TimeText>,
}

/// Settings for the Service in front of the proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyServiceSpec {
    /// Type of the Service: `ClusterIP`, `NodePort` or `LoadBalancer`. Defaults to `ClusterIP`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self in ['ClusterIP', 'NodePort', 'LoadBalancer']").message("write 'ClusterIP', 'NodePort' or 'LoadBalancer'"))]
    pub kind: Option<String>,

    /// Annotations to add to the Service, typically used to configure the load balancer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub annotations: BTreeMap<String, String>,

    /// Port to open on each node if `type` is `NodePort` or `LoadBalancer`. If unset, Kubernetes allocates a port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a port", 1..=65_535))]
    pub node_port: Option<i32>,

    /// External traffic policy of the Service: `Cluster` or `Local`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self in ['Cluster', 'Local']").message("write 'Cluster' or 'Local'"))]
    pub external_traffic_policy: Option<String>,
}

/// Settings for the Ingress that exposes the proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct IngressSpec {
    /// Creates the Ingress. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub enabled: bool,

    /// Enables TLS on the Ingress. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub tls: bool,

    /// Name of the Secret that contains the TLS certificate. Defaults to `<domain>-tls`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_secret_name: Option<ObjectName>,

    /// Name of the IngressClass. If unset, the cluster's default class applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class_name: Option<String>,

    /// Host names to serve in addition to `domain`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub hosts: Vec<HostName>,

    /// Additional annotations for the Ingress. They are merged with the built-in annotations, which set long WebSocket
    /// timeouts for ingress-nginx.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub annotations: BTreeMap<String, String>,
}

/// Settings for the Gateway API HTTPRoute that exposes the proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.enabled) || !self.enabled || (has(self.parentRefs) && size(self.parentRefs) > 0)").message(
    "a route needs a Gateway: write 'parentRefs: [{name: NAME-OF-THE-GATEWAY}]'"
))]
pub struct GatewaySpec {
    /// Creates the HTTPRoute. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub enabled: bool,

    /// Gateways that the route attaches to. Required if `enabled` is true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub parent_refs: Vec<GatewayParent>,

    /// Host names to serve in addition to `domain`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 15))]
    pub hosts: Vec<HostName>,

    /// Annotations to add to the HTTPRoute.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub annotations: BTreeMap<String, String>,
}

/// Reference to a Gateway that the route attaches to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayParent {
    /// Name of the Gateway.
    pub name: ObjectName,

    /// Namespace of the Gateway. Defaults to the namespace of the route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<ObjectName>,

    /// Name of the Gateway listener to attach to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,

    /// Gateway port to attach to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a port", 1..=65_535))]
    pub port: Option<i32>,
}

/// Settings for the NetworkPolicies that isolate the components.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicySpec {
    /// Creates the NetworkPolicies. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,

    /// NetworkPolicy peers that are allowed to scrape metrics if `metrics` is true. They can also reach the control
    /// APIs of the bridges and Jicofo, which use the same ports. Defaults to pods labelled `app.kubernetes.io/name:
    /// prometheus` in any namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<NetworkPolicyPeer>>")]
    pub metrics_from: Vec<NetworkPolicyPeer>,

    /// NetworkPolicy peers that select the controller's pods. The controller must be able to reach the bridges and
    /// Jicofo. Defaults to pods labelled `app.kubernetes.io/name: roompin` and
    /// `app.kubernetes.io/component: controller` in the controller's namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<NetworkPolicyPeer>>")]
    pub controller_from: Vec<NetworkPolicyPeer>,

    /// NetworkPolicy peers that may connect to the shards' web servers, in addition to the Jitsi's proxies and Jigasi.
    /// If you run your own proxies, or if the proxies or Jigasi use the host network, any client may connect until you
    /// set this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::compact::<Vec<NetworkPolicyPeer>>")]
    pub web_from: Vec<NetworkPolicyPeer>,
}
