//! Spec and status of the access to Prosody for machines outside the cluster.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{BridgeServiceSpec, schema};

/// Settings for bridges, recorders and Jigasi instances that connect to Prosody from outside the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.from) && size(self.from) > 0").message(
    "write the networks of the machines in 'from', such as [10.20.0.0/16]"
))]
pub struct OutsideSpec {
    /// Networks of the machines, in CIDR notation. The load balancer and Prosody's NetworkPolicy admit these networks.
    /// If the Service's external traffic policy is `Cluster`, also list the addresses from which the cluster's nodes
    /// forward connections. This field is required.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(max = 64)))]
    #[x_kube(validation = Rule::new("self.all(one, one.matches('^([0-9.]{7,15}|[0-9a-fA-F]*:[0-9a-fA-F:.]+)(/[0-9]{1,3})?$'))").message(
        "write networks in CIDR notation, such as '10.20.0.0/16'"
    ))]
    pub from: Vec<String>,

    /// Number of ports of the Service. Port 5222 + N leads to shard N. Defaults to twice the value of `shards` or
    /// `autoscaling.maxShards`, because upgrades add shards. A standalone shard always has one port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of ports", 1..=200))]
    pub ports: Option<i32>,

    /// Settings for the Service `NAME-xmpp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<OutsideServiceSpec>,
}

/// Settings for the Service through which machines reach Prosody.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutsideServiceSpec {
    /// Type of the Service: `LoadBalancer`, `NodePort`, or `ClusterIP` if the machines have a route to the cluster's
    /// Service network. Defaults to `LoadBalancer`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self in ['ClusterIP', 'NodePort', 'LoadBalancer']").message("write 'LoadBalancer', 'NodePort' or 'ClusterIP'"))]
    pub kind: Option<String>,

    /// External traffic policy of a `LoadBalancer` or `NodePort` Service. With `Cluster`, every node forwards every
    /// port, and replaces the machine's address with its own. `Local` preserves the address, but a shard's port works
    /// only on the node that runs the shard's Prosody. Use `Local` only for a standalone shard, or with a load balancer
    /// that sends traffic directly to pods. Defaults to `Cluster`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self in ['Local', 'Cluster']").message("write 'Local' or 'Cluster'"))]
    pub external_traffic_policy: Option<String>,

    /// Whether a `LoadBalancer` Service also gets node ports, which `from` does not protect. Set this field to true
    /// only if your load balancer forwards traffic to node ports, and admit only the load balancer to them in your
    /// firewall. If the field is unset, an existing Service keeps its setting. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocate_load_balancer_node_ports: Option<bool>,

    /// Load balancer settings.
    #[serde(flatten)]
    pub balancer: BridgeServiceSpec,
}

/// Addresses at which machines outside the cluster reach Prosody.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutsideStatus {
    /// Value for the variable `XMPP_SERVER` of the machines: the Service's address with each port. Absent until the
    /// Service has a host name or an IPv4 address, and for a `NodePort` Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub xmpp_server: Option<String>,

    /// Ports to connect to, in the order of the shards. For a `NodePort` Service, these are the node ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<i32>,
}

pub(super) fn has_existing_secret() -> kube::core::Rule {
    kube::core::Rule::new("!has(self.outside) || has(self.existingSecret)").message(
        "machines use the same passwords for all shards, but generated passwords differ per shard: \
         write the name of a Secret with the passwords in 'existingSecret'",
    )
}
