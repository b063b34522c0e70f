//! Pods and the DaemonSet of the bridges.

use controller_api::{BALANCER, ExposureType, FIRST_PORT, SHARED_PORT};
use k8s_openapi::{
    api::{
        apps::v1::{DaemonSet, DaemonSetSpec, DaemonSetUpdateStrategy, RollingUpdateDaemonSet},
        core::v1::{Affinity, EnvVar, Pod, PodTemplateSpec},
    },
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{
    exposure::{self, add_advertised_addresses, media_port},
    routed, stop_hook, stress,
};
use crate::{
    model::{Component, ShardModel},
    resources::{
        bare_pod::{InstanceSettings, bare},
        env, java,
        labels::{name, pods_in_all_shards, selector, shard_meta, shard_pods},
        object::{Object, checksum},
        overlay,
        pod::{self, Parts},
        shard::WiredShard,
    },
};

const JVB: Component = Component::Jvb;
pub(super) const HTTP_PORT: i32 = 8080;
pub(super) const PASSWORDS: &[&str] = &["JVB_AUTH_PASSWORD"];

/// Timing of the startup probe. It runs often, because the participants of a crashed bridge are moved to another shard
/// unless the bridge is soon reported ready again.
const STARTUP: pod::ProbeTiming = pod::ProbeTiming { period: 1, failures: 300 };

/// Timing of the readiness probe. It runs often, so that a restarted bridge is soon reported ready.
const READINESS: pod::ProbeTiming = pod::ProbeTiming { period: 2, failures: 8 };

pub(super) fn daemon_set(shard: &WiredShard<'_>) -> Object {
    let model = shard.model;
    let template = template(shard, &InstanceSettings { port: daemon_set_port(model), ..InstanceSettings::default() });
    let mut metadata = shard_meta(model, name(&model.name, JVB), JVB.as_str());
    metadata.annotations =
        stop_hook::overlay_annotation(&template, &overlay::apply(&model.overlays, JVB, template.clone()));

    DaemonSet {
        metadata,
        spec: Some(DaemonSetSpec {
            selector: selector(shard_pods(model, JVB)),
            update_strategy: Some(DaemonSetUpdateStrategy {
                type_: Some("RollingUpdate".to_owned()),
                rolling_update: Some(RollingUpdateDaemonSet {
                    max_surge: None,
                    max_unavailable: Some(IntOrString::Int(1)),
                }),
            }),
            template,
            ..Default::default()
        }),
        ..Default::default()
    }
    .into()
}

/// Returns the host port of a shard's DaemonSet. Every node runs one bridge of each shard, so the port is offset by the
/// shard's ordinal, modulo `perNode`.
fn daemon_set_port(model: &ShardModel) -> Option<i32> {
    let ordinal = |jitsi: &String| model.name.strip_prefix(jitsi)?.strip_prefix('-')?.parse().ok();
    let number: i32 = model.jitsi.as_ref().and_then(ordinal).unwrap_or(0);
    let port = model.bridges.port + number % model.bridges.per_node.unwrap_or(1);
    (model.bridges.exposure == ExposureType::HostPort).then_some(port)
}

/// Builds the pod of one bridge. `settled` is false while the shard's shared environment in the cluster is outdated.
/// The pod then gets a revision that matches no template, so that it is replaced later.
pub(crate) fn bridge(shard: &WiredShard<'_>, instance: &InstanceSettings, settled: bool) -> Pod {
    let model = shard.model;
    let mut pod = bare(model, JVB, with_overlays(shard, instance), instance, settled.then(|| revision(shard)));

    match (model.bridges.exposure, &mut pod.metadata) {
        (ExposureType::NodePort, metadata) => {
            metadata.labels.get_or_insert_default().insert(exposure::POD_LABEL.to_owned(), instance.name.clone());
        }
        (ExposureType::HostPort, metadata) => {
            let annotations = metadata.annotations.get_or_insert_default();
            annotations.insert(FIRST_PORT.to_owned(), model.bridges.port.to_string());
            if instance.shared_port {
                annotations.insert(SHARED_PORT.to_owned(), "true".to_owned());
            }
        }
        _ => {}
    }

    pod.metadata.labels.get_or_insert_default().extend(routed::labels(model, &instance.name));
    if !instance.balancer.addresses.is_empty() {
        pod.metadata
            .annotations
            .get_or_insert_default()
            .insert(BALANCER.to_owned(), instance.balancer.addresses.join(","));
    }

    pod
}

/// Returns the checksum of the bridges' pod template. It excludes the settings of an individual bridge: its name, its
/// port and the shards that it serves.
pub(crate) fn revision(shard: &WiredShard<'_>) -> String {
    let template = with_overlays(shard, &InstanceSettings::default());
    checksum(&(template, shard.model.bridges.exposure == ExposureType::NodePort))
}

/// Returns the XMPP address of a bridge in Jicofo's brewery.
pub(crate) fn brewery_address(shard: &WiredShard<'_>, pod: &str) -> String {
    let shared = |key: &str| shard.shared_env.get(key).map(String::as_str).unwrap_or_default();
    format!("{}@{}/{pod}", shared("JVB_BREWERY_MUC"), shared("XMPP_INTERNAL_MUC_DOMAIN"))
}

fn with_overlays(shard: &WiredShard<'_>, instance: &InstanceSettings) -> PodTemplateSpec {
    let mut template = shard.finish(JVB, template(shard, instance));
    if let Some(options) = stress::java_options(&shard.model.bridges) {
        java::add_options(shard.model, JVB, &options, &mut template);
    }
    template
}

pub(super) fn template(shard: &WiredShard<'_>, instance: &InstanceSettings) -> PodTemplateSpec {
    let model = shard.model;
    let bridges = &model.bridges;

    // Even behind a Service, a bridge listens on the same port number that clients connect to. When it learns its
    // public address by STUN, it advertises that address with the port that it listens on.
    let port = instance.port.filter(|_| bridges.exposure != ExposureType::PodIp).unwrap_or(bridges.port);
    let port_text = port.to_string();
    let heap = format!("{}m", bridges.heap);
    let switch = |on: bool| if on { "true" } else { "false" };
    let stun = bridges.stun.join(",");
    let servers: Vec<String> =
        [&model.name].into_iter().chain(&instance.serves).map(|s| name(s, Component::Prosody)).collect();
    let servers = servers.join(",");

    let mut defaults = vec![
        ("JVB_PORT", port_text.as_str()),
        ("VIDEOBRIDGE_MAX_MEMORY", heap.as_str()),
        ("COLIBRI_REST_ENABLED", "true"),
        ("SHUTDOWN_REST_ENABLED", "true"),
        ("JVB_OCTO_REGION", model.region.as_str()),
        ("JVB_DISABLE_STUN", switch(bridges.stun.is_empty())),
        // The AWS harvester queries a cloud metadata service. Most clusters have no such service, and those that do
        // should not expose it to pods.
        ("DISABLE_AWS_HARVESTER", "true"),
    ];
    if !stun.is_empty() {
        defaults.push(("JVB_STUN_SERVERS", stun.as_str()));
    }
    if bridges.shared && !instance.serves.is_empty() {
        defaults.push(("XMPP_SERVER", servers.as_str()));
    }

    let routed = routed::variables(model, instance);
    defaults.extend(routed.iter().map(|(name, value)| (*name, value.as_str())));

    let mut env: Vec<EnvVar> = shard.container_env(JVB, &defaults);
    add_advertised_addresses(&mut env, model, instance);
    if model.turn_server.is_some() {
        exposure::add_turn_address(&mut env);
    }

    for (variable, path) in [
        ("JVB_INSTANCE_ID", "metadata.name"),
        ("JVB_MUC_NICKNAME", "metadata.name"),
        ("JVB_OCTO_RELAY_ID", "status.podIP"),
    ] {
        env::set_default(&mut env, env::field(variable, path));
    }
    env.extend(env::passwords(model, PASSWORDS));

    pod::template(
        &bridges.pod,
        Parts {
            ports: vec![media_port(bridges, port), pod::port("http", HTTP_PORT)],
            // The limit of `/tmp` is twice the heap size, because a JVM that runs out of memory writes a heap dump
            // there, and exceeding the limit would get the pod evicted. The dump is larger than the heap, because its
            // references are not compressed.
            volumes: pod::official_volumes(&format!("{}Mi", 2 * bridges.heap)),
            readiness: Some(pod::http_get("http", "/about/health", READINESS)),
            // There is no liveness probe, because a restart drops calls. A crashed process is restarted anyway. A hung
            // bridge becomes unready and is eventually drained and replaced.
            startup: Some(pod::tcp("http", STARTUP)),
            lifecycle: Some(stop_hook::lifecycle()),
            grace: Some(stop_hook::grace_seconds(bridges.deadline)),
            affinity: affinity(model),
            ..shard.pod_parts(JVB, env, pod::never_evict())
        },
    )
}

/// Returns an affinity that prefers nodes without other bridges or recorders, which compete for CPU. It is only a
/// preference, because the available host ports already limit the number of bridges per node.
fn affinity(model: &ShardModel) -> Affinity {
    let away_from = |component| pod::away_from(pods_in_all_shards(model, component));
    pod::anti_affinity(vec![away_from(JVB), away_from(Component::Jibri)])
}
