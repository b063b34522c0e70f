//! Etherpad, the editor for shared documents (pads).

mod objects;
pub mod pads;

use controller_api::{JitsiSpec, PadNames};

use super::{definition::Definition, services::ETHERPAD};
use crate::{
    checks::{defaults::Defaults, problems::Problems},
    model::{EtherpadModel, JitsiModel},
    resources::{
        input::JitsiInput,
        object::Object,
        wiring::{Descriptor, Wiring},
    },
};

/// The variable that makes Jicofo give pads random names.
const RANDOM_NAMES: &str = "ENABLE_SHARED_DOCUMENT_RANDOM_NAME";

pub(super) struct Etherpad;

impl Definition for Etherpad {
    fn descriptor(&self) -> &'static Descriptor {
        &ETHERPAD.descriptor
    }

    fn validate_jitsi(&self, spec: &JitsiSpec, defaults: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
        let Some(etherpad) = spec.etherpad.as_ref().filter(|etherpad| etherpad.enabled) else { return };

        model.services.etherpad = Some(EtherpadModel {
            pod: ETHERPAD.pod_model(&etherpad.pod, &spec.template, defaults, problems),
            claim: etherpad.claim_name.as_ref().map(ToString::to_string),
        });
        ETHERPAD.add_web_variable(model, problems);

        if etherpad.names.is_some() && spec.template.variables.contains_key(RANDOM_NAMES) {
            let advice = "this variable overrides spec.etherpad.names; remove the variable";
            problems.warn(format!("spec.variables.{RANDOM_NAMES}"), advice);
        }

        // By default, Jicofo names a pad after its room. The variable is set only for random names, because adding a
        // variable would cause the shards to be replaced.
        if etherpad.names.unwrap_or_default() == PadNames::Random {
            model.template.variables.entry(RANDOM_NAMES.to_owned()).or_insert_with(|| "1".to_owned());
        }
    }

    fn jitsi_wiring(&self, model: &JitsiModel) -> Option<Wiring> {
        model.services.etherpad.as_ref().map(|_| ETHERPAD.wiring())
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        let Some(etherpad) = &input.model.services.etherpad else { return Vec::new() };
        ETHERPAD.objects(input.model, &etherpad.pod, objects::parts(etherpad))
    }
}
