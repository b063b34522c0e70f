//! NetworkPolicies and PodDisruptionBudgets, derived from what each component declares in its `Wiring`.

use controller_api::{PROTECTED_LABEL, SHARD_LABEL};
use k8s_openapi::{
    api::{
        networking::v1::{
            IPBlock, NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
        },
        policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    },
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{
    labels::{Labels, Target, jitsi_pods, pods_in_all_shards, selector, shard_meta, shard_pods},
    object::{Object, non_empty},
    shard::WiredShard,
    wiring::{Budget, Client, Listener, Port, Wiring},
};
use crate::model::{Component, JitsiModel, NetworkModel, ShardModel};

/// Returns the policies and budgets of all components of a shard.
pub(crate) fn for_shard(shard: &WiredShard<'_>, in_use: bool) -> Vec<Object> {
    let model = shard.model;
    let pods = |client: Component| {
        let shared =
            shard.enabled().any(|(descriptor, wiring)| descriptor.component == client && wiring.serves_all_shards);
        if shared { pods_in_all_shards(model, client) } else { shard_pods(model, client) }
    };
    let xmpp_clients: Vec<_> =
        shard.enabled().filter(|(one, _)| !one.passwords.is_empty()).map(|(one, _)| one.component).collect();
    let peers = model.network.as_ref().map(|network| Peers {
        network,
        metrics: model.metrics,
        xmpp_clients: &xmpp_clients,
        xmpp_networks: model.outside.as_ref().map_or(&[], |outside| outside.from.as_slice()),
        pods: &pods,
    });

    let mut policies = Vec::new();
    let mut budgets = Vec::new();
    for (descriptor, wiring) in shard.enabled().filter(|(_, wiring)| !wiring.is_sidecar) {
        let target = || Target::in_shard(model, descriptor.component);
        let peers = peers.as_ref().filter(|_| !wiring.has_shared_policy);
        policies.extend(peers.map(|peers| network_policy(target(), wiring, peers)));
        budgets.extend(wiring.budget.map(|budget| disruption_budget(target(), budget, in_use)));
    }

    if !model.disable_disruption_budgets {
        policies.extend(budgets.into_iter().chain([protection(model)]));
    }
    policies
}

/// Returns the NetworkPolicy and the PodDisruptionBudget of a component that exists once per Jitsi and not in each
/// shard.
pub(crate) fn for_jitsi(model: &JitsiModel, component: Component, wiring: &Wiring) -> Vec<Object> {
    let target = || Target::in_jitsi(model, component);
    let pods = |client: Component| jitsi_pods(model, client);
    let peers = model.network.as_ref().map(|network| Peers {
        network,
        metrics: model.metrics,
        xmpp_clients: &[],
        xmpp_networks: &[],
        pods: &pods,
    });

    let policy = peers.map(|peers| network_policy(target(), wiring, &peers));
    let budget = if model.sample.disable_disruption_budgets { None } else { wiring.budget };
    policy.into_iter().chain(budget.map(|budget| disruption_budget(target(), budget, true))).collect()
}

/// Translates clients into the peers of a NetworkPolicy.
struct Peers<'a> {
    network: &'a NetworkModel,
    metrics: bool,
    xmpp_clients: &'a [Component],
    /// Networks of the XMPP clients outside the cluster.
    xmpp_networks: &'a [String],
    pods: &'a dyn Fn(Component) -> Labels,
}

impl Peers<'_> {
    fn resolve(&self, client: Client) -> Vec<NetworkPolicyPeer> {
        let pods = |component: &Component| NetworkPolicyPeer {
            pod_selector: Some(selector((self.pods)(*component))),
            ..Default::default()
        };
        let network = |cidr: &String| NetworkPolicyPeer {
            ip_block: Some(IPBlock { cidr: cidr.clone(), except: None }),
            ..Default::default()
        };

        match client {
            Client::Controller => self.network.controller_from.clone(),
            Client::Prometheus if self.metrics => self.network.metrics_from.clone(),
            Client::WebPeers => self.network.web_from.clone(),
            Client::Anyone | Client::Prometheus => Vec::new(),
            Client::Pods(component) => vec![pods(&component)],
            Client::XmppClients => {
                self.xmpp_clients.iter().map(pods).chain(self.xmpp_networks.iter().map(network)).collect()
            }
        }
    }

    /// Returns the ingress rule for a listener. Returns `None` if no client may connect, because a rule without peers
    /// would admit all clients.
    fn rule(&self, listener: &Listener) -> Option<NetworkPolicyIngressRule> {
        let from = if listener.clients.contains(&Client::Anyone) {
            None
        } else {
            Some(non_empty(listener.clients.iter().flat_map(|client| self.resolve(*client)).collect())?)
        };

        let (port, protocol) = match listener.port {
            Port::Tcp(port) => (Some(IntOrString::Int(port)), "TCP"),
            Port::AnyUdp => (None, "UDP"),
        };
        let port = NetworkPolicyPort { port, protocol: Some(protocol.to_owned()), end_port: None };
        Some(NetworkPolicyIngressRule { from, ports: Some(vec![port]) })
    }
}

fn network_policy(target: Target, wiring: &Wiring, peers: &Peers<'_>) -> Object {
    NetworkPolicy {
        metadata: target.metadata,
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(selector(target.pods)),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: non_empty(wiring.listeners.iter().filter_map(|listener| peers.rule(listener)).collect()),
            egress: None,
        }),
    }
    .into()
}

fn disruption_budget(target: Target, budget: Budget, in_use: bool) -> Object {
    let (max_unavailable, min_available) = match budget {
        Budget::NoneWhileInUse if in_use => (Some(0), None),
        Budget::KeepOneWhileInUse { replicas: replicas @ 1.. } if in_use => (None, Some((replicas - 1).max(1))),
        _ => (Some(1), None),
    };

    PodDisruptionBudget {
        metadata: target.metadata,
        spec: Some(PodDisruptionBudgetSpec {
            selector: Some(selector(target.pods)),
            max_unavailable: max_unavailable.map(IntOrString::Int),
            min_available: min_available.map(IntOrString::Int),
            // A pod that is not ready serves no clients, so it needs no protection.
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
        }),
        ..Default::default()
    }
    .into()
}

/// Returns the PodDisruptionBudget that blocks the eviction of every pod with the `protected` label, which a pod has
/// while it is in use. A node drain therefore waits, and the controller drains the pod in the meantime because its node
/// is cordoned.
///
/// The pods are owned directly by a JitsiShard, which has no scale subresource. For such pods Kubernetes supports only
/// an absolute `minAvailable`.
fn protection(model: &ShardModel) -> Object {
    let pods = [(SHARD_LABEL, model.name.as_str()), (PROTECTED_LABEL, "true")];
    let pods = pods.map(|(key, value)| (key.to_owned(), value.to_owned())).into();

    PodDisruptionBudget {
        metadata: shard_meta(model, format!("{}-protected", model.name), "protection"),
        spec: Some(PodDisruptionBudgetSpec {
            selector: Some(selector(pods)),
            min_available: Some(IntOrString::Int(i32::MAX)),
            ..Default::default()
        }),
        ..Default::default()
    }
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listener_without_clients_stays_closed() {
        let network = NetworkModel { metrics_from: vec![NetworkPolicyPeer::default()], ..NetworkModel::default() };
        let rule = |metrics| {
            let peers =
                Peers { network: &network, metrics, xmpp_clients: &[], xmpp_networks: &[], pods: &|_| Labels::new() };
            peers.rule(&Listener::tcp(9090, &[Client::Prometheus]))
        };
        assert_eq!(rule(false), None);
        assert_eq!(rule(true).unwrap().from.as_ref(), Some(&network.metrics_from));
    }
}
