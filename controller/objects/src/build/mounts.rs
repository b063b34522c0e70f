//! Finds duplicate volumes and mounts without a volume in a pod, and runs the checks of the `podTemplate` overlays.
//!
//! Kubernetes rejects a pod with such a volume or mount, but often only when the pod is created. The available volumes
//! depend on the component, so the check runs on built pods.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};

use super::{overlay, templates};
use crate::{
    checks::problems::Problems,
    model::{JitsiModel, Overlays, Problem, ShardModel},
    resources::{overlay::stages, wiring::Descriptor},
};

/// Checks the volumes, mounts and overlays of a shard's pods.
pub(crate) fn check_shard_pods(model: &ShardModel, problems: &mut Problems) {
    templates::visit_shard(model, |descriptor, template| {
        check_template(descriptor, &model.overlays, template, problems);
    });
}

/// Like [`check_shard_pods`], for the pods that exist once per Jitsi.
pub(crate) fn check_jitsi_pods(model: &JitsiModel, problems: &mut Problems) {
    templates::visit_jitsi(model, |descriptor, template| {
        check_template(descriptor, &model.overlays, template, problems);
    });
}

fn check_template(descriptor: &Descriptor, overlays: &Overlays, template: &PodTemplateSpec, problems: &mut Problems) {
    let check = |template: &PodTemplateSpec| {
        template.spec.as_ref().map(|pod| check_pod(descriptor.spec_path, pod)).unwrap_or_default()
    };
    let stages = stages(overlays, descriptor.component, template);

    let mut found = check(template);
    if let Some((_, merged)) = stages.last() {
        // An overlay can provide the volume for one of the component's mounts, so report only the problems that remain
        // after all overlays have been merged.
        let remaining = check(merged);
        found.retain(|problem| remaining.contains(problem));
    }

    problems.extend(found);
    overlay::check(descriptor.component, template, &stages, problems);
}

fn check_pod(path: &str, pod: &PodSpec) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut add = |field: &str, advice| problems.push(Problem { path: format!("{path}.{field}"), advice });

    let mut volumes = BTreeSet::new();
    for volume in pod.volumes.iter().flatten() {
        if !volumes.insert(&volume.name) {
            add(
                "volumes",
                format!(
                    "volume name '{}' is already used, possibly by the controller; rename your volume",
                    volume.name
                ),
            );
        }
    }

    let containers = pod.containers.iter().map(|container| ("volumeMounts", container));
    let init_containers = pod.init_containers.iter().flatten().map(|container| ("initContainers", container));
    for (field, container) in containers.chain(init_containers) {
        for mount in container.volume_mounts.iter().flatten().filter(|mount| !volumes.contains(&mount.name)) {
            add(field, format!("there is no volume '{}'; add it to {path}.volumes", mount.name));
        }
    }

    problems
}
