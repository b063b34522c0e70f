//! The TURN server of a Jitsi, for participants who can reach only TCP port 443.
//!
//! coturn runs as a second container in each media router's pod. The router terminates TLS and passes the connection to
//! coturn. Every bridge advertises [`common::PEER_IP`], which coturn maps to the router in its own pod. coturn rejects
//! all peers outside the pod, so it cannot be used as an open relay.

pub(crate) mod common;
pub(crate) mod objects;
pub(crate) mod sidecar;
mod validate;

use controller_api::ShardTemplate;

use super::definition::Definition;
use crate::{
    checks::{dependency::Dependency, input::SpecInput, problems::Problems},
    model::{Component, JitsiModel, ShardModel},
    resources::{
        input::JitsiInput,
        object::Object,
        wiring::{Descriptor, OwnVariables, Wiring},
    },
};

pub(super) struct Turn;

impl Definition for Turn {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Turn,
            spec_path: "spec.turn.server",
            passwords: &[],
            variables: OwnVariables::None,
        }
    }

    fn dependencies(&self, spec: &ShardTemplate) -> Vec<Dependency> {
        validate::dependencies(spec)
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        validate::settings(input.spec, model, problems);
    }

    fn jitsi_wiring(&self, model: &JitsiModel) -> Option<Wiring> {
        model.sample.turn_server.as_ref()?;
        Some(Wiring { is_sidecar: true, ..Wiring::default() })
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        objects::all(input.model, input.secrets)
    }
}
