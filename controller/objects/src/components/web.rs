//! The web server. Proxies discover a shard through its Service.

mod nginx;
pub(crate) mod objects;
mod validate;
mod variables;

use controller_api::ShardTemplate;

use super::definition::Definition;
use crate::{
    checks::{dependency::Dependency, input::SpecInput, problems::Problems},
    model::{Component, ShardModel},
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
            // Allow any client, because proxies can run anywhere and the content is public.
            listeners: vec![Listener::tcp(objects::HTTP_PORT, &[Client::Anyone])],
            // Keep one web pod available, because the clients of an evicted pod need another one to resume their
            // sessions. So that a node can still be drained, the controller adds a replica for each web pod on a
            // cordoned node.
            budget: Some(Budget::KeepOneWhileInUse { replicas: model.web.replicas }),
            ..Wiring::default()
        })
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        let model = context.shard.model;
        vec![nginx::config_map(model), objects::service(model, context.state), objects::deployment(context.shard)]
    }
}

#[cfg(test)]
mod tests;
