//! Manages the objects that all shards of a Jitsi share: proxies, media routers, the TURN server, and their Services
//! and routes.

use std::time::Duration;

use controller_api::{ExposureType, JITSI_LABEL};
use controller_objects::build::{self, Component, JitsiInput, JitsiObjects, JitsiSecrets, Object};
use controller_plan::elapsed;
use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Service};
use kube::{ResourceExt, api::ObjectMeta};

use super::reconciler::JitsiReconciler;
use crate::{
    apply::{self, apply, ownership, prune},
    observe::{self, PodView, ShardPods, placement::lacks_capacity},
    reconcile::{
        disruption,
        groups::balancer::{delete_if_unused, ingress_hosts},
    },
};

/// A proxy, a media router or a public address without which nobody can meet.
pub(super) struct MissingEntrance {
    /// The reason of the condition `Available`.
    pub(super) reason: &'static str,
    pub(super) what: String,
}

impl JitsiReconciler<'_> {
    pub(super) fn shared_objects(&self) -> JitsiObjects {
        // A proxy with another room key than its peers never becomes ready, so a ready one shows the site's key.
        let serving = self.proxy_pods.iter().find(|pod| PodView(pod).is_ready()).map(|pod| pod.metadata.clone());
        let set = self.live.typed::<StatefulSet>("StatefulSet", &build::name(&self.model.name, Component::Proxy));
        let proxy = serving.or_else(|| set?.spec?.template.metadata);

        let find = |name: &str| self.live.typed("Secret", name);
        let secrets =
            JitsiSecrets::keep_or_generate(&self.model.name, find, proxy.as_ref(), &mut common::random::generator());

        let mut objects = build::jitsi(JitsiInput { model: &self.model, secrets: &secrets, kinds: self.kinds });
        build::passwords::accept_earlier_turn_secrets(&mut objects.routers, &self.model, self.own_shards());
        objects.proxies = objects.proxies.map(|proxies| self.with_surge(proxies));
        objects
    }

    pub(super) async fn apply_shared_objects(&self, objects: &JitsiObjects) -> Result<(), apply::Error> {
        let client = &self.context.client;
        let leadership = &self.context.leadership;
        let all = objects.all();

        let mut due = all.clone();
        if let Some(proxies) = self.restarting_proxies(&all).await? {
            due.retain(|object| *object != proxies);
        }

        // No objects are pruned after a rejected write, because an old object may still be needed in place of the
        // rejected one.
        let written = apply(client, leadership, &self.live, &due).await?;

        let mut in_use = self.still_in_use(&all).await?;
        in_use.extend(self.services_in_use().await?);
        let all: Vec<_> = all.into_iter().chain(&in_use).collect();
        if written == 0 {
            ownership::adopt_all(client, leadership, &self.model.owner, &self.live, &all).await?;
        }

        let deleted = prune(client, leadership, &self.live, &self.jitsi.uid().unwrap_or_default(), &all).await?;
        let name = &self.model.name;
        let scope = (self.model.namespace.as_str(), name.as_str(), &*format!("{JITSI_LABEL}={name}"));
        delete_if_unused(self.context, &self.live, &all, scope).await?;

        if written + deleted > 0 {
            tracing::info!(jitsi = self.model.name, written, deleted, "applied changes");
        }
        Ok(())
    }

    /// Returns the objects that must not be pruned even if they are not `desired`. After the bridges' exposure or
    /// `turn.server` changes, the media routers and each of their Services remain until the last bridge that uses them
    /// is deleted.
    async fn still_in_use(&self, desired: &[&Object]) -> Result<Vec<Object>, apply::Error> {
        let jitsi = &self.model.name;
        let named = |name| ObjectMeta { name: Some(name), ..ObjectMeta::default() };
        let is_obsolete = |kind: &str, name: &str| {
            self.live.get(kind, name).is_some() && !desired.iter().any(|one| one.kind() == kind && one.name() == name)
        };

        let mut in_use = Vec::new();
        let media = build::name(jitsi, Component::Media);
        let turn = build::name(jitsi, Component::Turn);
        if is_obsolete("Deployment", &media) && self.has_pods(&build::routed_bridges(jitsi)).await? {
            in_use.extend(build::routers(&self.model, self.kinds));
        }
        for (name, bridges) in [(media, build::udp_bridges(jitsi)), (turn, build::turn_bridges(jitsi))] {
            if is_obsolete("Service", &name) && self.has_pods(&bridges).await? {
                in_use.push(Service { metadata: named(name), ..Service::default() }.into());
            }
        }

        in_use.extend(self.outside_service_in_use());
        Ok(in_use)
    }

    /// Removes Karpenter's `do-not-disrupt` annotation from the media routers on nodes that are being removed, so that
    /// Karpenter can evict them. An evicted router forwards its calls until they end. Returns whether the Jitsi has
    /// routers, in which case the caller must repeat this check periodically.
    pub(super) async fn release_routers(&self) -> Result<bool, apply::Error> {
        let context = self.context;
        let model = &self.model;
        if model.paused || self.live.get("Deployment", &build::name(&model.name, Component::Media)).is_none() {
            return Ok(false);
        }

        let selector =
            format!("{JITSI_LABEL}={},app.kubernetes.io/component={}", model.name, Component::Media.as_str());
        for pod in observe::pods(&context.client, &model.namespace, &selector).await? {
            let names = Vec::from_iter(PodView(&pod).node_name());
            let nodes = context.fleet.nodes.states(&context.client, &names, context.now()).await;
            disruption::allow(context, &pod, nodes.values().any(|node| node.cordoned)).await?;
        }
        Ok(true)
    }

    async fn has_pods(&self, selector: &str) -> Result<bool, apply::Error> {
        Ok(!observe::pods(&self.context.client, &self.model.namespace, selector).await?.is_empty())
    }

    /// Returns what participants lack to reach the shards or the bridges, if anything.
    pub(super) async fn missing_entrance(&self) -> Result<Option<MissingEntrance>, apply::Error> {
        let proxies = self.model.edge.as_ref().is_some_and(|edge| edge.proxy.replicas > 0);
        let routers = self.model.sample.bridges.exposure == ExposureType::Router;

        let required = [(proxies, Component::Proxy, "a proxy"), (routers, Component::Media, "a media router")];
        for (wanted, component, what) in required {
            if wanted && let Some(why) = self.why_unready(component).await? {
                return Ok(Some(MissingEntrance { reason: "NoProxy", what: format!("{what} to be ready{why}") }));
            }
        }

        Ok(self.service_without_address().await?.map(|name| MissingEntrance {
            reason: "NoMediaAddress",
            what: format!("an address for Service {name}, from your cluster's load balancer"),
        }))
    }

    /// Returns the Service whose address the running bridges advertise, if its load balancer no longer has one.
    async fn service_without_address(&self) -> Result<Option<String>, apply::Error> {
        let (model, bridges) = (&self.model, &self.model.sample.bridges);
        let (name, selector) = match bridges.exposure {
            ExposureType::Router => (build::name(&model.name, Component::Media), build::udp_bridges(&model.name)),
            ExposureType::LoadBalancer => (build::balancer_name(&model.name), format!("{JITSI_LABEL}={}", model.name)),
            _ => return Ok(None),
        };

        let has_own_address = !bridges.advertise.is_empty() || model.sample.media.node_port;
        let has_address = self.live.typed("Service", &name).is_some_and(|service| !ingress_hosts(&service).is_empty());
        if has_own_address || has_address {
            return Ok(None);
        }

        let pods = observe::pods(&self.context.client, &model.namespace, &selector).await?;
        let uses_service = |pod| bridges.exposure == ExposureType::Router || build::balanced_port(pod).is_some();
        Ok(pods.iter().any(uses_service).then_some(name))
    }

    /// Returns the longest time for which a proxy has not fitted on any node.
    pub(super) async fn proxy_wait(&self) -> Result<Option<Duration>, apply::Error> {
        let pods = observe::proxy_pods(&self.context.client, &self.model.namespace, &self.model.name).await?;
        let waiting = pods.iter().map(PodView).filter(|pod| lacks_capacity(*pod) && !pod.is_deleting());

        let oldest = waiting.filter_map(PodView::created_at).min();
        Ok(oldest.map(|created| elapsed(created, self.context.now())))
    }

    /// Describes the proxy that does not fit, if there is one.
    pub(super) async fn proxy_without_room(&self) -> Result<Option<String>, apply::Error> {
        Ok(self.proxy_wait().await?.map(|_| "a node with enough free resources for a proxy".to_owned()))
    }

    /// Describes what the TURN server needs before it accepts connections, if anything.
    pub(super) async fn missing_turn_server(&self) -> Result<Option<String>, apply::Error> {
        let Some(server) = &self.model.sample.turn_server else { return Ok(None) };
        if let Some(why) = self.why_unready(Component::Media).await? {
            return Ok(Some(format!("a TURN server to be ready{why}")));
        }

        let name = build::name(&self.model.name, Component::Turn);
        let has_address = self.live.typed("Service", &name).is_some_and(|service| !ingress_hosts(&service).is_empty());
        let is_pending = server.service_type == "LoadBalancer" && !has_address;
        Ok(is_pending.then(|| format!("an address for Service {name}, from your cluster's load balancer")))
    }

    /// Returns `Some` if the component is needed but has no ready pod. The text gives the reasons in parentheses, or is
    /// empty if no reason is known.
    pub(super) async fn why_unready(&self, component: Component) -> Result<Option<String>, apply::Error> {
        let model = &self.model;
        let ready = observe::counts(&self.live, &model.name, component).is_some_and(|counts| counts.ready > 0);
        if ready || model.paused || model.shards == 0 {
            return Ok(None);
        }

        let selector = format!("{JITSI_LABEL}={},app.kubernetes.io/component={}", model.name, component.as_str());
        let pods = observe::pods(&self.context.client, &model.namespace, &selector).await?;
        let mut why = ShardPods::of(&pods, None, self.context.now()).reasons([component.as_str()].into_iter());
        if why.is_empty() {
            let refusal = observe::replica_failure(&self.live, &model.name, component.as_str());
            why.extend(refusal.map(|refusal| format!(" ({refusal})")));
        }
        Ok(Some(why))
    }
}
