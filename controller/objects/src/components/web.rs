//! The web server. Proxies discover a shard through its Service.

mod nginx;
pub(crate) mod objects;
mod validate;
mod variables;

use controller_api::ShardTemplate;

use super::definition::Definition;
use crate::{
    checks::{dependency::Dependency, input::SpecInput, problems::Problems},
    model::{Component, JitsiModel, ShardModel},
    resources::{
        input::ShardContext,
        object::Object,
        wiring::{Budget, Client, Descriptor, Listener, OwnVariables, Wiring},
    },
};

pub(super) struct Web;

impl Definition for Web {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Web,
            spec_path: "spec.web",
            passwords: &[],
            variables: OwnVariables::Exclusive(variables::VARIABLE_PREFIXES),
        }
    }

    fn dependencies(&self, spec: &ShardTemplate) -> Vec<Dependency> {
        validate::dependencies(spec)
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        model.web = validate::settings(input, problems);
    }

    fn shard_wiring(&self, model: &ShardModel) -> Option<Wiring> {
        Some(Wiring {
            // The proxies of a standalone shard can run anywhere.
            listeners: vec![listener(model, true)],
            has_shared_policy: model.jitsi.is_some(),
            // Keep one web pod available, because the clients of an evicted pod need another one to resume their
            // sessions. So that a node can still be drained, the controller adds a replica for each web pod on a
            // cordoned node.
            budget: Some(Budget::KeepOneWhileInUse { replicas: model.web.replicas }),
            ..Wiring::default()
        })
    }

    /// The policy belongs to the Jitsi, because it must follow the proxies at once, even on an outdated shard.
    fn jitsi_wiring(&self, model: &JitsiModel) -> Option<Wiring> {
        // The connections of a pod on the host network come from its node, which no pod selector matches.
        let is_on_host = |component| model.overlays.uses_host_network(component);
        let has_unknown_clients = model.edge.is_none()
            || is_on_host(Component::Proxy)
            || (model.sample.gateways.is_some() && is_on_host(Component::Jigasi));

        Some(Wiring { listeners: vec![listener(&model.sample, has_unknown_clients)], ..Wiring::default() })
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        let model = context.shard.model;
        vec![nginx::config_map(model), objects::service(model, context.state), objects::deployment(context.shard)]
    }
}

/// Returns the HTTP port, which admits anyone only if it has clients that neither the controller nor `webFrom` names.
fn listener(model: &ShardModel, has_unknown_clients: bool) -> Listener {
    if has_unknown_clients && model.network.as_ref().is_none_or(|network| network.web_from.is_empty()) {
        return Listener::tcp(objects::HTTP_PORT, &[Client::Anyone]);
    }

    // Jigasi's outgoing calls go directly to its own shard. An outdated shard may still run a disabled Jigasi.
    let clients = [Client::Pods(Component::Proxy), Client::Pods(Component::Jigasi), Client::WebPeers];
    Listener::tcp(objects::HTTP_PORT, &clients)
}

#[cfg(test)]
mod tests;
