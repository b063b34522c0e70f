//! The Deployment, Service and configuration of the media routers.

use controller_api::{ExposureType, JITSI_LABEL, MEDIA_LABEL};
use k8s_openapi::{
    api::core::v1::{ContainerPort, Probe, Service, ServicePort, ServiceSpec},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde_json::{Value, json};

use crate::{
    components::{
        proxy::common::{self, ADMIN_PORT},
        turn::sidecar,
    },
    model::{Component, JitsiModel},
    resources::{
        labels::{Target, jitsi_pods},
        object::Object,
        pod,
        service::service_port,
        workload::{self, Rollout},
    },
};

const MEDIA: Component = Component::Media;
/// The container port for media, independent of the public port.
pub(crate) const PORT: i32 = 10_000;
/// Additional seconds that a router has to exit after its drain timeout.
const EXIT_MARGIN_SECONDS: i64 = 15;

/// Returns the routers' objects in the order in which they should be applied.
pub(crate) fn all(model: &JitsiModel) -> Vec<Object> {
    let deployment = deployment(model);
    let mut all = common::access(model, MEDIA, &deployment, &[("", "pods")]);
    all.push(common::config_map(model, MEDIA, &config(model)));

    // Routers that serve only TURN clients need no public UDP port.
    let turn_only = model.sample.turn_server.is_some() && model.sample.bridges.exposure != ExposureType::Router;
    all.extend((!turn_only).then(|| service(model)));

    all.push(deployment);
    all
}

/// Returns the selector of the bridges behind the routers of a Jitsi.
pub fn routed_bridges(jitsi: &str) -> String {
    format!("{MEDIA_LABEL},{JITSI_LABEL}={jitsi}")
}

fn config(model: &JitsiModel) -> Value {
    let mut config = json!({
        "media": {
            "listen": format!("[::]:{PORT}"),
            "bridges": { "kubernetes": [{ "namespace": model.namespace, "selector": routed_bridges(&model.name) }] },
            "state": "/var/lib/roompin/flows",
            "drain": format!("{}s", model.sample.media.drain.as_secs()),
        },
        "admin": { "address": format!("[::]:{ADMIN_PORT}") },
        "log": { "format": "json" },
    });

    // Behind a node port, a client's address depends on the node that it enters through, so no peer would recognise it.
    if !model.sample.media.node_port {
        let labels: Vec<_> = jitsi_pods(model, MEDIA).iter().map(|(key, value)| format!("{key}={value}")).collect();
        config["media"]["peers"] = json!({ "namespace": model.namespace, "selector": labels.join(",") });
    }
    if model.sample.turn_server.is_some() {
        sidecar::configure_router(&mut config);
    }
    config
}

fn service(model: &JitsiModel) -> Object {
    let media = &model.sample.media;
    let annotations = Some(media.balancer.annotations.clone()).filter(|all| !all.is_empty());
    // With the traffic policy `Local`, a load balancer leaves a node when its router terminates, and the routers see
    // the clients' addresses, by which they pass on moved flows. A node port needs `Cluster`, because clients may
    // connect to any node.
    let (kind, traffic) = if media.node_port { ("NodePort", "Cluster") } else { ("LoadBalancer", "Local") };
    let node_port = media.node_port.then_some(media.port);

    let target = Target::in_jitsi(model, MEDIA);
    Service {
        metadata: ObjectMeta { annotations, ..target.metadata },
        spec: Some(ServiceSpec {
            type_: Some(kind.to_owned()),
            load_balancer_class: media.balancer.load_balancer_class.clone(),
            selector: Some(target.pods),
            external_traffic_policy: Some(traffic.to_owned()),
            ip_family_policy: Some("PreferDualStack".to_owned()),
            ports: Some(vec![ServicePort {
                protocol: Some("UDP".to_owned()),
                node_port,
                ..service_port("media", media.port)
            }]),
            ..Default::default()
        }),
        status: None,
    }
    .into()
}

fn deployment(model: &JitsiModel) -> Object {
    let media = &model.sample.media;
    let mut parts = common::parts(model, MEDIA, &config(model), Vec::new());
    // Forbid eviction by cluster autoscalers. They wait only minutes for a pod to terminate, but a drain can take
    // hours.
    parts.annotations.extend(pod::never_evict());
    parts.ports = vec![
        ContainerPort { protocol: Some("UDP".to_owned()), ..pod::port("media", PORT) },
        pod::port("admin", ADMIN_PORT),
    ];
    parts.grace = i64::try_from(media.drain.as_secs()).ok().map(|drain| drain + EXIT_MARGIN_SECONDS);

    // A router that fails its liveness probe is hung, so it gets a short grace period instead of the time for a drain.
    parts.liveness =
        parts.liveness.map(|probe| Probe { termination_grace_period_seconds: Some(EXIT_MARGIN_SECONDS), ..probe });

    let turn = model.sample.turn_server.as_ref();
    if let Some(server) = turn {
        sidecar::extend_router(&mut parts, server);
    }

    let mut template = pod::template(&media.pod, parts);
    if let Some(server) = turn {
        sidecar::add_coturn(&mut template, server, &media.pod.pull_policy);
    }

    workload::deployment(Target::in_jitsi(model, MEDIA), media.replicas, Rollout::Surge, template)
}
