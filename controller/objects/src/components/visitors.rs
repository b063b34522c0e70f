//! Visitor nodes: additional Prosody servers for the audience of very large conferences.
//!
//! Jicofo redirects newcomers to a node, the web servers route them there, and the node receives the conference's
//! presence and chat from the shard's Prosody over a server-to-server connection. Jicofo and Prosody read the list of
//! nodes only at startup, so the nodes are part of the signalling revision.

mod login;
pub(super) mod nginx;
mod objects;
mod validate;

use k8s_openapi::api::core::v1::PodTemplateSpec;

use super::{
    XMPP_PORT,
    definition::Definition,
    prosody::objects::{HTTP_PORT, S2S_PORT},
};
use crate::{
    checks::{input::SpecInput, problems::Problems},
    model::{Component, ShardModel},
    resources::{
        env,
        input::ShardContext,
        object::Object,
        shard::WiredShard,
        wiring::{Budget, Client, Descriptor, Listener, OwnVariables, Wiring},
    },
};

pub(super) struct Visitors;

impl Definition for Visitors {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Visitors,
            spec_path: "spec.visitors",
            passwords: &[],
            variables: OwnVariables::None,
        }
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        model.visitors = validate::settings(input, model, problems);
    }

    fn shard_wiring(&self, model: &ShardModel) -> Option<Wiring> {
        let visitors = model.visitors.as_ref()?;
        let servers = |port: i32| {
            let all: Vec<_> =
                (0..visitors.nodes).map(|node| format!("{}:{port}", objects::host(model, node))).collect();
            env::value("VISITORS_XMPP_SERVER", &all.join(","))
        };

        let auth_domain = model.variables.get("XMPP_AUTH_DOMAIN").cloned();
        let auth_domain = auth_domain.unwrap_or_else(|| format!("auth.{}", env::xmpp_domain(model)));

        Some(Wiring {
            listeners: vec![
                Listener::tcp(XMPP_PORT, &[Client::Pods(Component::Jicofo)]),
                Listener::tcp(S2S_PORT, &[Client::Pods(Component::Prosody)]),
                Listener::tcp(HTTP_PORT, &[Client::Pods(Component::Web), Client::Prometheus]).with_metrics("http"),
            ],
            budget: Some(Budget::NoneWhileInUse),
            shared_variables: vec![
                ("ENABLE_VISITORS", "1".to_owned()),
                ("VISITORS_XMPP_AUTH_DOMAIN", auth_domain),
                // Raise the rate limit of server-to-server connections, in Prosody and in the visitor nodes. The
                // image's default of 30 kB/s would delay the chat of an audience.
                ("PROSODY_S2S_LIMIT", "512kb/s".to_owned()),
            ],
            exports: vec![
                (Component::Jicofo, servers(XMPP_PORT)),
                (Component::Jicofo, env::value("VISITORS_MAX_PARTICIPANTS", &visitors.after.to_string())),
                (Component::Jicofo, env::value(objects::LIMIT_VARIABLE, &visitors.per_node.to_string())),
                (Component::Prosody, servers(S2S_PORT)),
                // Jigasi connects to Prosody directly and cannot reach a visitor node, so callers must not be
                // redirected to one.
                (Component::Jigasi, env::value("ENABLE_VISITORS", "0")),
            ],
            ..Wiring::default()
        })
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        objects::all(context.shard)
    }

    /// Returns the template of node 0, which represents all nodes because they differ only in their index. The number
    /// of nodes still affects the signalling revision, through Jicofo's template.
    fn signalling_template(&self, shard: &WiredShard<'_>) -> Option<PodTemplateSpec> {
        Some(objects::template(shard, shard.model.visitors.as_ref()?, 0))
    }
}

#[cfg(test)]
mod tests;
