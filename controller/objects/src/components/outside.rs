//! Access to Prosody for bridges, recorders and Jigasi instances outside the cluster.
//!
//! One Service selects the Prosody pods of all shards and has a port for each shard. Each port targets a container
//! port by a name that only one shard uses, and Kubernetes omits the pods that lack a port of that name.

pub(super) mod port;
mod service;
mod validate;

use controller_api::JitsiSpec;

use super::definition::Definition;
use crate::{
    checks::{defaults::Defaults, input::SpecInput, problems::Problems},
    model::{Component, JitsiModel, ShardModel},
    resources::{
        input::{JitsiInput, ShardContext},
        object::Object,
        wiring::{Descriptor, OwnVariables, Wiring},
    },
};

pub(super) struct Outside;

impl Definition for Outside {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Outside,
            spec_path: "spec.outside",
            passwords: &[],
            variables: OwnVariables::None,
        }
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        model.outside = validate::settings(input.spec, problems);
    }

    fn validate_jitsi(&self, spec: &JitsiSpec, _defaults: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
        validate::ports(spec, model, problems);
        validate::overlays(model, problems);
    }

    /// Declares no listener, because Prosody's NetworkPolicy already admits the networks in `outside.from` as XMPP
    /// clients.
    fn shard_wiring(&self, model: &ShardModel) -> Option<Wiring> {
        model.outside.as_ref()?;
        Some(Wiring { is_sidecar: true, ..Wiring::default() })
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        service::of_shard(context.shard.model).into_iter().collect()
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        service::of_jitsi(input.model).into_iter().collect()
    }
}

#[cfg(test)]
mod tests;
