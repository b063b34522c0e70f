//! Pod templates with minimal privileges.
//!
//! The official images run as UID 1000 with a read-only root file system. Their init system, s6, needs a writable and
//! executable `/run` and a writable `/tmp`. An emptyDir at `/config` holds the files that the images' scripts expect
//! there. Without `allowPrivilegeEscalation: false`, s6 tries to change its user and fails.

mod affinity;
mod probe;
mod volume;

pub(crate) use affinity::{anti_affinity, away_from, prefer_away_from};
use k8s_openapi::{
    api::core::v1::{
        Affinity, Capabilities, Container, ContainerPort, EnvFromSource, EnvVar, Lifecycle, Pod, PodSecurityContext,
        PodSpec, PodTemplateSpec, Probe, SeccompProfile, SecurityContext, Volume, VolumeMount,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
pub(crate) use probe::{LIVENESS, ProbeTiming, READINESS, STARTUP, exec, hook, http_get, pre_stop_hook, tcp};
pub(crate) use volume::{
    annotation_file, empty_dir, file, mount, official_volumes, official_volumes_with_tmpfs, secret_directory,
};

use super::{labels::Labels, object::non_empty};
use crate::model::PodModel;

/// The parts of a pod template that a component provides.
#[derive(Default)]
pub(crate) struct Parts {
    /// Name of the main container.
    pub(crate) container: &'static str,
    pub(crate) labels: Labels,
    pub(crate) annotations: Labels,
    /// Environment variables. A custom variable with the same name replaces one of these.
    pub(crate) env: Vec<EnvVar>,
    pub(crate) env_from: Vec<EnvFromSource>,
    pub(crate) ports: Vec<ContainerPort>,
    /// Volumes with their mounts. A custom mount at the same path replaces one of these.
    pub(crate) volumes: Vec<(Volume, Vec<VolumeMount>)>,
    pub(crate) readiness: Option<Probe>,
    pub(crate) liveness: Option<Probe>,
    pub(crate) startup: Option<Probe>,
    pub(crate) lifecycle: Option<Lifecycle>,
    pub(crate) grace: Option<i64>,
    pub(crate) affinity: Affinity,
    pub(crate) args: Option<Vec<String>>,
    /// Whether to mount a service account token for the Kubernetes API.
    pub(crate) token: bool,
    pub(crate) service_account: Option<String>,
    /// User ID of the image.
    pub(crate) user: i64,
    /// Whether the image needs a writable root file system.
    pub(crate) writable_root: bool,
}

pub(crate) fn template(model: &PodModel, parts: Parts) -> PodTemplateSpec {
    let mut volumes: Vec<Volume> = Vec::new();
    let mut mounts: Vec<VolumeMount> = Vec::new();
    for (volume, built_in) in parts.volumes {
        let is_free = |mount: &VolumeMount| !model.mounts.iter().any(|custom| custom.mount_path == mount.mount_path);
        let built_in: Vec<VolumeMount> = built_in.into_iter().filter(is_free).collect();
        // Keep a built-in volume if a custom mount refers to it.
        if !built_in.is_empty() || model.mounts.iter().any(|custom| custom.name == volume.name) {
            volumes.push(volume);
        }
        mounts.extend(built_in);
    }
    volumes.extend(model.volumes.iter().cloned());
    mounts.extend(model.mounts.iter().cloned());

    let mut env = parts.env;
    env.retain(|built_in| !model.env.iter().any(|custom| custom.name == built_in.name));
    env.extend(model.env.iter().cloned());
    // Custom sources come last, so that they override the shared environment.
    let env_from: Vec<EnvFromSource> = parts.env_from.into_iter().chain(model.env_from.iter().cloned()).collect();

    let mut labels = model.labels.clone();
    labels.extend(parts.labels);
    let mut annotations = parts.annotations;
    annotations.extend(model.annotations.iter().map(|(key, value)| (key.clone(), value.clone())));

    let container = Container {
        name: parts.container.to_owned(),
        image: Some(model.image.clone()),
        image_pull_policy: Some(model.pull_policy.clone()),
        args: parts.args,
        env: non_empty(env),
        env_from: non_empty(env_from),
        ports: non_empty(parts.ports),
        resources: Some(model.resources.clone()),
        volume_mounts: non_empty(mounts),
        readiness_probe: parts.readiness,
        liveness_probe: parts.liveness,
        startup_probe: parts.startup,
        lifecycle: parts.lifecycle,
        security_context: Some(SecurityContext {
            read_only_root_filesystem: Some(!parts.writable_root),
            ..security_context()
        }),
        ..Default::default()
    };

    PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(labels),
            annotations: (!annotations.is_empty()).then_some(annotations),
            ..Default::default()
        }),
        spec: Some(PodSpec {
            containers: vec![container],
            init_containers: non_empty(model.init.clone()),
            volumes: non_empty(volumes),
            affinity: affinity::affinity(model, parts.affinity),
            node_selector: (!model.node_selector.is_empty()).then(|| model.node_selector.clone()),
            tolerations: non_empty(model.tolerations.clone()),
            topology_spread_constraints: non_empty(model.spread.clone()),
            priority_class_name: model.priority_class.clone(),
            service_account_name: model.service_account.clone().or(parts.service_account),
            automount_service_account_token: Some(parts.token),
            // Service links would add environment variables that are named after Services and could collide with
            // `JVB_PORT`.
            enable_service_links: Some(false),
            image_pull_secrets: non_empty(model.pull_secrets.clone()),
            termination_grace_period_seconds: parts.grace,
            security_context: Some(PodSecurityContext {
                run_as_non_root: Some(true),
                run_as_user: Some(parts.user),
                run_as_group: Some(parts.user),
                fs_group: Some(parts.user),
                fs_group_change_policy: Some("OnRootMismatch".to_owned()),
                seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None }),
                ..Default::default()
            }),
            ..Default::default()
        }),
    }
}

/// Returns the security context of a container without privileges.
pub(crate) fn security_context() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
        ..Default::default()
    }
}

pub(crate) fn port(name: &str, number: i32) -> ContainerPort {
    // Set the protocol explicitly, because it is part of the port list's merge key. If it were omitted, server-side
    // apply would treat the port as a second entry.
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: number,
        protocol: Some("TCP".to_owned()),
        ..Default::default()
    }
}

/// Returns annotations that stop cluster autoscalers from removing the pod's node.
pub(crate) fn never_evict() -> Labels {
    [("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"), ("karpenter.sh/do-not-disrupt", "true")]
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// Returns an annotation that lets the cluster autoscaler evict the pod despite these local `volumes`.
pub(crate) fn safe_to_evict(volumes: &str) -> Labels {
    Labels::from([("cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes".to_owned(), volumes.to_owned())])
}

/// Returns the container that runs a pod's component. It is found by name if possible, because a service mesh can
/// inject other containers in front of it.
pub fn main_container(pod: &Pod) -> Option<&Container> {
    let containers = &pod.spec.as_ref()?.containers;
    let component = pod.metadata.labels.as_ref().and_then(|labels| labels.get("app.kubernetes.io/component"));
    containers.iter().find(|container| Some(&container.name) == component).or(containers.first())
}
