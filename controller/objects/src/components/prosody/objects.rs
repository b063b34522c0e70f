//! The StatefulSet and Service of Prosody, and the parts that visitor nodes share with it.

use k8s_openapi::api::{
    apps::v1::StatefulSetSpec,
    core::v1::{EnvVar, PodTemplateSpec, ServicePort, Volume, VolumeMount},
};

use super::{accounts, brewery, ldap, shard_module};
use crate::{
    components::{XMPP_PORT, outside},
    model::{Component, ShardModel},
    resources::{
        env,
        labels::{Target, name},
        object::Object,
        pod::{self, Parts},
        service::{cluster_ip, service_port},
        shard::WiredShard,
        workload,
    },
};

const PROSODY: Component = Component::Prosody;
pub(crate) const XMPP_PORT_NAME: &str = "c2s";
/// Port for the server-to-server connections between Prosody and the visitor nodes.
pub(crate) const S2S_PORT: i32 = 5269;
pub(crate) const HTTP_PORT: i32 = 5280;

/// Returns the environment of the main Prosody server or of a visitor node. `extra_defaults` and `passwords` are the
/// variables that are specific to that server.
pub(crate) fn server_env(
    shard: &WiredShard<'_>,
    component: Component,
    extra_defaults: &[(&str, &str)],
    passwords: &[&str],
) -> Vec<EnvVar> {
    let model = shard.model;
    let metrics = if model.metrics { "true" } else { "false" };
    let trusted = model.trusted_proxies.join(",");
    let mut defaults = vec![
        ("PROSODY_TRUSTED_PROXIES", trusted.as_str()),
        ("PROSODY_ENABLE_METRICS", metrics),
        // The image accepts only one network in this variable, so all addresses are allowed and the NetworkPolicy
        // restricts access instead. Prosody matches IPv6 addresses too if the prefix length is 0.
        ("PROSODY_METRICS_ALLOWED_CIDR", "0.0.0.0/0"),
    ];

    let turn_port = model.turn.as_ref().map(|(_, _, port)| port.to_string()).unwrap_or_default();
    if let Some((prefix, host, _)) = &model.turn {
        let names = if *prefix == "TURNS" { ("TURNS_HOST", "TURNS_PORT") } else { ("TURN_HOST", "TURN_PORT") };
        defaults.extend([(names.0, host.as_str()), (names.1, turn_port.as_str())]);
    }
    defaults.extend_from_slice(extra_defaults);

    let mut env = shard.container_env(component, &defaults);
    env.extend(env::passwords(model, passwords));
    env.extend(model.turn_secret.clone().map(|selector| env::from_secret("TURN_CREDENTIALS", selector)));
    env
}

/// Returns the writable volumes of a Prosody server.
pub(crate) fn server_volumes() -> Vec<(Volume, Vec<VolumeMount>)> {
    let mut volumes = pod::official_volumes("16Mi");
    volumes.push(pod::empty_dir("data", "/var/lib/prosody", None, false));
    volumes
}

/// Returns the names and numbers of a Prosody server's ports. `xmpp` is the name of the port for clients.
fn ports<'a>(model: &ShardModel, xmpp: &'a str) -> Vec<(&'a str, i32)> {
    let s2s = model.visitors.as_ref().map(|_| ("s2s", S2S_PORT));
    [(xmpp, XMPP_PORT), ("http", HTTP_PORT)].into_iter().chain(s2s).collect()
}

/// Returns the ports of a Prosody server's Service.
pub(crate) fn service_ports(model: &ShardModel, xmpp_port_name: &str) -> Vec<ServicePort> {
    ports(model, xmpp_port_name).into_iter().map(|(name, number)| service_port(name, number)).collect()
}

/// Returns the ports, volumes and probes of the pod of the main Prosody server or of a visitor node.
pub(crate) fn server_parts(
    shard: &WiredShard<'_>,
    component: Component,
    env: Vec<EnvVar>,
    volumes: Vec<(Volume, Vec<VolumeMount>)>,
    xmpp_port_name: &str,
) -> Parts {
    Parts {
        ports: ports(shard.model, xmpp_port_name).into_iter().map(|(name, number)| pod::port(name, number)).collect(),
        volumes,
        readiness: Some(pod::http_get("http", "/http-bind", pod::READINESS)),
        liveness: Some(pod::tcp(xmpp_port_name, pod::LIVENESS)),
        startup: Some(pod::tcp(xmpp_port_name, pod::STARTUP)),
        ..shard.pod_parts(component, env, pod::never_evict())
    }
}

/// Returns the name of the main Prosody server's XMPP client port. With `spec.outside`, a name that is unique to the
/// shard replaces `c2s`, because a container can declare a port number only once.
fn xmpp_port_name(model: &ShardModel) -> String {
    outside::port::of_shard(model).unwrap_or_else(|| XMPP_PORT_NAME.to_owned())
}

pub(crate) fn template(shard: &WiredShard<'_>, with_brewery_module: bool) -> PodTemplateSpec {
    let model = shard.model;
    let mut env = server_env(shard, PROSODY, &[], &shard.passwords());
    env.extend(model.jwt_secret.clone().map(|selector| env::from_secret("JWT_APP_SECRET", selector)));

    let mut volumes = server_volumes();
    if let Some(config_map) = &model.prosody_config {
        // Mount the custom file over the image's configuration template. A file in `/config/conf.d` would be
        // overwritten at each start.
        let path = "/defaults/conf.d/jitsi-meet.cfg.lua";
        volumes.push(pod::file("prosody-config", config_map, "jitsi-meet.cfg.lua", path, None));
    }

    accounts::add(model, &mut env, &mut volumes);
    ldap::add(model, &mut env, &mut volumes);
    volumes.extend(shard.exported_volumes(PROSODY));
    if with_brewery_module {
        brewery::add(model, &mut env, &mut volumes);
    }

    pod::template(&model.prosody, server_parts(shard, PROSODY, env, volumes, &xmpp_port_name(model)))
}

pub(super) fn stateful_set(shard: &WiredShard<'_>, with_brewery_module: bool) -> Object {
    let template = template(shard, with_brewery_module);
    // If the shard module cannot be installed, Prosody runs without it. Validation has already warned about that.
    let with_shard_module = shard_module::install(shard.model, &template).ok().flatten();

    let spec = StatefulSetSpec {
        replicas: Some(1),
        service_name: Some(name(&shard.model.name, PROSODY)),
        template: with_shard_module.unwrap_or(template),
        ..Default::default()
    };
    workload::stateful_set(Target::in_shard(shard.model, PROSODY), spec)
}

pub(super) fn service(model: &ShardModel) -> Object {
    cluster_ip(Target::in_shard(model, PROSODY), service_ports(model, &xmpp_port_name(model))).into()
}
