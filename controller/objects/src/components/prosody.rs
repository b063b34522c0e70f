//! Prosody, the XMPP server. Each shard has one pod, whose restart ends every conference of the shard.

mod accounts;
mod admission;
mod brewery;
mod ldap;
pub mod login;
pub(super) mod objects;
pub(super) mod shard_module;
mod validate;

use controller_api::{SIGNALLING_REVISION, ShardTemplate};
use k8s_openapi::api::core::v1::PodTemplateSpec;

use super::definition::Definition;
use crate::{
    checks::{dependency::Dependency, input::SpecInput, problems::Problems},
    model::{Component, Problem, ShardModel},
    resources::{
        input::{JitsiInput, ShardContext},
        labels::name,
        object::Object,
        shard::WiredShard,
        wiring::{Budget, Client, Descriptor, Listener, OwnVariables, Wiring},
    },
};

/// Returns Prosody's pod template with the shard module installed, or `None` for a standalone shard. The template omits
/// the brewery module, which is not part of the signalling revision.
///
/// # Errors
/// Returns a warning about the custom setting that prevents the module's installation.
pub(crate) fn with_shard_module(shard: &WiredShard<'_>) -> Result<Option<PodTemplateSpec>, Problem> {
    shard_module::install(shard.model, &objects::template(shard, false))
}

pub(super) struct Prosody;

impl Definition for Prosody {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Prosody,
            spec_path: "spec.prosody",
            passwords: &[],
            variables: OwnVariables::None,
        }
    }

    fn dependencies(&self, spec: &ShardTemplate) -> Vec<Dependency> {
        validate::dependencies(spec)
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        validate::settings(input, model, problems);
    }

    fn shard_wiring(&self, model: &ShardModel) -> Option<Wiring> {
        let mut listeners = vec![
            Listener::tcp(super::XMPP_PORT, &[Client::XmppClients]),
            Listener::tcp(objects::HTTP_PORT, &[Client::Pods(Component::Web), Client::Prometheus]).with_metrics("http"),
        ];
        if model.visitors.is_some() {
            // Only visitor nodes may connect to this port, because Prosody trusts any peer on it that claims the domain
            // of a visitor node.
            listeners.push(Listener::tcp(objects::S2S_PORT, &[Client::Pods(Component::Visitors)]));
        }

        Some(Wiring {
            listeners,
            budget: Some(Budget::NoneWhileInUse),
            shared_variables: vec![("XMPP_SERVER", name(&model.name, Component::Prosody))],
            ..Wiring::default()
        })
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        let model = context.shard.model;
        let with_brewery_module = brewery::should_load(model);
        let stateful_set =
            objects::stateful_set(context.shard, with_brewery_module).annotated(SIGNALLING_REVISION, context.revision);

        accounts::config_map(model)
            .into_iter()
            .chain(shard_module::config_maps(model))
            .chain([brewery::config_map(model), objects::service(model), stateful_set])
            .collect()
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        vec![shard_module::secret(input)]
    }

    fn signalling_template(&self, shard: &WiredShard<'_>) -> Option<PodTemplateSpec> {
        Some(objects::template(shard, false))
    }
}
