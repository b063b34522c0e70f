//! A custom Prosody module that makes Jicofo reinvite participants as soon as their bridge has restarted after a crash.
//! It also removes an idle recorder from the brewery as soon as its connection closes.
//!
//! The module is not important enough to restart Prosody for it. It is therefore not part of the signalling revision.

use k8s_openapi::api::core::v1::{ConfigMap, EnvVar, Volume, VolumeMount};

use crate::{
    model::{Component, ShardModel},
    resources::{
        env,
        labels::{self, shard_meta},
        object::Object,
        pod,
    },
};

const MODULE: &str = "roompin_brewery";
const FILE: &str = "mod_roompin_brewery.lua";
const DIRECTORY: &str = "/prosody-plugins";
const VOLUME: &str = "roompin-brewery";
const MODULES: &str = "XMPP_INTERNAL_MUC_MODULES";

fn name(model: &ShardModel) -> String {
    format!("{}-brewery", model.name)
}

/// Returns whether Prosody should load the module.
pub(super) fn should_load(model: &ShardModel) -> bool {
    // Skip the module in a customised pod: its file cannot be mounted into a read-only custom directory, and a module
    // list from `envFrom` cannot be extended.
    let is_customised = model.prosody.mounts.iter().any(|mount| mount.mount_path.trim_end_matches('/') == DIRECTORY)
        || !model.prosody.env_from.is_empty();

    !is_customised
}

/// Returns the ConfigMap with the module.
pub(super) fn config_map(model: &ShardModel) -> Object {
    let data = Some([(FILE.to_owned(), include_str!("mod_roompin_brewery.lua").to_owned())].into());
    ConfigMap { metadata: shard_meta(model, name(model), "brewery"), data, ..Default::default() }.into()
}

/// Adds the module's variables and volume to Prosody's pod.
pub(super) fn add(model: &ShardModel, env: &mut Vec<EnvVar>, volumes: &mut Vec<(Volume, Vec<VolumeMount>)>) {
    let custom = model.variables.get(MODULES).filter(|custom| !custom.is_empty());
    let all = custom.map_or_else(|| MODULE.to_owned(), |custom| format!("{MODULE},{}", custom.replace('$', "$$")));

    // Use the fully qualified name, because Prosody's resolver ignores search domains.
    let jicofo = labels::name(&model.name, Component::Jicofo);
    let jicofo = format!("http://{}:8888", model.service_host(&jicofo));

    env.extend([env::value(MODULES, &all), env::value("ROOMPIN_JICOFO_URL", &jicofo)]);
    volumes.push(pod::file(VOLUME, &name(model), FILE, &format!("{DIRECTORY}/{FILE}"), None));
}
