//! Describes what participants lack to reach the shards and the bridges.

use std::time::Duration;

use controller_api::ExposureType;
use controller_objects::build::{self, Component};
use controller_plan::elapsed;
use k8s_openapi::api::core::v1::Pod;

use super::observe::JitsiObservation;
use crate::{
    kube_client::cache::matches,
    observe::{self, PodView, ShardPods, placement::lacks_capacity},
    reconcile::groups::balancer::ingress_hosts,
};

/// A proxy, a media router or a public address without which nobody can meet.
pub(super) struct MissingEntrance {
    /// The reason of the condition `Available`.
    pub(super) reason: &'static str,
    pub(super) what: String,
}

impl JitsiObservation {
    pub(super) fn missing_entrance(&self) -> Option<MissingEntrance> {
        let proxies = self.model.edge.as_ref().is_some_and(|edge| edge.proxy.replicas > 0);
        let routers = self.model.sample.bridges.exposure == ExposureType::Router;

        let required = [(proxies, Component::Proxy, "a proxy"), (routers, Component::Media, "a media router")];
        for (wanted, component, what) in required {
            if wanted && let Some(why) = self.why_unready(component) {
                return Some(MissingEntrance { reason: "NoProxy", what: format!("{what} to be ready{why}") });
            }
        }

        let name = self.service_without_address()?;
        let routed = build::udp_bridges(&self.model.name);
        let advertises_it =
            |pod: &Pod| if routers { matches(&pod.metadata, &routed) } else { build::balanced_port(pod).is_some() };

        self.bridges.iter().flatten().any(advertises_it).then(|| MissingEntrance {
            reason: "NoMediaAddress",
            what: format!("an address for Service {name}, from your cluster's load balancer"),
        })
    }

    /// Returns the Service whose address the bridges advertise, if its load balancer has none.
    pub(super) fn service_without_address(&self) -> Option<String> {
        let (model, bridges) = (&self.model, &self.model.sample.bridges);
        let name = match bridges.exposure {
            ExposureType::Router => build::name(&model.name, Component::Media),
            ExposureType::LoadBalancer => build::balancer_name(&model.name),
            _ => return None,
        };

        let has_own_address = !bridges.advertise.is_empty() || model.sample.media.node_port;
        (!has_own_address && !self.has_address(&name)).then_some(name)
    }

    fn has_address(&self, service: &str) -> bool {
        self.live.typed("Service", service).is_some_and(|service| !ingress_hosts(&service).is_empty())
    }

    /// Returns the longest time for which a proxy has not fitted on any node.
    pub(super) fn proxy_wait(&self) -> Option<Duration> {
        let pods = self.pods_of(Component::Proxy);
        let waiting = pods.iter().map(PodView).filter(|pod| lacks_capacity(*pod) && !pod.is_deleting());

        waiting.filter_map(PodView::created_at).min().map(|created| elapsed(created, self.now))
    }

    /// Describes the proxy that does not fit, if there is one.
    pub(super) fn proxy_without_room(&self) -> Option<String> {
        self.proxy_wait().map(|_| "a node with enough free resources for a proxy".to_owned())
    }

    /// Describes what the TURN server needs before it accepts connections, if anything.
    pub(super) fn missing_turn_server(&self) -> Option<String> {
        let server = self.model.sample.turn_server.as_ref()?;
        if let Some(why) = self.why_unready(Component::Media) {
            return Some(format!("a TURN server to be ready{why}"));
        }

        let name = build::name(&self.model.name, Component::Turn);
        let is_pending = server.service_type == "LoadBalancer" && !self.has_address(&name);
        is_pending.then(|| format!("an address for Service {name}, from your cluster's load balancer"))
    }

    /// Returns `Some` if the component is needed but has no ready pod. The text gives the reasons in parentheses, or is
    /// empty if no reason is known.
    pub(super) fn why_unready(&self, component: Component) -> Option<String> {
        let model = &self.model;
        let ready = observe::counts(&self.live, &model.name, component).is_some_and(|counts| counts.ready > 0);
        if ready || model.paused || model.shards == 0 {
            return None;
        }

        let pods = ShardPods::of(&self.pods_of(component), None, self.now);
        let mut why = pods.reasons([component.as_str()].into_iter());
        if why.is_empty() {
            let refusal = observe::replica_failure(&self.live, &model.name, component.as_str());
            why.extend(refusal.map(|refusal| format!(" ({refusal})")));
        }
        Some(why)
    }
}
