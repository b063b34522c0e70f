//! Volumes and mounts that do not fit together. Kubernetes refuses such a pod, and often only when it is made; what a mount may
//! name depends on the component, and is known when its pod is built.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::PodSpec;

use super::{Object, Place, RecorderPlace, bridge, gateway, jicofo, media, prosody, proxy, recorder, web};
use crate::{
    api::GroupKind,
    model::{JitsiModel, Problem, ShardModel},
};

/// In the pods of a shard.
pub fn of_shard(model: &ShardModel) -> Vec<Problem> {
    let recorder = |kind| recorder(model, kind, &RecorderPlace::default())?.spec;
    let gateway = model.gateways.as_ref().and_then(|gateways| gateway(model, gateways, &Place::default(), true).spec);
    [
        ("spec.prosody", pod(&prosody::stateful_set(model, true))),
        ("spec.jicofo", pod(&jicofo::deployment(model))),
        ("spec.web", pod(&web::deployment(model))),
        ("spec.jvb", bridge(model, &Place::default(), true).spec),
        ("spec.jibri", recorder(GroupKind::Jibri)),
        ("spec.sipJibri", recorder(GroupKind::SipJibri)),
        ("spec.jigasi", gateway),
    ]
    .into_iter()
    .flat_map(|(path, pod)| misfits(path, &pod.unwrap_or_default()))
    .collect()
}

/// In the proxies and the media routers.
pub fn of_proxies(model: &JitsiModel) -> Vec<Problem> {
    let routers = misfits("spec.media", &pod(&media::deployment(model)).unwrap_or_default());
    let pod = model.edge.as_ref().and_then(|edge| pod(&proxy::stateful_set(model, &edge.proxy)));
    [misfits("spec.proxy", &pod.unwrap_or_default()), routers].concat()
}

fn pod(object: &Object) -> Option<PodSpec> {
    object.pod_template()?.spec.clone()
}

fn misfits(path: &str, pod: &PodSpec) -> Vec<Problem> {
    let mut found = Vec::new();
    let mut add = |field: &str, advice| found.push(Problem { path: format!("{path}.{field}"), advice });
    let mut volumes = BTreeSet::new();
    for volume in pod.volumes.iter().flatten() {
        if !volumes.insert(&volume.name) {
            add(
                "volumes",
                format!("there is another volume '{}', perhaps the controller's own; rename yours", volume.name),
            );
        }
    }
    let containers = pod.containers.iter().map(|container| ("volumeMounts", container));
    let first = pod.init_containers.iter().flatten().map(|container| ("initContainers", container));
    for (field, container) in containers.chain(first) {
        for mount in container.volume_mounts.iter().flatten().filter(|mount| !volumes.contains(&mount.name)) {
            add(field, format!("there is no volume '{}'; add it to {path}.volumes", mount.name));
        }
    }
    found
}
