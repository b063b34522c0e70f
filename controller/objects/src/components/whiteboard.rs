//! The whiteboard server (excalidraw-backend). It only relays changes between browsers, which hold the drawing.

mod objects;

use controller_api::{JitsiSpec, ShardTemplate};

use super::{definition::Definition, services::WHITEBOARD};
use crate::{
    checks::{defaults::Defaults, dependency::Dependency, problems::Problems},
    model::JitsiModel,
    resources::{
        input::JitsiInput,
        object::Object,
        wiring::{Client, Descriptor, Listener, Wiring},
    },
};

pub(super) struct Whiteboard;

impl Definition for Whiteboard {
    fn descriptor(&self) -> &'static Descriptor {
        &WHITEBOARD.descriptor
    }

    fn dependencies(&self, _spec: &ShardTemplate) -> Vec<Dependency> {
        Vec::new()
    }

    fn validate_jitsi(&self, spec: &JitsiSpec, defaults: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
        let Some(whiteboard) = spec.whiteboard.as_ref().filter(|whiteboard| whiteboard.enabled) else { return };
        model.services.whiteboard = Some(WHITEBOARD.pod_model(&whiteboard.pod, &spec.template, defaults, problems));
        WHITEBOARD.add_web_variable(model, problems);
    }

    fn jitsi_wiring(&self, model: &JitsiModel) -> Option<Wiring> {
        model.services.whiteboard.as_ref()?;
        let mut wiring = WHITEBOARD.wiring();
        wiring.listeners.push(Listener::tcp(objects::METRICS_PORT, &[Client::Prometheus]).with_metrics("metrics"));
        Some(wiring)
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        let model = input.model;
        model.services.whiteboard.iter().flat_map(|pod| WHITEBOARD.objects(model, pod, objects::parts())).collect()
    }
}
