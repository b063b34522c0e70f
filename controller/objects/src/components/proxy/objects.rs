//! The StatefulSet, Services and Secrets of the proxies.

use k8s_openapi::api::{
    apps::v1::StatefulSetSpec,
    core::v1::{Service, ServicePort, ServiceSpec},
};
use proxy_config::Shutdown;

use super::{
    common::{ADMIN_PORT, CONFIG_FILE, parts, secret_volume},
    config::{HTTP_PORT, MESH_PORT, config, mesh_name},
};
use crate::{
    model::{Component, JitsiModel, ProxyModel},
    resources::{
        env,
        labels::{Target, jitsi_meta, jitsi_pods, name},
        object::{Object, checksum},
        pod,
        references::SHARD_KEY_VOLUME,
        secrets::{
            ADMIN_TOKEN_KEY, JitsiSecrets, MESH_KEY_KEY, ROOM_KEY_ANNOTATION, admin_secret_name, mesh_key_name, opaque,
            shard_key_name,
        },
        service::service_port,
        workload,
    },
};

const PROXY: Component = Component::Proxy;
/// Additional seconds that a proxy has to exit after `drain_delay` and `drain_window`.
const EXIT_MARGIN_SECONDS: u64 = 15;

pub(super) fn services(model: &JitsiModel, proxy: &ProxyModel) -> Vec<Object> {
    let mut front = jitsi_meta(model, name(&model.name, PROXY), PROXY.as_str());
    front.annotations = (!proxy.service_annotations.is_empty()).then(|| proxy.service_annotations.clone());
    let port =
        ServicePort { node_port: proxy.node_port, app_protocol: Some("http".to_owned()), ..service_port("http", 80) };

    vec![
        Service {
            metadata: front,
            spec: Some(ServiceSpec {
                type_: Some(proxy.service_type.clone()),
                // Browsers can connect over IPv4 and IPv6 if the cluster supports both.
                ip_family_policy: Some("PreferDualStack".to_owned()),
                selector: Some(jitsi_pods(model, PROXY)),
                ports: Some(vec![port]),
                external_traffic_policy: proxy.external_traffic_policy.clone(),
                ..Default::default()
            }),
            ..Default::default()
        }
        .into(),
        Service {
            metadata: jitsi_meta(model, mesh_name(model), "proxy-mesh"),
            spec: Some(ServiceSpec {
                type_: Some("ClusterIP".to_owned()),
                cluster_ip: Some("None".to_owned()),
                // Unready proxies are published too, because a proxy becomes ready only after it has received the pins
                // of its peers, which it finds through this Service. The Service is single-stack, like `status.podIP`,
                // because a replica with two addresses would be contacted twice.
                publish_not_ready_addresses: Some(true),
                selector: Some(jitsi_pods(model, PROXY)),
                ports: Some(vec![service_port("mesh", MESH_PORT), service_port("admin", ADMIN_PORT)]),
                ..Default::default()
            }),
            ..Default::default()
        }
        .into(),
    ]
}

pub(super) fn stateful_set(model: &JitsiModel, proxy: &ProxyModel, secrets: &JitsiSecrets) -> Object {
    let volumes = vec![
        (secret_volume("mesh-key", mesh_key_name(&model.name)), vec![pod::mount("mesh-key", "/etc/roompin/mesh")]),
        (
            secret_volume("admin-token", admin_secret_name(&model.name)),
            vec![pod::mount("admin-token", "/etc/roompin/admin")],
        ),
        (
            secret_volume(SHARD_KEY_VOLUME, shard_key_name(&model.name)),
            vec![pod::mount(SHARD_KEY_VOLUME, "/etc/roompin/shard")],
        ),
    ];

    let has_room_key = secrets.room_key_entry().is_some();
    let mut parts = parts(model, PROXY, &config(model, proxy, has_room_key), volumes);
    parts.annotations.extend(has_room_key.then(|| (ROOM_KEY_ANNOTATION.to_owned(), "generated".to_owned())));
    parts.annotations.extend(pod::safe_to_evict("data"));
    // A proxy reads the token at startup, and would refuse the controller after a change. The checksum is too short to
    // reveal even a weak token.
    let token_checksum = checksum(&secrets.admin_token()).chars().take(4).collect();
    parts.annotations.insert("apps.jit.si/token-checksum".to_owned(), token_checksum);
    // `ctl` finds the admin token through `ROOMPIN_CONFIG`.
    parts.env = vec![env::field("ROOMPIN_ADVERTISE", "status.podIP"), env::value("ROOMPIN_CONFIG", CONFIG_FILE)];
    parts.ports = vec![pod::port("http", HTTP_PORT), pod::port("admin", ADMIN_PORT), pod::port("mesh", MESH_PORT)];
    parts.grace =
        i64::try_from((Shutdown::default().drain_delay + proxy.drain_window).as_secs() + EXIT_MARGIN_SECONDS).ok();

    let spec = StatefulSetSpec {
        replicas: Some(proxy.replicas),
        service_name: Some(mesh_name(model)),
        // All pods start at once, but are updated one at a time.
        pod_management_policy: Some("Parallel".to_owned()),
        template: pod::template(&proxy.pod, parts),
        ..Default::default()
    };
    workload::stateful_set(Target::in_jitsi(model, PROXY), spec)
}

/// Returns the Secrets with the mesh key, the room key and the admin token.
pub(super) fn secrets(model: &JitsiModel, secrets: &JitsiSecrets) -> Vec<Object> {
    let metadata = |name| jitsi_meta(model, name, PROXY.as_str());
    let mesh = [(MESH_KEY_KEY, secrets.mesh_key())].into_iter().chain(secrets.room_key_entry());
    vec![
        opaque(metadata(mesh_key_name(&model.name)), mesh),
        opaque(metadata(admin_secret_name(&model.name)), [(ADMIN_TOKEN_KEY, secrets.admin_token())]),
    ]
}
