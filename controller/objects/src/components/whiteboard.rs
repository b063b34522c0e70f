//! The whiteboard server (excalidraw-backend). It only relays changes between browsers, which hold the drawing.

use controller_api::JitsiSpec;

use super::{definition::Definition, services::WHITEBOARD};
use crate::{
    checks::{defaults::Defaults, problems::Problems},
    model::JitsiModel,
    resources::{
        input::JitsiInput,
        object::Object,
        pod::{self, Parts},
        wiring::{Client, Descriptor, Listener, Wiring},
    },
};

const METRICS_PORT: i32 = 9090;

pub(super) struct Whiteboard;

impl Definition for Whiteboard {
    fn descriptor(&self) -> &'static Descriptor {
        &WHITEBOARD.descriptor
    }

    fn validate_jitsi(&self, spec: &JitsiSpec, defaults: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
        let Some(whiteboard) = spec.whiteboard.as_ref().filter(|whiteboard| whiteboard.enabled) else { return };
        model.services.whiteboard = Some(WHITEBOARD.pod_model(&whiteboard.pod, &spec.template, defaults, problems));
        WHITEBOARD.add_web_variable(model, problems);
    }

    fn jitsi_wiring(&self, model: &JitsiModel) -> Option<Wiring> {
        model.services.whiteboard.as_ref()?;
        let mut wiring = WHITEBOARD.wiring();
        wiring.listeners.push(Listener::tcp(METRICS_PORT, &[Client::Prometheus]).with_metrics("metrics"));
        Some(wiring)
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        let model = input.model;
        model.services.whiteboard.iter().flat_map(|pod| WHITEBOARD.objects(model, pod, parts())).collect()
    }
}

fn parts() -> Parts {
    Parts {
        // The image's default command compiles the server first, which fails on a read-only root file system.
        args: Some(vec!["node".to_owned(), "dist/index.js".to_owned()]),
        ports: vec![pod::port("metrics", METRICS_PORT)],
        // The server ignores SIGTERM and has nothing to save. A longer grace period would only delay its successor.
        grace: Some(1),
        ..Parts::default()
    }
}
