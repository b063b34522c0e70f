//! The shard module (`deploy/shard`), with which a moved meeting keeps its password, lobby and roles.
//!
//! Only the shards of a Jitsi get the module. It needs a key that it shares with the proxies, and the Secret with that
//! key belongs to the Jitsi.

use std::path::Path;

use k8s_openapi::api::core::v1::{
    ConfigMap, ConfigMapEnvSource, ConfigMapVolumeSource, Container, EnvFromSource, PodTemplateSpec,
    SecretVolumeSource, Volume, VolumeMount,
};

use crate::{
    model::{Component, Problem, ShardModel},
    resources::{
        env,
        input::JitsiInput,
        labels::{jitsi_meta, shard_meta},
        object::{Object, checksum},
        overlay, pod,
        references::SHARD_KEY_VOLUME,
        secrets::{SHARD_KEY_KEY, opaque, shard_key_name},
    },
};

/// Names and contents of the module's files. They are part of the signalling revision, so after any change to them,
/// updating the controller replaces all shards.
const FILES: &[(&str, &str)] = include!("../../../../../deploy/shard/module_files.rs");
const FILES_CHECKSUM: &str = "apps.jit.si/module-checksum";
const MODULE: &str = "roompin";
const MODULES: &str = "XMPP_MUC_MODULES";
const VOLUME: &str = "roompin-module";
/// The directories in which the Prosody image looks for modules.
pub(crate) const MODULE_DIRECTORIES: [&str; 3] =
    ["/prosody-plugins", "/prosody-plugins-contrib", "/prosody-plugins-custom"];
/// Directory of the module's default `roompin_key_file`.
const KEY_DIRECTORY: &str = "/etc/roompin";

fn files_name(model: &ShardModel) -> String {
    format!("{}-module", model.name)
}

fn defaults_name(model: &ShardModel) -> String {
    format!("{}-module-defaults", model.name)
}

/// Returns whether the user's list of modules may come from `envFrom`, so that only the kubelet knows it.
fn has_unknown_modules(model: &ShardModel) -> bool {
    !model.prosody.env_from.is_empty() && model.prosody.env.iter().all(|variable| variable.name != MODULES)
}

/// Returns the Secret with the key that the shard module shares with the proxies. The Secret is created even if the
/// user runs their own proxies.
pub(super) fn secret(input: &JitsiInput<'_>) -> Object {
    let metadata = jitsi_meta(input.model, shard_key_name(&input.model.name), "module");
    opaque(metadata, [(SHARD_KEY_KEY, input.secrets.shard_key())])
}

pub(super) fn config_maps(model: &ShardModel) -> Vec<Object> {
    if model.jitsi.is_none() {
        return Vec::new();
    }

    let config_map = |name, entries: &[(&str, &str)]| {
        let data = entries.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        ConfigMap { metadata: shard_meta(model, name, "module"), data: Some(data), ..Default::default() }.into()
    };

    let mut all = vec![config_map(files_name(model), FILES)];
    if has_unknown_modules(model) {
        all.push(config_map(defaults_name(model), &[(MODULES, "")]));
    }
    all
}

/// Returns Prosody's template with the module, or `None` for a standalone shard.
///
/// # Errors
/// Returns a warning about the custom setting that prevents the installation.
pub(super) fn install(model: &ShardModel, template: &PodTemplateSpec) -> Result<Option<PodTemplateSpec>, Problem> {
    let Some(jitsi) = &model.jitsi else { return Ok(None) };
    let mounts = mounts(model, template)?;

    let mut template = template.clone();
    let annotations = template.metadata.get_or_insert_default().annotations.get_or_insert_default();
    annotations.insert(FILES_CHECKSUM.to_owned(), checksum(&FILES));

    let pod = template.spec.get_or_insert_default();
    pod.volumes.get_or_insert_default().extend(volumes(model, jitsi));

    if let Some(container) = pod.containers.first_mut() {
        container.volume_mounts.get_or_insert_default().extend(mounts);
        enable(model, container)?;
    }
    Ok(Some(template))
}

fn volumes(model: &ShardModel, jitsi: &str) -> [Volume; 2] {
    let files = ConfigMapVolumeSource { name: files_name(model), ..Default::default() };
    // The key's Secret is optional, so that Prosody can still start after the Jitsi that owns the Secret is gone.
    let key =
        SecretVolumeSource { secret_name: Some(shard_key_name(jitsi)), optional: Some(true), ..Default::default() };

    [
        Volume { name: VOLUME.to_owned(), config_map: Some(files), ..Default::default() },
        Volume { name: SHARD_KEY_VOLUME.to_owned(), secret: Some(key), ..Default::default() },
    ]
}

/// Returns the mounts for the module's files and its key. Their paths overlap none of the user's mounts, because
/// nothing can be mounted into a read-only volume.
fn mounts(model: &ShardModel, template: &PodTemplateSpec) -> Result<[VolumeMount; 2], Problem> {
    let merged = overlay::apply(&model.overlays, Component::Prosody, template.clone());
    let mut containers = merged.spec.into_iter().flat_map(|pod| pod.containers);
    let prosody = containers.find(|container| container.name == Component::Prosody.as_str());
    let existing = prosody.and_then(|container| container.volume_mounts).unwrap_or_default();
    let is_free = |path: &str| {
        let mut others = existing.iter().map(|mount| Path::new(&mount.mount_path));
        !others.any(|other| other.starts_with(path) || Path::new(path).starts_with(other))
    };

    if !is_free(KEY_DIRECTORY) {
        return Err(obstacle("volumeMounts", &format!("mount nothing in {KEY_DIRECTORY}")));
    }

    // Prosody also looks for a module and its libraries in a subdirectory with the module's name.
    let mut candidates = MODULE_DIRECTORIES.iter().map(|directory| format!("{directory}/mod_{MODULE}"));
    let Some(directory) = candidates.find(|path| is_free(path)) else {
        return Err(obstacle("volumeMounts", "mount your plugins only at /prosody-plugins-custom"));
    };

    let read_only = |volume, path| VolumeMount { read_only: Some(true), ..pod::mount(volume, path) };
    Ok([read_only(VOLUME, &directory), read_only(SHARD_KEY_VOLUME, KEY_DIRECTORY)])
}

/// Adds the module to `XMPP_MUC_MODULES` in Prosody's container. The shared environment is left unchanged, because
/// visitor nodes read it too and do not have the module.
fn enable(model: &ShardModel, container: &mut Container) -> Result<(), Problem> {
    let variables = container.env.get_or_insert_default();

    if has_unknown_modules(model) {
        variables.push(env::value(MODULES, &format!("$({MODULES})")));

        // The kubelet leaves `$(XMPP_MUC_MODULES)` unexpanded if no source defines that variable. Give it an empty
        // default in the first `envFrom` source, which all later sources override.
        let config_map_ref = Some(ConfigMapEnvSource { name: defaults_name(model), optional: None });
        container.env_from.get_or_insert_default().insert(0, EnvFromSource { config_map_ref, ..Default::default() });
    }

    if !env::prepend(variables, MODULES, MODULE, ',', model.variables.get(MODULES)) {
        return Err(obstacle("env", &format!("give {MODULES} a 'value' instead of 'valueFrom'")));
    }
    Ok(())
}

fn obstacle(field: &str, remedy: &str) -> Problem {
    Problem {
        path: format!("spec.prosody.{field}"),
        advice: format!("the shard module is not installed, so a moved meeting loses its password and lobby; {remedy}"),
    }
}

#[cfg(test)]
mod tests;
