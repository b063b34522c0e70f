//! Jibri, the recorder. Each recorder is a bare pod that records once.
//!
//! A Deployment could delete any of its pods on scale-down and would not release one that is recording. The controller
//! therefore creates recorders individually, labels them while they record and deletes them afterwards. Recorders
//! differ only in their name and in the URL to which their finalize script reports.
//!
//! The controller does not subscribe to Jibri's own webhooks, because a subscriber that refuses connections stops Jibri
//! from recording.

mod disk;
pub(crate) mod objects;
mod validate;

use controller_api::{GroupKind, RecorderSpec, ShardTemplate};
use k8s_openapi::api::core::v1::PodTemplateSpec;

use super::definition::Definition;
use crate::{
    checks::{dependency::Dependency, input::SpecInput, problems::Problems},
    model::{Component, ShardModel},
    resources::{
        env,
        input::ShardContext,
        object::Object,
        shard::WiredShard,
        wiring::{Client, Descriptor, Listener, OwnVariables, Wiring},
    },
};

/// Prefixes of the variables that only recorders read.
const VARIABLE_PREFIXES: &[&str] = &[
    "CHROMIUM_",
    "DISPLAY",
    "FFMPEG_",
    "IGNORE_CERTIFICATE_ERRORS",
    "JIBRI_ENABLE_",
    "JIBRI_FFMPEG_",
    "JIBRI_FINALIZE_",
    "JIBRI_INSTANCE_ID",
    "JIBRI_LOGS_",
    "JIBRI_RECORDING_",
    "JIBRI_SINGLE_USE_MODE",
    "JIBRI_STATSD_",
    "JIBRI_STRIP_DOMAIN_JID",
    "JIBRI_USAGE_TIMEOUT",
    "JIBRI_WEBHOOK_",
    "JIBRI_XORG_",
];

const RECORDER: Descriptor = Descriptor {
    component: Component::Jibri,
    spec_path: "spec.jibri",
    passwords: objects::PASSWORDS,
    variables: OwnVariables::Exclusive(VARIABLE_PREFIXES),
};
const SIP: Descriptor = Descriptor { component: Component::SipJibri, spec_path: "spec.sipJibri", ..RECORDER };

/// The two components that run the Jibri image.
#[derive(Clone, Copy)]
pub(super) enum Jibri {
    /// Records and streams conferences.
    Recorder,
    /// Dials out to SIP video devices.
    Sip,
}

impl Jibri {
    fn kind(self) -> GroupKind {
        match self {
            Self::Recorder => GroupKind::Jibri,
            Self::Sip => GroupKind::SipJibri,
        }
    }

    /// Returns the component's settings if it is enabled.
    fn spec(self, spec: &ShardTemplate) -> Option<&RecorderSpec> {
        let settings = match self {
            Self::Recorder => &spec.jibri,
            Self::Sip => &spec.sip_jibri,
        };
        settings.as_ref().filter(|jibri| jibri.enabled)
    }
}

impl Definition for Jibri {
    fn descriptor(&self) -> &'static Descriptor {
        match self {
            Self::Recorder => &RECORDER,
            Self::Sip => &SIP,
        }
    }

    fn is_enabled(&self, spec: &ShardTemplate) -> bool {
        self.spec(spec).is_some()
    }

    fn dependencies(&self, spec: &ShardTemplate) -> Vec<Dependency> {
        self.spec(spec).map(|jibri| validate::dependencies(self.descriptor().spec_path, jibri)).unwrap_or_default()
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        let path = self.descriptor().spec_path;
        let recorders =
            self.spec(input.spec).map(|jibri| validate::settings(self.kind(), path, jibri, input, problems));
        match self {
            Self::Recorder => model.recorders = recorders,
            Self::Sip => model.sip_recorders = recorders,
        }
    }

    fn shard_wiring(&self, model: &ShardModel) -> Option<Wiring> {
        objects::of_kind(model, self.kind())?;

        let mut shared_variables = vec![("ENABLE_RECORDING", "1".to_owned())];
        match self {
            Self::Recorder => shared_variables.extend([
                (objects::BREWERY_MUC, "jibribrewery".to_owned()),
                // Jicofo reads a number without a unit as milliseconds.
                ("JIBRI_PENDING_TIMEOUT", "90 seconds".to_owned()),
            ]),
            // Jicofo's configuration template appends the domain to the names of the other brewery rooms, but not to
            // the SIP brewery, so this variable needs the full address.
            Self::Sip => shared_variables.push((
                objects::SIP_BREWERY_MUC,
                format!("{}@{}", objects::SIP_BREWERY, env::internal_muc_domain(model)),
            )),
        }

        // Any client of this port can start and stop recordings, so Prometheus is not allowed to connect.
        let listeners = vec![Listener::tcp(objects::HTTP_PORT, &[Client::Controller]).with_metrics("http")];
        Some(Wiring { listeners, shared_variables, ..Wiring::default() })
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        vec![objects::config_map(context.shard.model, self.kind())]
    }

    fn bare_pod_template(&self, shard: &WiredShard<'_>) -> Option<PodTemplateSpec> {
        objects::template(shard, self.kind())
    }
}

#[cfg(test)]
mod tests;
