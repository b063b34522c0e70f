//! The media routers of a Jitsi. They have their own Deployment, because restarting a proxy must not interrupt media.

pub(crate) mod objects;
mod validate;

use super::{definition::Definition, proxy::common::admin_listener, turn};
use crate::{
    checks::{input::SpecInput, problems::Problems},
    model::{Component, JitsiModel, ShardModel},
    resources::{
        input::JitsiInput,
        object::Object,
        wiring::{Budget, Descriptor, Listener, OwnVariables, Wiring},
    },
};

pub(super) struct MediaRouter;

impl Definition for MediaRouter {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Media,
            spec_path: "spec.media",
            passwords: &[],
            variables: OwnVariables::None,
        }
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        model.media = validate::settings(input.spec, model.jitsi.is_some(), input.defaults, problems);
    }

    fn jitsi_wiring(&self, model: &JitsiModel) -> Option<Wiring> {
        model.sample.uses_routers().then(|| wiring(model))
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        objects::all(input.model)
    }
}

/// Returns the routers' listeners and disruption budget. They are returned even if the spec has disabled the routers,
/// because disabled routers keep running until the last bridge that uses them is gone.
pub(crate) fn wiring(model: &JitsiModel) -> Wiring {
    let turn = model.sample.turn_server.as_ref().map(|_| turn::sidecar::listener());
    Wiring {
        // All UDP ports are open, because a router receives the bridges' replies on a separate port for each flow.
        listeners: [Listener::public_udp(), admin_listener()].into_iter().chain(turn).collect(),
        budget: Some(Budget::OneAtATime),
        ..Wiring::default()
    }
}
