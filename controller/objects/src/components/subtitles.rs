//! Live subtitles. The bridges send a conference's audio to a transcription service, which is either external or an
//! opus-transcriber-proxy that the controller runs for the whole Jitsi.
//!
//! In each shard, Jicofo needs the service's URL, and Prosody needs a module that marks rooms for this kind of
//! transcription. The official images have no variable for either.

mod objects;
mod validate;

use controller_api::{JitsiSpec, ShardTemplate};

use super::{definition::Definition, services::SUBTITLES};
use crate::{
    checks::{defaults::Defaults, dependency::Dependency, input::SpecInput, problems::Problems},
    model::{Component, JitsiModel, ShardModel},
    resources::{
        input::{JitsiInput, ShardContext},
        object::Object,
        wiring::{Descriptor, Wiring},
    },
};

pub(super) struct Subtitles;

impl Definition for Subtitles {
    fn descriptor(&self) -> &'static Descriptor {
        &SUBTITLES.descriptor
    }

    fn dependencies(&self, spec: &ShardTemplate) -> Vec<Dependency> {
        validate::dependencies(spec)
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        validate::shard(input, model, problems);
    }

    fn validate_jitsi(&self, spec: &JitsiSpec, defaults: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
        validate::jitsi(&spec.template, defaults, model, problems);
    }

    fn shard_wiring(&self, model: &ShardModel) -> Option<Wiring> {
        model.subtitles.as_ref()?;
        Some(Wiring {
            shared_variables: vec![("ENABLE_TRANSCRIPTIONS", "1".to_owned())],
            exported_volumes: vec![(Component::Prosody, objects::module_volume(model))],
            is_sidecar: true,
            ..Wiring::default()
        })
    }

    fn jitsi_wiring(&self, model: &JitsiModel) -> Option<Wiring> {
        model.services.subtitles.as_ref().map(|_| SUBTITLES.wiring())
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        vec![objects::module_config_map(context.shard.model)]
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        let Some(server) = &input.model.services.subtitles else { return Vec::new() };
        SUBTITLES.objects(input.model, &server.pod, objects::server_parts(server))
    }
}

#[cfg(test)]
mod tests;
