//! Desired state of bridges and media routers.

use std::{collections::BTreeMap, time::Duration};

use controller_api::{BridgeServiceSpec, ExposureType, Failover, GroupKind, MoveEndpoints};
use controller_plan::{
    bridges::Ports,
    scaling::{Basis, GroupModel, Options, Step},
};

use super::pod::PodModel;

/// The rule that determines the number of bridges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// A fixed number.
    Static {
        /// Number of pods.
        replicas: i32,
    },
    /// One pod on every eligible node.
    Daemonset,
    /// A number that scales with load.
    Autoscaled {
        /// Minimum number of pods.
        min: i32,
        /// Maximum number of pods.
        max: i32,
    },
}

/// Desired state of the bridges.
#[derive(Clone, Debug, PartialEq)]
pub struct BridgesModel {
    /// Pod settings.
    pub pod: PodModel,
    /// The rule that determines the number of bridges.
    pub strategy: Strategy,
    /// UDP port for media, or the first of a range.
    pub port: i32,
    /// The way in which media reaches the bridges.
    pub exposure: ExposureType,
    /// Addresses to advertise instead of the node's or pod's address.
    pub advertise: Vec<String>,
    /// STUN servers. An empty list disables STUN.
    pub stun: Vec<String>,
    /// Maximum number of bridges per node. `None` allows one bridge of each shard.
    pub per_node: Option<i32>,
    /// Annotations of the load balancer's Service.
    pub service_annotations: BTreeMap<String, String>,
    /// Class of the load balancer.
    pub load_balancer_class: Option<String>,
    /// Maximum JVM heap size in MiB.
    pub heap: u64,
    /// Scaling settings. Ignored for a DaemonSet.
    pub group: GroupModel,
    /// The rule by which the load changes the number of bridges.
    pub step: Step,
    /// Policy for moving participants off a draining bridge.
    pub move_endpoints: MoveEndpoints,
    /// Whether each bridge serves all shards of the Jitsi.
    pub shared: bool,
    /// Maximum time that a draining bridge may keep its conferences.
    pub deadline: Duration,
}

/// Desired state of the media routers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MediaModel {
    /// Pod settings.
    pub pod: PodModel,
    /// Number of pods.
    pub replicas: i32,
    /// Public UDP port.
    pub port: i32,
    /// Whether the public port is a node port instead of a port of a load balancer.
    pub node_port: bool,
    /// Settings of the load balancer.
    pub balancer: BridgeServiceSpec,
    /// Policy for calls whose router fails.
    pub failover: Failover,
    /// Maximum time that a terminating router waits for its calls to end.
    pub drain: Duration,
}

/// Number of host ports available on a node, one per shard, if `perNode` is not set.
const SHARDS_PER_NODE: i32 = 100;

/// The default has no bridges. It is a placeholder that validation replaces.
impl Default for BridgesModel {
    fn default() -> Self {
        let options = Options {
            min: 0,
            max: 0,
            up_quantity: 0,
            down_quantity: 0,
            up_threshold: 0.0,
            down_threshold: 0.0,
            period: Duration::ZERO,
            up_periods: 1,
            down_periods: 1,
        };

        let group = GroupModel {
            kind: GroupKind::Jvb,
            basis: Basis::Stress,
            options,
            spares: None,
            autoscale: false,
            launch: false,
            scheduler: false,
            reconfigure: false,
            grace: Duration::ZERO,
            grace_until: None,
            protected: Duration::ZERO,
            protect_launches_until: None,
            count_override: None,
            schedule: None,
        };

        Self {
            pod: PodModel::default(),
            strategy: Strategy::Static { replicas: 0 },
            port: 0,
            exposure: ExposureType::default(),
            advertise: Vec::new(),
            stun: Vec::new(),
            per_node: None,
            service_annotations: BTreeMap::new(),
            load_balancer_class: None,
            heap: 0,
            group,
            step: Step::Proportional,
            move_endpoints: MoveEndpoints::default(),
            shared: false,
            deadline: Duration::ZERO,
        }
    }
}

impl BridgesModel {
    /// Returns the host ports that bridges may use.
    pub fn ports(&self) -> Ports {
        let number = self.per_node.unwrap_or(SHARDS_PER_NODE);
        Ports {
            first: self.port,
            last: (self.port + number - 1).min(i32::from(u16::MAX)),
            most: usize::try_from(self.per_node.unwrap_or(1)).unwrap_or(1),
        }
    }
}
