//! Spec of the bridges: replica count, media exposure and shutdown.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::PodSettings;
use crate::{ScalingSpec, pod_template::only_main_container, schema, schema::TimeText};

/// Settings for the bridges (JVB).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = only_main_container(&["jvb"]))]
pub struct BridgeSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Strategy that determines the number of bridges.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<BridgeStrategy>,

    /// Ports that the bridges use for media.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ports: Option<BridgePorts>,

    /// Specifies how clients' media reaches the bridges. With `hostPort`, each bridge uses a port of its node, starting
    /// at `ports.udp`. With `loadBalancer`, all bridges share one public address, and each bridge has its own port.
    /// With `router`, all bridges share one address and one port. With `nodePort`, each bridge has its own Service.
    /// With `podIP`, clients connect directly to the pods, which must be reachable from outside the cluster. See
    /// docs/media.md. Defaults to `hostPort`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<ExposureType>")]
    pub exposure: Option<ExposureType>,

    /// Settings for the Service in front of the bridges. Requires `exposure: loadBalancer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<BridgeServiceSpec>,

    /// Addresses that the bridges advertise to clients instead of the node's address, such as `203.0.113.7`. To include
    /// a port, use the form `203.0.113.7#10000`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "advertiseIPs")]
    pub advertise_ips: Vec<String>,

    /// STUN servers (`host:port`) that a bridge queries to discover its public address. An empty list disables STUN.
    /// Defaults to `meet-jit-si-turnrelay.jitsi.net:443`. If `advertiseIPs` is set, or if `exposure` is `loadBalancer`
    /// or `router`, the default is an empty list instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "optional_strings")]
    pub stun_servers: Option<Vec<String>>,

    /// Has no effect, because bridges always wait for calls to end when their pods are deleted or evicted. Defaults to
    /// false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub graceful_shutdown: bool,

    /// Time that a draining or terminating bridge waits for its conferences to end. A scale-down of autoscaled bridges
    /// waits longer if the participants cannot be moved. Defaults to `4h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub graceful_shutdown_timeout: Option<TimeText>,

    /// Specifies when Jicofo moves participants from a draining or deleted bridge to other bridges: `never`,
    /// `atDeadline` (when `gracefulShutdownTimeout` expires) or `atOnce` (when the drain starts). Moving a participant
    /// briefly interrupts their audio and video. Even with `never`, participants move at `nodeDrainDeadline`, and at
    /// the deadline of an autoscaled bridge's scale-down. The `daemonset` strategy ignores this field. Defaults to
    /// `atDeadline`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<MoveEndpoints>")]
    pub move_endpoints: Option<MoveEndpoints>,

    /// Scaling rules for the `autoscaled` strategy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<ScalingSpec>,

    /// Rule by which the `autoscaled` strategy changes the number of bridges. `followLoad` adds as many as the load
    /// needs. `fixedSteps` is the rule of jitsi-autoscaler. Defaults to `followLoad`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<ScalingRule>")]
    pub scaling_rule: Option<ScalingRule>,

    /// Shares the bridges among all shards of the Jitsi. If false, each bridge serves only its own shard. Sharing
    /// requires `existingSecret`, because all shards must use the same XMPP password. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub shared: bool,
}

/// Rule by which the load changes the number of bridges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ScalingRule {
    /// Adds as many bridges as the load needs.
    FollowLoad,
    /// Adds and removes fixed quantities after fixed periods, as jitsi-autoscaler does.
    FixedSteps,
}

/// Policy for moving participants off a draining bridge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum MoveEndpoints {
    /// Waits for participants to leave, and disconnects those who remain at the deadline.
    Never,
    /// Moves participants at the drain deadline.
    #[default]
    AtDeadline,
    /// Moves participants as soon as the drain starts.
    AtOnce,
}

fn optional_strings(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({ "type": "array", "nullable": true, "items": { "type": "string" } })
}

/// Strategy that determines the number of bridges or Jigasi pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.replicas) || !has(self.maxReplicas) || self.maxReplicas == 0 || self.maxReplicas >= self.replicas").message(
    "'maxReplicas' is less than 'replicas': write at least as many, or leave one of them out"
))]
pub struct BridgeStrategy {
    /// Type of the strategy. `static` runs `replicas` pods. `daemonset` runs one pod on every eligible node.
    /// `autoscaled` runs between `replicas` and `maxReplicas` pods, depending on load. Defaults to `static`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<StrategyType>")]
    pub kind: Option<StrategyType>,

    /// Number of pods per shard. For the `autoscaled` strategy, this is the minimum number of pods. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of bridges", 0..=1000))]
    pub replicas: Option<i32>,

    /// Maximum number of pods per shard for the `autoscaled` strategy. The value must not be less than `replicas`. If 0
    /// or unset, defaults to 10 times `replicas`, with a minimum of 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of bridges", 0..=1000))]
    pub max_replicas: Option<i32>,
}

/// Type of a bridge strategy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum StrategyType {
    /// Runs a fixed number of pods.
    #[default]
    Static,
    /// Runs one pod on every eligible node.
    Daemonset,
    /// Scales the number of pods with load.
    Autoscaled,
}

/// Method by which media reaches a bridge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ExposureType {
    /// A port on the bridge's node.
    #[default]
    #[serde(rename = "hostPort")]
    HostPort,
    /// The pod's own IP address.
    #[serde(rename = "podIP")]
    PodIp,
    /// A port on every node, through one Service per bridge.
    #[serde(rename = "nodePort")]
    NodePort,
    /// A port on a load balancer, through one Service for all bridges.
    #[serde(rename = "loadBalancer")]
    LoadBalancer,
    /// One port for all bridges, through media routers.
    #[serde(rename = "router")]
    Router,
}

/// Settings for the LoadBalancer Service in front of all bridges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BridgeServiceSpec {
    /// Annotations to add to the Service, typically used to configure the load balancer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map")]
    pub annotations: BTreeMap<String, String>,

    /// Load balancer implementation to use, if the cluster has several. Kubernetes does not allow this field to change
    /// after the Service is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_balancer_class: Option<String>,
}

/// Ports that the bridges use for media.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BridgePorts {
    /// UDP port for media. Defaults to 10000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a port", 1..=65_535))]
    pub udp: Option<i32>,

    /// Maximum number of bridges per node when `exposure` is `hostPort`. The bridges on a node use consecutive ports,
    /// starting at `udp`. If unset, each node runs at most one bridge per shard. In that case, a shard uses the next
    /// free port if other shards already use the `udp` port on every node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of bridges per node", 1..=100))]
    pub per_node: Option<i32>,

    /// Has no effect, and exists for compatibility with older resources. JVB does not support media over TCP. Use TURN
    /// over TLS instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tcp: Option<i32>,
}
