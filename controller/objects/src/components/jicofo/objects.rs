//! The Deployment and Service of Jicofo.

use k8s_openapi::api::core::v1::PodTemplateSpec;

use crate::{
    model::{Component, ShardModel},
    resources::{
        env,
        labels::Target,
        object::Object,
        pod::{self, Parts},
        service::{cluster_ip, service_port},
        shard::WiredShard,
        workload::{self, Rollout},
    },
};

const JICOFO: Component = Component::Jicofo;
pub(super) const HTTP_PORT: i32 = 8888;
pub(super) const PASSWORDS: &[&str] = &["JICOFO_AUTH_PASSWORD"];
/// The default that lets new bridges relieve overloaded ones.
pub(crate) const LOAD_REDISTRIBUTION: (&str, &str) = ("JICOFO_ENABLE_LOAD_REDISTRIBUTION", "true");

/// Builds the pod. `added` are the defaults that belong to the second part of the signalling revision.
pub(super) fn template(shard: &WiredShard<'_>, added: &[(&'static str, &'static str)]) -> PodTemplateSpec {
    let model = shard.model;
    let mut defaults = vec![
        // Without this variable, the REST port binds to loopback and the controller cannot read the number of
        // conferences.
        ("JICOFO_ENABLE_REST", "true"),
        ("JICOFO_ENABLE_HEALTH_CHECKS", "true"),
        ("JICOFO_ENABLE_BRIDGE_HEALTH_CHECKS", "true"),
        ("JICOFO_OCTO_REGION", model.region.as_str()),
        ("OCTO_BRIDGE_SELECTION_STRATEGY", "RegionBasedBridgeSelectionStrategy"),
    ];
    defaults.extend_from_slice(added);

    let mut env = shard.container_env(JICOFO, &defaults);
    env.extend(env::passwords(model, PASSWORDS));

    pod::template(
        &model.jicofo,
        Parts {
            ports: vec![pod::port("http", HTTP_PORT)],
            volumes: pod::official_volumes("16Mi"),
            // The probes only check the port. `/about/health` fails while there is no bridge, so a shard that waited
            // for that endpoint to succeed would never start.
            readiness: Some(pod::tcp("http", pod::READINESS)),
            liveness: Some(pod::tcp("http", pod::LIVENESS)),
            startup: Some(pod::tcp("http", pod::STARTUP)),
            ..shard.pod_parts(JICOFO, env, pod::never_evict())
        },
    )
}

pub(super) fn deployment(shard: &WiredShard<'_>) -> Object {
    // The old pod stops before the new one starts, because two Jicofo instances would both invite participants to the
    // same conferences.
    workload::deployment(
        Target::in_shard(shard.model, JICOFO),
        1,
        Rollout::Recreate,
        template(shard, &[LOAD_REDISTRIBUTION]),
    )
}

pub(super) fn service(model: &ShardModel) -> Object {
    cluster_ip(Target::in_shard(model, JICOFO), vec![service_port("http", HTTP_PORT)]).into()
}
