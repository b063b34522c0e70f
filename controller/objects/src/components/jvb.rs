//! Jitsi Videobridge (JVB). Bridges are bare pods that the controller manages individually, or a DaemonSet.
//!
//! A Deployment could delete any of its pods on scale-down, and would restart one that has exited. With bare pods, the
//! controller removes the least used bridge and can cancel its drain, and `restartPolicy: OnFailure` lets the bridge
//! exit after its last conference. Both variants have a preStop hook. The pods of a DaemonSet are created and deleted
//! with their nodes, so that hook is the only protection for their calls.

pub(crate) mod balancer;
pub(crate) mod exposure;
mod heap;
pub(crate) mod objects;
pub(crate) mod routed;
pub(crate) mod stop_hook;
pub(crate) mod stress;
mod validate;

use controller_api::JitsiSpec;
use k8s_openapi::api::core::v1::PodTemplateSpec;

use super::definition::Definition;
use crate::{
    checks::{defaults::Defaults, input::SpecInput, pod::require_rest_api, problems::Problems},
    model::{Component, JitsiModel, ShardModel, Strategy},
    resources::{
        bare_pod::InstanceSettings,
        input::{JitsiInput, ShardContext},
        object::Object,
        shard::WiredShard,
        wiring::{Client, Descriptor, Listener, OwnVariables, Wiring},
    },
};

/// Prefixes of the variables that only bridges read.
const VARIABLE_PREFIXES: &[&str] = &[
    "BWE_",
    "COLIBRI_",
    "DISABLE_AWS_HARVESTER",
    "DOCKER_HOST_ADDRESS",
    "JVB_ADVERTISE_",
    "JVB_CC_",
    "JVB_DISABLE_STUN",
    "JVB_INSTANCE_ID",
    "JVB_LOG_FILE",
    "JVB_MUC_NICKNAME",
    "JVB_OCTO_",
    "JVB_PORT",
    "JVB_REQUIRE_VALID_ADDRESS",
    "JVB_STUN_SERVERS",
    "JVB_USE_USRSCTP",
    "SHUTDOWN_REST_ENABLED",
    "VIDEOBRIDGE_",
];

pub(super) struct Jvb;

impl Definition for Jvb {
    fn descriptor(&self) -> &'static Descriptor {
        &Descriptor {
            component: Component::Jvb,
            spec_path: "spec.jvb",
            passwords: objects::PASSWORDS,
            variables: OwnVariables::Exclusive(VARIABLE_PREFIXES),
        }
    }

    fn validate_shard(&self, input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
        model.bridges = validate::settings(input, problems);
        require_rest_api(input.spec, Component::Jvb, &model.bridges.pod, "COLIBRI_REST_ENABLED", problems);
    }

    fn validate_jitsi(&self, spec: &JitsiSpec, _defaults: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
        validate::across_shards(spec, model, problems);
    }

    fn shard_wiring(&self, model: &ShardModel) -> Option<Wiring> {
        Some(Wiring {
            listeners: vec![
                // All UDP ports are open, because a draining bridge keeps the port that it had before the spec changed.
                Listener::public_udp(),
                Listener::tcp(objects::HTTP_PORT, &[Client::Controller, Client::Prometheus]).with_metrics("http"),
            ],
            shared_variables: vec![("ENABLE_OCTO", "1".to_owned()), ("JVB_BREWERY_MUC", "jvbbrewery".to_owned())],
            serves_all_shards: model.bridges.shared,
            ..Wiring::default()
        })
    }

    fn shard_objects(&self, context: &ShardContext<'_>) -> Vec<Object> {
        let model = context.shard.model;
        let daemon_set = (model.bridges.strategy == Strategy::Daemonset).then(|| objects::daemon_set(context.shard));
        balancer::of_shard(model).into_iter().chain(daemon_set).collect()
    }

    fn jitsi_objects(&self, input: &JitsiInput<'_>) -> Vec<Object> {
        balancer::of_jitsi(input.model).into_iter().collect()
    }

    fn bare_pod_template(&self, shard: &WiredShard<'_>) -> Option<PodTemplateSpec> {
        (shard.model.bridges.strategy != Strategy::Daemonset)
            .then(|| objects::template(shard, &InstanceSettings::default()))
    }
}

#[cfg(test)]
mod tests;
