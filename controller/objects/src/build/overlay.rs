//! Finds the mistakes in an overlay that show only after it has been merged into a pod.
//!
//! Kubernetes would reject most of these pods, but only when they are created. By then, a bridge or a whole shard may
//! already be draining.

use std::{collections::BTreeSet, path::Path};

use controller_api::{BUILT_IN_INIT_CONTAINERS, GroupKind};
use k8s_openapi::{
    api::core::v1::{Container, EnvVar, PodSpec, PodTemplateSpec},
    apimachinery::pkg::api::resource::Quantity,
};
use serde_json::{Value, json};

use crate::{
    checks::problems::Problems,
    components::JAVA_OPTIONS,
    model::{Component, Overlay, Problem},
};

/// The possible actions of a probe or a lifecycle hook. Each probe or hook must have exactly one of them.
const ACTIONS: [&str; 5] = ["exec", "grpc", "httpGet", "sleep", "tcpSocket"];
/// The fields of a container that hold an action.
const HANDLERS: [&str; 5] =
    ["livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop"];
/// Variables that the controller extends or validates. An overlay must not change them, because the controller reads
/// their values only from a component's `env`.
const CHECKED_VARIABLES: [&str; 7] = [
    "GLOBAL_CONFIG",
    "JVB_ADVERTISE_IPS",
    "PROSODY_MODE",
    "PROSODY_VISITOR_INDEX",
    "VISITORS_XMPP_SERVER",
    "XMPP_BREAKOUT_MUC_MODULES",
    "XMPP_MUC_MODULES",
];

/// Reports the problems that the pod has after all overlays are merged, each at the path of the overlay that introduced
/// it. `base` is the template without overlays. `stages` pairs each overlay with the template after merging it.
pub(super) fn check(
    component: Component,
    base: &PodTemplateSpec,
    stages: &[(&Overlay, PodTemplateSpec)],
    problems: &mut Problems,
) {
    let (Some(base), false) = (&base.spec, stages.is_empty()) else { return };

    let without_overlays = findings(component, base, base);
    let by_stage: Vec<_> = stages
        .iter()
        .filter_map(|(overlay, merged)| Some((overlay, findings(component, base, merged.spec.as_ref()?))))
        .collect();

    let remaining = by_stage.last().into_iter().flat_map(|(_, found)| found);
    for finding in remaining.filter(|finding| !without_overlays.contains(finding)) {
        let Some((overlay, _)) = by_stage.iter().find(|(_, found)| found.contains(finding)) else { continue };
        let problem =
            Problem { path: format!("{}.spec.{}", overlay.path, finding.field), advice: finding.advice.clone() };

        if !finding.is_warning {
            problems.add(problem.path, problem.advice);
        } else if !problems.warnings.contains(&problem) {
            problems.warnings.push(problem);
        }
    }
}

#[derive(PartialEq)]
struct Finding {
    /// Path within the pod's spec.
    field: String,
    advice: String,
    is_warning: bool,
}

#[derive(Default)]
struct Findings(Vec<Finding>);

impl Findings {
    fn refuse(&mut self, field: impl Into<String>, advice: impl Into<String>) {
        self.0.push(Finding { field: field.into(), advice: advice.into(), is_warning: false });
    }

    fn warn(&mut self, field: impl Into<String>, advice: impl Into<String>) {
        self.0.push(Finding { field: field.into(), advice: advice.into(), is_warning: true });
    }
}

fn findings(component: Component, base: &PodSpec, pod: &PodSpec) -> Vec<Finding> {
    let mut found = Findings::default();
    let must_end = GroupKind::ALL.iter().any(|kind| Component::from(*kind) == component);
    let built_in: Vec<&str> = base.containers.iter().map(|container| container.name.as_str()).collect();
    let hint = format!("to change the controller's container, name it '{}'", built_in.join("' or '"));

    let mut names = BTreeSet::new();
    let containers = pod.containers.iter().map(|container| ("containers", container));
    let init_containers = pod.init_containers.iter().flatten().map(|container| ("initContainers", container));
    for (list, container) in containers.chain(init_containers) {
        let path = format!("{list}[{}]", container.name);
        let is_init = list == "initContainers";

        if !names.insert(&container.name) {
            found.refuse(&path, "this name is used in both 'containers' and 'initContainers'; rename your container");
        } else if container.image.as_deref().is_none_or(str::is_empty) {
            let advice = if is_init {
                "has no 'image'; add it".to_owned()
            } else {
                format!("has no 'image'; add it, or {hint}")
            };
            found.refuse(&path, advice);
        } else if must_end && !is_init && !built_in.contains(&container.name.as_str()) {
            let advice = "another container would keep the pod running after its main container has exited; move it to \
                          'initContainers' and set 'restartPolicy: Always' (Kubernetes 1.29 or later)";
            found.refuse(&path, advice);
        }

        check_container(&path, container, pod, &mut found);
        if let Some(original) = base.containers.iter().find(|original| !is_init && original.name == container.name) {
            check_changes(&path, component, original, container, &mut found);
            check_hidden_files(&path, original, container, pod, &mut found);
        }
    }

    check_shared_image(base, pod, &mut found);

    for volume in pod.volumes.iter().flatten() {
        let fields = json!(volume);
        let sources = fields.as_object().into_iter().flatten().map(|(field, _)| field.as_str());
        let sources: Vec<&str> = sources.filter(|field| *field != "name").collect();
        if sources.len() > 1 {
            let advice = format!(
                "has the sources '{}' after the merge; rename your volume, or set the existing source to \
                 '{{$patch: delete}}'",
                sources.join("' and '")
            );
            found.refuse(format!("volumes[{}]", volume.name), advice);
        }
    }

    if pod.host_network == Some(true) {
        let mut advice = "the pod's ports are open on the node, where NetworkPolicies do not protect them, and the \
                          policies of other components may block the pod; protect the node with a firewall, and set \
                          'networkPolicy.enabled: false' if connections fail"
            .to_owned();
        if component == Component::Jvb {
            advice = format!(
                "only one bridge fits on each node, and anyone who can reach port 8080 of the node can shut it down; \
                 {advice}"
            );
        }
        found.warn("hostNetwork", advice);
    }

    // Without a value, Kubernetes allows 30 seconds.
    let grace = |pod: &PodSpec| pod.termination_grace_period_seconds.unwrap_or(30);
    if base.termination_grace_period_seconds.is_some() && grace(pod) < grace(base) {
        let advice = format!(
            "{} needs up to {} seconds to drain, so a shorter period can interrupt calls; remove it",
            component.as_str(),
            grace(base)
        );
        found.warn("terminationGracePeriodSeconds", advice);
    }

    found.0
}

/// Checks that a container is valid.
fn check_container(path: &str, container: &Container, pod: &PodSpec, found: &mut Findings) {
    for mount in container.volume_mounts.iter().flatten() {
        if !pod.volumes.iter().flatten().any(|volume| volume.name == mount.name) {
            let advice = format!("there is no volume '{}'; add it to 'volumes', or delete the mount", mount.name);
            found.refuse(format!("{path}.volumeMounts[{}]", mount.mount_path), advice);
        }
    }

    for variable in container.env.iter().flatten() {
        if variable.value_from.is_some() && variable.value.as_ref().is_some_and(|value| !value.is_empty()) {
            let advice = "has both 'value' and 'valueFrom' after the merge; set one of them to '{$patch: delete}'";
            found.refuse(format!("{path}.env[{}]", variable.name), advice);
        }
    }

    let mut ports = BTreeSet::new();
    for name in container.ports.iter().flatten().filter_map(|port| port.name.as_deref()) {
        if !ports.insert(name) {
            found.refuse(format!("{path}.ports"), format!("two ports are named '{name}'; rename yours"));
        }
    }

    let fields = json!(container);
    for field in HANDLERS {
        let Some(handler) = fields.pointer(&format!("/{}", field.replace('.', "/"))) else { continue };
        let path = format!("{path}.{field}");
        let actions: Vec<&str> = ACTIONS.into_iter().filter(|action| handler.get(action).is_some()).collect();

        match actions.as_slice() {
            [] => found.refuse(path, "has no action; add 'exec', 'httpGet' or 'tcpSocket'"),
            [action] => match &handler[action]["port"] {
                Value::String(name) if !ports.contains(name.as_str()) => {
                    let advice = format!("the container has no port named '{name}'; use a number without quotes");
                    found.refuse(format!("{path}.{action}.port"), advice);
                }
                Value::Number(number) if !matches!(number.as_u64(), Some(1..=65_535)) => {
                    found.refuse(format!("{path}.{action}.port"), "must be a port's name or a number from 1 to 65535");
                }
                _ => {}
            },
            several => {
                let advice = format!(
                    "has the actions '{}' after the merge; add '$patch: replace' to discard the existing settings",
                    several.join("' and '")
                );
                found.refuse(path, advice);
            }
        }
    }
}

/// Checks that the overlays have left intact what the controller relies on in one of its own containers, such as ports,
/// variables and the preStop hook.
fn check_changes(path: &str, component: Component, original: &Container, merged: &Container, found: &mut Findings) {
    for port in original.ports.iter().flatten() {
        let is_kept = merged.ports.iter().flatten().any(|other| {
            (&other.name, other.container_port, other.protocol.as_deref().unwrap_or("TCP"))
                == (&port.name, port.container_port, port.protocol.as_deref().unwrap_or("TCP"))
        });
        if !is_kept {
            let name = port.name.as_deref().unwrap_or_default();
            let number = port.container_port;
            let advice = format!("port {number} must keep the name '{name}', by which Services and probes refer to it");
            found.refuse(format!("{path}.ports"), advice);
        }
    }

    let loses_env_source =
        original.env_from.iter().flatten().any(|source| !merged.env_from.iter().flatten().any(|other| other == source));
    if loses_env_source {
        let advice = "would replace the existing sources of variables; use the component's own 'envFrom' field";
        found.refuse(format!("{path}.envFrom"), advice);
    }

    let is_changed = |name: &str| variable(original, name) != variable(merged, name);
    for name in CHECKED_VARIABLES.into_iter().filter(|name| is_changed(name)) {
        let advice = "the controller needs to know this variable's value; set it in the component's own 'env' field";
        found.refuse(format!("{path}.env[{name}]"), advice);
    }
    if variable(original, JAVA_OPTIONS).is_some() && is_changed(JAVA_OPTIONS) {
        found.refuse(format!("{path}.env[{JAVA_OPTIONS}]"), "is already set; use JAVA_TOOL_OPTIONS instead");
    }

    let hook = |container: &Container| container.lifecycle.as_ref().and_then(|hooks| hooks.pre_stop.clone());
    if hook(original).is_some() && hook(original) != hook(merged) {
        let advice = "replaces the hook that lets calls finish when the pod is deleted or evicted; remove it";
        found.warn(format!("{path}.lifecycle.preStop"), advice);
    }

    if component == Component::Jvb && memory(original) != memory(merged) {
        let advice = "the heap size is not adjusted to this amount of memory; use 'jvb.resources'";
        found.warn(format!("{path}.resources"), advice);
    }
}

/// Checks that no read-only volume is mounted over a directory into which the controller mounts one of its files. The
/// container runtime cannot create the file's mount point in a read-only directory.
fn check_hidden_files(path: &str, original: &Container, merged: &Container, pod: &PodSpec, found: &mut Findings) {
    let mounts = || merged.volume_mounts.iter().flatten();
    for mount in mounts() {
        let volume = pod.volumes.iter().flatten().find(|volume| volume.name == mount.name);
        let is_read_only = mount.read_only == Some(true)
            || volume.is_some_and(|one| one.config_map.is_some() || one.secret.is_some() || one.projected.is_some());

        let mut files = original.volume_mounts.iter().flatten().filter(|file| file.sub_path.is_some());
        let inside = files.find(|file| {
            Path::new(&file.mount_path).parent().is_some_and(|parent| parent.starts_with(&mount.mount_path))
                && mounts().any(|kept| kept == *file)
        });

        if let Some(file) = inside
            && is_read_only
        {
            let advice = format!(
                "is read-only, so the controller cannot mount {} into it; mount your files individually with 'subPath'",
                file.mount_path
            );
            found.refuse(format!("{path}.volumeMounts[{}]", mount.mount_path), advice);
        }
    }
}

/// Warns if a built-in init container has the main container's image in `base`, but a different image after the
/// overlays are merged.
fn check_shared_image(base: &PodSpec, pod: &PodSpec, found: &mut Findings) {
    let uses_main_image = |pod: &PodSpec, name: &str| {
        let main = pod.containers.first().map(|main| &main.image);
        pod.init_containers.iter().flatten().any(|init| init.name == name && Some(&init.image) == main)
    };

    for name in BUILT_IN_INIT_CONTAINERS {
        if uses_main_image(base, name) && !uses_main_image(pod, name) {
            let advice = "has a different image from the main container; use the component's own 'image' field";
            found.warn(format!("initContainers[{name}]"), advice);
        }
    }
}

fn variable<'a>(container: &'a Container, name: &str) -> Option<&'a EnvVar> {
    container.env.iter().flatten().find(|variable| variable.name == name)
}

/// Returns the memory request and the memory limit.
fn memory(container: &Container) -> [Option<&Quantity>; 2] {
    let Some(resources) = &container.resources else { return [None, None] };
    [&resources.requests, &resources.limits].map(|list| list.as_ref()?.get("memory"))
}
