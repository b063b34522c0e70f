//! Validates `spec.web`.

use controller_api::{ShardTemplate, WebSpec};
use k8s_openapi::api::core::v1::LocalObjectReference;

use crate::{
    checks::{
        dependency::{self, Dependency},
        input::SpecInput,
        pod::requests,
        problems::Problems,
    },
    model::{WebFile, WebModel},
};

pub(super) fn dependencies(spec: &ShardTemplate) -> Vec<Dependency> {
    let files = spec.web.iter().flat_map(custom_files);
    files
        .map(|(field, reference, file)| dependency::config_map(&format!("spec.web.{field}"), reference, file.key))
        .collect()
}

pub(super) fn settings(input: &SpecInput<'_>, problems: &mut Problems) -> WebModel {
    let spec = input.spec.web.as_ref();
    let external_scaling = spec.is_some_and(|web| web.external_scaling);

    // With an external autoscaler the default is two pods, because the controller then cannot add a pod to replace the
    // only one when its node is drained.
    let replicas = spec.and_then(|web| web.replicas).unwrap_or(if external_scaling { 2 } else { 1 });
    problems.check((1..=100).contains(&replicas), "spec.web.replicas", "must be a number from 1 to 100");

    WebModel {
        pod: input.official_pod("web", "spec.web", spec.map(|web| &web.pod), requests("50m", "64Mi"), problems),
        replicas,
        external_scaling,
        files: spec.into_iter().flat_map(custom_files).map(|(_, _, file)| file).collect(),
    }
}

/// Returns the field name, the ConfigMap reference and the mount of each custom file.
fn custom_files(web: &WebSpec) -> Vec<(&'static str, &LocalObjectReference, WebFile)> {
    [
        ("customConfigCM", &web.custom_config, "custom-config", "custom-config.js", "/config/custom-config.js"),
        (
            "customInterfaceConfigCM",
            &web.custom_interface_config,
            "custom-interface-config",
            "custom-interface_config.js",
            "/config/custom-interface_config.js",
        ),
        (
            "customTitleConfigCM",
            &web.custom_title,
            "custom-title",
            "custom-title.html",
            "/usr/share/jitsi-meet/title.html",
        ),
        ("customBodyConfigCM", &web.custom_body, "custom-body", "custom-body.html", "/usr/share/jitsi-meet/body.html"),
        (
            "customCloseConfigCM",
            &web.custom_close,
            "custom-close",
            "custom-close.html",
            "/usr/share/jitsi-meet/static/close3.html",
        ),
    ]
    .into_iter()
    .filter_map(|(field, reference, volume, key, path)| {
        let reference = reference.as_ref()?;
        Some((field, reference, WebFile { volume, config_map: reference.name.clone(), key, path }))
    })
    .collect()
}
