//! Maintains the Service through which machines outside the cluster connect to the shards. It has one port per shard.
//!
//! A bridge that loses its XMPP connection loses its conferences, so a port stays open for as long as its shard exists.

use controller_api::JitsiShard;
use controller_objects::{
    build::{self, Component, Object},
    model::Problem,
};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;

use super::observe::JitsiObservation;

impl JitsiObservation {
    pub(super) fn outside_service(&self) -> Option<Service> {
        self.live.typed("Service", &build::name(&self.model.name, Component::Outside))
    }

    fn shards_with_outside(&self) -> impl Iterator<Item = &JitsiShard> {
        self.shards_in_namespace.iter().filter(|shard| self.owns(shard) && shard.spec.template.outside.is_some())
    }

    /// Raises the desired number of ports so that no open port of an existing shard is closed, keeps the node ports,
    /// and adds a warning for each shard that has no port.
    pub(super) fn fit_outside_ports(&mut self) {
        let Some(desired) = self.model.sample.outside.as_ref().map(|outside| outside.ports) else { return };
        let open = self.outside_service().and_then(|service| service.spec?.ports).map_or(0, |ports| ports.len());
        let ordinals = self.shards_with_outside().filter_map(|shard| self.ordinal(shard));
        let ports = ordinals.filter(|ordinal| (*ordinal as usize) < open).fold(desired, |max, one| max.max(one + 1));

        let warning = |shard: &JitsiShard| {
            let advice = match self.ordinal(shard) {
                Some(ordinal) if ordinal < ports => return None,
                Some(ordinal) => format!("set this to at least {}", u64::from(ordinal) + 1),
                None => format!("only shards with a name such as {}-0 get one", self.model.name),
            };
            let advice = format!("machines cannot reach shard {}, which has no port; {advice}", shard.name_any());
            Some(Problem { path: "spec.outside.ports".to_owned(), advice })
        };
        let warnings: Vec<_> = self.shards_with_outside().filter_map(warning).collect();
        self.model.warnings.extend(warnings);

        let existing = self.outside_service();
        if let Some(outside) = &mut self.model.sample.outside {
            outside.keep_node_ports(existing);
            outside.ports = ports;
        }
    }

    /// Returns the Service for machines outside the cluster if a shard still uses it. Shards that are draining after
    /// `outside` was removed from the Jitsi's spec still use it.
    pub(super) fn outside_service_in_use(&self) -> Option<Object> {
        self.shards_with_outside().next()?;
        self.outside_service().map(Object::from)
    }
}
