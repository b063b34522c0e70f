//! Manages the objects that all shards of a Jitsi share: proxies, media routers, the TURN server, and their Services
//! and routes.

use controller_api::ExposureType;
use controller_objects::build::{self, Component, JitsiInput, JitsiObjects, JitsiSecrets, Object};
use controller_plan::elapsed;
use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Service};
use kube::api::ObjectMeta;

use super::observe::JitsiObservation;
use crate::{
    apply::{self, ownership},
    kube_client::cache::matches,
    observe::PodView,
    reconcile::{disruption, groups::balancer::delete_if_unused, step::Step},
};

impl JitsiObservation {
    pub(super) fn shared_objects(&self) -> JitsiObjects {
        // A proxy with another room key than its peers never becomes ready, so a ready one shows the site's key.
        let serving =
            self.pods_of(Component::Proxy).into_iter().find(|pod| PodView(pod).is_ready()).map(|pod| pod.metadata);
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

    pub(super) fn shared_object_writes(&self, objects: &JitsiObjects) -> Step {
        let all = objects.all();

        let mut due = all.clone();
        if let Some(proxies) = self.restarting_proxies(&all) {
            due.retain(|object| *object != proxies);
        }
        let changes = apply::changes(&self.live, &due);

        let mut in_use = self.still_in_use(&all);
        in_use.extend(self.services_in_use());
        let all: Vec<_> = all.into_iter().chain(&in_use).collect();

        let mut writes = Vec::new();
        if changes.is_empty() {
            writes.extend(ownership::adopt_all(&self.model.owner, &self.live, &all));
        }
        writes.extend(apply::prune(&self.live, &self.model.owner.uid, &all));
        if let Some(bridges) = &self.bridges {
            writes.extend(delete_if_unused(&self.live, &all, &self.model.name, bridges));
        }

        // No objects are pruned after a rejected write, because an old object may still be needed in place of the
        // rejected one.
        Step::Sequence(vec![Step::Apply(changes), Step::sequence(writes)])
    }

    /// Returns whether a Service or the media routers may exist only for the bridges of an earlier spec.
    pub(super) fn may_have_obsolete_entrance(&self) -> bool {
        let (jitsi, shard) = (&self.model.name, &self.model.sample);
        let exists = |kind, component| self.live.get(kind, &build::name(jitsi, component)).is_some();

        let has_routers = exists("Deployment", Component::Media) && shard.turn_server.is_none();
        let has_balancer = self.live.get("Service", &build::balancer_name(jitsi)).is_some();

        (shard.bridges.exposure != ExposureType::Router && (has_routers || exists("Service", Component::Media)))
            || (shard.bridges.exposure != ExposureType::LoadBalancer && has_balancer)
            || (shard.turn_server.is_none() && exists("Service", Component::Turn))
    }

    /// Returns the objects that must not be pruned even if they are not `desired`. After the bridges' exposure or
    /// `turn.server` changes, the media routers and each of their Services remain until the last bridge that uses them
    /// is deleted.
    fn still_in_use(&self, desired: &[&Object]) -> Vec<Object> {
        let jitsi = &self.model.name;
        let named = |name| ObjectMeta { name: Some(name), ..ObjectMeta::default() };
        let is_obsolete = |kind: &str, name: &str| {
            self.live.get(kind, name).is_some() && !desired.iter().any(|one| one.kind() == kind && one.name() == name)
        };

        let mut in_use = Vec::new();
        let media = build::name(jitsi, Component::Media);
        let turn = build::name(jitsi, Component::Turn);
        if is_obsolete("Deployment", &media) && self.may_have_bridges(&build::routed_bridges(jitsi)) {
            in_use.extend(build::routers(&self.model, self.kinds));
        }
        for (name, bridges) in [(media, build::udp_bridges(jitsi)), (turn, build::turn_bridges(jitsi))] {
            if is_obsolete("Service", &name) && self.may_have_bridges(&bridges) {
                in_use.push(Service { metadata: named(name), ..Service::default() }.into());
            }
        }

        in_use.extend(self.outside_service_in_use());
        in_use
    }

    fn may_have_bridges(&self, selector: &str) -> bool {
        self.bridges.as_ref().is_none_or(|bridges| bridges.iter().any(|pod| matches(&pod.metadata, selector)))
    }

    /// Returns whether the Jitsi manages media routers, whose nodes must be checked periodically.
    pub(super) fn has_routers(&self) -> bool {
        !self.model.paused && self.live.get("Deployment", &build::name(&self.model.name, Component::Media)).is_some()
    }

    /// Removes Karpenter's `do-not-disrupt` annotation from the media routers on nodes that are being removed, so that
    /// Karpenter can evict them. An evicted router forwards its calls until they end, or until `nodeDrainDeadline`.
    pub(super) fn release_routers(&self) -> Step {
        if !self.has_routers() {
            return Step::default();
        }

        Step::sequence(self.pods_of(Component::Media).iter().filter_map(|pod| {
            let node = PodView(pod).node_name().and_then(|name| self.nodes.get(name));
            let cordoned_for = node.and_then(|node| node.cordoned_since).map(|since| elapsed(since, self.now));
            let is_overdue = self.model.sample.node_drain_deadline.is_some_and(|limit| cordoned_for >= Some(limit));

            if is_overdue && pod.metadata.deletion_grace_period_seconds > Some(1) {
                return Some(apply::delete_pod(pod).within(1));
            }
            disruption::allow(pod, cordoned_for.is_some())
        }))
    }
}
