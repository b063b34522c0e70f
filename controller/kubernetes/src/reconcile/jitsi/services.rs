//! Orders the creation and removal of the shared services (whiteboard, Etherpad and subtitles) relative to the shards
//! that use them.
//!
//! nginx does not start if it cannot resolve Etherpad's name. A Service therefore exists before any shard receives its
//! address, and remains until no shard and no web pod has that address.

use controller_objects::{
    build::{self, Component, Object},
    components::services::{self, SharedService},
};
use controller_plan::shards::Shard;
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Pod, Service},
    networking::v1::NetworkPolicy,
};
use kube::{ResourceExt, api::ObjectMeta};

use super::observe::JitsiObservation;

impl JitsiObservation {
    /// Removes the address of a newly enabled service from the desired shard spec while an outdated shard that lacks
    /// the address still accepts new rooms. The proxies assign a pad or a whiteboard to a shard like a new room, so
    /// some would reach the outdated shard and fail. Returns the titles of the deferred services.
    pub(super) fn defer_new_services(&mut self, view: &[Shard]) -> Vec<&'static str> {
        let mut deferred = Vec::new();
        for (service, variable) in self.forwarded_services() {
            let has_address = |shard: &Shard| {
                let resource = self.shards_in_namespace.iter().find(|resource| resource.name_any() == shard.name);
                resource.is_some_and(|resource| resource.spec.template.variables.contains_key(variable))
            };
            let keeps_its_spec = |shard: &Shard| !shard.current && shard.announced && self.model.graceful_upgrade;

            let is_blocked = view
                .iter()
                .any(|shard| keeps_its_spec(shard) && !shard.drains() && !shard.standby && !has_address(shard));
            let is_offered = view.iter().any(|shard| shard.current && has_address(shard));

            if is_blocked && !is_offered {
                self.model.template.variables.remove(variable);
                deferred.push(service.title);
            }
        }
        deferred
    }

    /// Removes a service's address from the desired shard spec if its Service does not exist.
    pub(super) fn defer_missing_services(&mut self) {
        for (service, variable) in self.forwarded_services() {
            if self.live.get("Service", &service.name(&self.model.name)).is_none() {
                self.model.template.variables.remove(variable);
            }
        }
    }

    /// Returns whether the desired shard spec has the address of a Service that does not exist.
    pub(super) fn has_missing_services(&self) -> bool {
        let services = self.forwarded_services();
        services.iter().any(|(service, _)| self.live.get("Service", &service.name(&self.model.name)).is_none())
    }

    /// Returns the desired services to which the web servers forward requests, each with the name of the variable that
    /// holds its address.
    fn forwarded_services(&self) -> Vec<(&'static SharedService, &'static str)> {
        let model = &self.model;
        let used =
            services::ALL.into_iter().filter(|one| one.is_desired(model) && one.is_used_by(model, &model.template));
        used.filter_map(|service| Some((service, service.web_variable()?))).collect()
    }

    /// Returns the services that are disabled but still exist.
    pub(super) fn obsolete_services(&self) -> Vec<&'static SharedService> {
        let exists = |service: &SharedService| self.live.get("Service", &service.name(&self.model.name)).is_some();
        services::ALL.into_iter().filter(|service| !service.is_desired(&self.model) && exists(service)).collect()
    }

    /// Returns the objects that must not be pruned: those of disabled services that still have clients, and Etherpad's
    /// Deployment, whose change may be deferred. The objects are placeholders that have only a kind and a name.
    pub(super) fn services_in_use(&self) -> Vec<Object> {
        let mut in_use = Vec::<Object>::new();
        if self.model.services.etherpad.is_some() {
            let name = Some(build::name(&self.model.name, Component::Etherpad));
            in_use
                .push(Deployment { metadata: ObjectMeta { name, ..Default::default() }, ..Default::default() }.into());
        }

        for service in self.obsolete_services() {
            if self.has_clients(service) {
                let metadata = ObjectMeta { name: Some(service.name(&self.model.name)), ..ObjectMeta::default() };
                in_use.push(Service { metadata: metadata.clone(), ..Service::default() }.into());
                in_use.push(Deployment { metadata: metadata.clone(), ..Deployment::default() }.into());
                in_use.push(NetworkPolicy { metadata, ..NetworkPolicy::default() }.into());
            }
        }
        in_use
    }

    fn has_clients(&self, service: &SharedService) -> bool {
        let model = &self.model;
        let mut shards = self.shards_in_namespace.iter().filter(|shard| self.owns(shard));
        if shards.any(|shard| service.is_used_by(model, &shard.spec.template)) {
            return true;
        }
        if service.web_variable().is_none() {
            return false;
        }

        // An old web pod can still have the service's URL after the shard's spec has dropped it. If its container
        // restarts, nginx needs the Service in order to start.
        let url = service.url(&model.name, &model.sample);
        self.pods_of(Component::Web).iter().any(|pod| has_variable_with_value(pod, &url))
    }

    /// Describes each desired service that has no ready pod, or whose title is in `deferred` because outdated shards
    /// must drain before the service is offered.
    pub(super) fn missing_services(&self, deferred: &[&str]) -> Vec<String> {
        let mut missing = Vec::new();
        for service in services::ALL.into_iter().filter(|service| service.is_desired(&self.model)) {
            let title = service.title;
            if let Some(why) = self.why_unready(service.descriptor.component) {
                missing.push(format!("{title} to be ready{why}"));
            } else if deferred.contains(&title) {
                missing.push(format!("the outdated shards to drain before {title} is offered"));
            }
        }
        missing
    }
}

fn has_variable_with_value(pod: &Pod, value: &str) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers.flat_map(|container| container.env.iter().flatten()).any(|one| one.value.as_deref() == Some(value))
}
