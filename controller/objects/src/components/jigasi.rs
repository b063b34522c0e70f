//! Jigasi, the gateway for telephone calls. Instances are bare pods, like bridges.
//!
//! An instance registers with the SIP account and waits for calls. It has no reversible drain: after a shutdown request
//! Jicofo no longer selects it, and it exits when its last call ends.
//!
//! Jigasi reconnects to Prosody only after a successful first connection. It gives up if that connection is refused, or
//! if it logs in before Prosody has created its account. An init container therefore waits for Prosody, and the
//! liveness probe restarts an instance that is not connected.

mod dial_in;
pub(crate) mod objects;
mod validate;

use controller_api::{JitsiSpec, ShardTemplate};
use k8s_openapi::api::core::v1::{PodTemplateSpec, SecretKeySelector};

use super::definition::Definition;
use crate::{
    checks::{
        defaults::Defaults,
        dependency::{self, Dependency},
        input::SpecInput,
        pod::require_rest_api,
        problems::Problems,
    },
    model::{Component, JitsiModel, ShardModel},
    resources::{
        env,
        input::JitsiInput,
        object::Object,
        shard::WiredShard,
        wiring::{Client, Descriptor, Listener, OwnVariables, Wiring},
    },
};

/// Prefixes of the variables that Jigasi reads.
const VARIABLE_PREFIXES: &[&str] = &["GC_", "JIGASI_", "SHUTDOWN_REST_ENABLED"];

const SIP_URI: &str = "JIGASI_SIP_URI";
/// The variable that names the room in which Jicofo discovers Jigasi instances.
pub(crate) const BREWERY_MUC: &str = "JIGASI_BREWERY_MUC";

pub(super) struct Jigasi;

impl Definition for Jigasi {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Jigasi,
            spec_path: "spec.jigasi",
            passwords: objects::PASSWORDS,
            variables: OwnVariables::AlsoShared(VARIABLE_PREFIXES),
        }
    }

    fn is_enabled(&self, spec: &ShardTemplate) -> bool {
        validate::enabled(spec).is_some()
    }

    fn dependencies(&self, spec: &ShardTemplate) -> Vec<Dependency> {
        let secret = validate::enabled(spec).and_then(|jigasi| jigasi.sip_secret.as_ref());
        let keys = [SIP_URI, "JIGASI_SIP_PASSWORD"];
        secret.iter().map(|secret| dependency::secret("spec.jigasi.sipSecret", &secret.name, &keys, "")).collect()
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        let Some(spec) = validate::enabled(input.spec) else { return };
        let jigasi = model.gateways.insert(validate::settings(spec, input, problems));
        require_rest_api(input.spec, Component::Jigasi, &jigasi.pod, "JIGASI_ENABLE_REST", problems);
        validate::sip_account(input.spec, input.existing, problems);
    }

    fn validate_jitsi(&self, _: &JitsiSpec, _: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
        dial_in::configure(model, problems);
    }

    fn shard_wiring(&self, model: &ShardModel) -> Option<Wiring> {
        // Jicofo gets the SIP URI too, because it looks for Jigasi instances only if it knows of a SIP account. The
        // reference to the Secret is optional, so that a missing Secret does not stop the whole shard.
        let sip_uri = model.gateways.as_ref()?.sip_secret.iter().map(|secret| {
            let selector = SecretKeySelector { name: secret.clone(), key: SIP_URI.to_owned(), optional: Some(true) };
            (Component::Jicofo, env::from_secret(SIP_URI, selector))
        });

        Some(Wiring {
            // All UDP ports are open, because audio arrives from any address of the SIP provider, on ports that are
            // negotiated per call.
            listeners: vec![Listener::public_udp(), Listener::tcp(objects::HTTP_PORT, &[Client::Controller])],
            shared_variables: vec![(BREWERY_MUC, "jigasibrewery".to_owned())],
            exports: sip_uri.collect(),
            ..Wiring::default()
        })
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        dial_in::secret(input).into_iter().collect()
    }

    fn bare_pod_template(&self, shard: &WiredShard<'_>) -> Option<PodTemplateSpec> {
        shard.model.gateways.as_ref().map(|jigasi| objects::template(shard, jigasi))
    }
}

#[cfg(test)]
mod tests;
