//! Validates the pod settings that all components share.

use std::collections::BTreeMap;

use controller_api::{PodSettings, ShardTemplate};
use k8s_openapi::{
    api::core::v1::{LocalObjectReference, ResourceRequirements},
    apimachinery::pkg::api::resource::Quantity,
};
use serde_json::json;

use super::{defaults::Defaults, problems::Problems, syntax::variable, variables};
use crate::{
    model::{Component, PodModel},
    quantity,
};

/// The default image of a component, and how it is pulled.
pub(crate) struct Source<'a> {
    pub(crate) image: String,
    pub(crate) pull_policy: &'a str,
    pub(crate) pull_secrets: &'a [LocalObjectReference],
    /// Whether this is a docker-jitsi-meet image. Only recent releases of those run without root privileges.
    pub(crate) official: bool,
}

impl<'a> Source<'a> {
    /// Returns the source of the roompin-proxy image.
    pub(crate) fn proxy(spec: &'a ShardTemplate, defaults: &Defaults) -> Self {
        Self {
            image: defaults.proxy_image.clone(),
            pull_policy: "IfNotPresent",
            pull_secrets: &spec.image_pull_secrets,
            official: false,
        }
    }
}

/// Returns default resources with requests but no limits, because hitting a limit could drop calls.
pub(crate) fn requests(cpu: &str, memory: &str) -> ResourceRequirements {
    let quantities = [("cpu", cpu), ("memory", memory)].map(|(k, v)| (k.to_owned(), Quantity(v.to_owned())));
    ResourceRequirements { requests: Some(BTreeMap::from(quantities)), ..Default::default() }
}

pub(crate) fn resolve(
    path: &str,
    settings: &PodSettings,
    source: Source<'_>,
    resources: ResourceRequirements,
    problems: &mut Problems,
) -> PodModel {
    let image = settings.image.clone().filter(|image| !image.is_empty()).unwrap_or(source.image);
    if source.official {
        require_rootless_image(&format!("{path}.image"), &image, problems);
    }

    for (list, field) in [(&settings.pod_labels, "podLabels"), (&settings.pod_annotations, "podAnnotations")] {
        reject_reserved(&format!("{path}.{field}"), list, problems);
    }

    for name in settings.env.iter().map(|env| &env.name).filter(|name| !variable(name)) {
        problems.add(format!("{path}.env"), format!("'{name}' is not a valid environment variable name"));
    }
    for variable in &settings.env {
        variables::advise(&format!("{path}.env"), &variable.name, variable.value.as_deref(), problems);
    }

    if let Some(resources) = &settings.resources {
        check_resources(&format!("{path}.resources"), resources, problems);
    }

    PodModel {
        image,
        pull_policy: settings.image_pull_policy.clone().unwrap_or_else(|| source.pull_policy.to_owned()),
        resources: settings.resources.clone().unwrap_or(resources),
        affinity: settings.affinity.clone().unwrap_or_default(),
        default_affinity: !settings.disable_default_affinity,
        node_selector: settings.node_selector.clone(),
        tolerations: settings.tolerations.clone(),
        spread: settings.topology_spread_constraints.clone(),
        priority_class: settings.priority_class_name.clone(),
        service_account: settings.service_account_name.as_ref().map(ToString::to_string),
        env: settings.env.clone(),
        env_from: settings.env_from.clone(),
        volumes: settings.volumes.clone(),
        mounts: settings.volume_mounts.clone(),
        init: settings.init_containers.clone(),
        annotations: settings.pod_annotations.clone(),
        labels: settings.pod_labels.clone(),
        pull_secrets: source.pull_secrets.to_vec(),
    }
}

/// Rejects resources for which the API server would refuse every pod.
fn check_resources(path: &str, resources: &ResourceRequirements, problems: &mut Problems) {
    let amount = |quantity: &Quantity| quantity::amount(&json!(quantity.0.trim())).filter(|amount| *amount >= 0.0);

    for (field, quantities) in [("requests", &resources.requests), ("limits", &resources.limits)] {
        for (name, quantity) in quantities.iter().flatten() {
            let limit = resources.limits.as_ref().and_then(|limits| amount(limits.get(name)?));
            let advice = match amount(quantity) {
                None => "must be a quantity, such as 2, '500m' or '1Gi'",
                // The tolerance covers the rounding errors of different units.
                Some(amount) if limit.is_some_and(|limit| amount > limit * (1.0 + 1e-12)) => {
                    "must not exceed its limit"
                }
                Some(_) => continue,
            };
            problems.add(format!("{path}.{field}.{name}"), advice);
        }
    }
}

/// Rejects custom labels or annotations whose keys are reserved for the controller.
pub(crate) fn reject_reserved(path: &str, list: &BTreeMap<String, String>, problems: &mut Problems) {
    for key in list.keys().filter(|key| is_reserved(key)) {
        problems.add(
            path,
            format!("'{key}' is set by the controller; choose a key outside apps.jit.si and app.kubernetes.io"),
        );
    }
}

/// Returns whether the key is reserved. Selectors and the proxies rely on these keys.
fn is_reserved(key: &str) -> bool {
    key.starts_with("apps.jit.si/")
        || matches!(
            key,
            "app.kubernetes.io/name"
                | "app.kubernetes.io/instance"
                | "app.kubernetes.io/component"
                | "app.kubernetes.io/managed-by"
                | "app.kubernetes.io/part-of"
        )
}

/// Rejects images older than stable-11146. They start as root, write to the root file system and listen on port 80,
/// none of which the built pods allow.
fn require_rootless_image(path: &str, image: &str, problems: &mut Problems) {
    let tag = image.rsplit_once('/').map_or(image, |(_, last)| last).split_once(':').map(|(_, tag)| tag);
    let number = tag.and_then(|tag| tag.strip_prefix("stable-")).map(|rest| rest.split('-').next().unwrap_or(rest));

    let is_too_old = number.and_then(|number| number.parse::<u32>().ok()).is_some_and(|number| number < 11_146);
    if is_too_old {
        problems.add(path, format!("'{image}' is too old to run without root privileges; use stable-11146-2 or later"));
    }
}

/// Warns if `variable`, which enables the component's REST API, is turned off for its pods or in `spec.variables`.
pub(crate) fn require_rest_api(
    spec: &ShardTemplate,
    component: Component,
    pod: &PodModel,
    variable: &str,
    problems: &mut Problems,
) {
    let component = component.as_str();
    let (path, value) = match pod.env.iter().find(|custom| custom.name == variable) {
        Some(custom) => (format!("spec.{component}.env"), custom.value.as_ref()),
        None => (format!("spec.variables.{variable}"), spec.variables.get(variable)),
    };

    if value.is_some_and(|value| !variables::is_true(value)) {
        problems.warn(
            path,
            format!(
                "{variable} is disabled, so the controller cannot read the number of participants from \
                 {component}; remove it"
            ),
        );
    }
}
