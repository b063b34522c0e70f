//! The TURN server of a Jitsi, for participants who can reach only TCP port 443.
//!
//! coturn runs as a second container in each media router's pod. The router terminates TLS and passes the connection to
//! coturn. Every bridge advertises [`PEER_IP`], which coturn maps to the router in its own pod. coturn rejects all
//! peers outside the pod, so it cannot be used as an open relay.

pub(crate) mod objects;
pub(crate) mod sidecar;
mod validate;

use controller_api::ShardTemplate;

use super::definition::Definition;
pub(crate) use crate::resources::secrets::TURN_CREDENTIALS_KEY as CREDENTIALS;
use crate::{
    checks::{dependency::Dependency, input::SpecInput, problems::Problems},
    model::{Component, JitsiModel, ShardModel},
    resources::{
        input::JitsiInput,
        object::Object,
        wiring::{Descriptor, OwnVariables, Wiring},
    },
};

/// The address under which TURN clients reach a bridge. It is reserved for documentation (RFC 5737), so no network
/// routes it.
pub(crate) const PEER_IP: &str = "192.0.2.1";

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
