//! The StatefulSet and Service of Prosody.

use k8s_openapi::api::{apps::v1::StatefulSetSpec, core::v1::PodTemplateSpec};

use super::{accounts, brewery};
use crate::{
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
pub(super) const XMPP_PORT: i32 = 5222;
pub(super) const HTTP_PORT: i32 = 5280;

pub(super) fn template(shard: &WiredShard<'_>, with_brewery_module: bool) -> PodTemplateSpec {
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
    let mut env = shard.container_env(PROSODY, &defaults);
    env.extend(env::passwords(model, &shard.passwords()));
    env.extend(model.turn_secret.clone().map(|selector| env::from_secret("TURN_CREDENTIALS", selector)));
    env.extend(model.jwt_secret.clone().map(|selector| env::from_secret("JWT_APP_SECRET", selector)));

    let mut volumes = pod::official_volumes("16Mi");
    volumes.push(pod::empty_dir("data", "/var/lib/prosody", None, false));
    if let Some(config_map) = &model.prosody_config {
        // Replace the image's template, because `/config/conf.d` is overwritten at each start.
        let path = "/defaults/conf.d/jitsi-meet.cfg.lua";
        volumes.push(pod::file("prosody-config", config_map, "jitsi-meet.cfg.lua", path, None));
    }
    accounts::add(model, &mut env, &mut volumes);
    if with_brewery_module {
        brewery::add(model, &mut env, &mut volumes);
    }
    pod::template(
        &model.prosody,
        Parts {
            ports: vec![pod::port("c2s", XMPP_PORT), pod::port("http", HTTP_PORT)],
            volumes,
            readiness: Some(pod::http_get("http", "/http-bind", pod::READINESS)),
            liveness: Some(pod::tcp("c2s", pod::LIVENESS)),
            startup: Some(pod::tcp("c2s", pod::STARTUP)),
            ..shard.pod_parts(PROSODY, env, pod::never_evict())
        },
    )
}

pub(super) fn stateful_set(shard: &WiredShard<'_>, with_brewery_module: bool) -> Object {
    let spec = StatefulSetSpec {
        replicas: Some(1),
        service_name: Some(name(&shard.model.name, PROSODY)),
        template: template(shard, with_brewery_module),
        ..Default::default()
    };
    workload::stateful_set(Target::in_shard(shard.model, PROSODY), spec)
}

pub(super) fn service(model: &ShardModel) -> Object {
    cluster_ip(Target::in_shard(model, PROSODY), vec![service_port("c2s", XMPP_PORT), service_port("http", HTTP_PORT)])
        .into()
}
