//! The pod of the subtitles server, and the Prosody module of each shard.

use k8s_openapi::api::core::v1::{ConfigMap, EnvFromSource, SecretEnvSource};

use crate::{
    components::prosody::shard_module::MODULE_DIRECTORIES,
    model::{Component, ShardModel, SubtitlesServerModel},
    resources::{
        env,
        labels::{Target, name},
        object::Object,
        pod::{self, Parts},
        wiring::MountedVolume,
    },
};

pub(super) const MODULE: &str = "roompin_subtitles";
const MODULE_FILE: &str = "mod_roompin_subtitles.lua";

pub(super) fn module_config_map(model: &ShardModel) -> Object {
    let data = Some([(MODULE_FILE.to_owned(), include_str!("mod_roompin_subtitles.lua").to_owned())].into());
    ConfigMap { metadata: Target::in_shard(model, Component::Subtitles).metadata, data, ..Default::default() }.into()
}

pub(super) fn module_volume(model: &ShardModel) -> MountedVolume {
    let config_map = name(&model.name, Component::Subtitles);

    // A file cannot be mounted into a read-only volume, so avoid the directories that the user has mounted.
    let mounts = &model.prosody.mounts;
    let is_free = |directory: &&str| mounts.iter().all(|mount| mount.mount_path.trim_end_matches('/') != *directory);
    let directory = MODULE_DIRECTORIES.into_iter().find(is_free).unwrap_or(MODULE_DIRECTORIES[0]);

    pod::file("roompin-subtitles", &config_map, MODULE_FILE, &format!("{directory}/{MODULE_FILE}"), None)
}

pub(super) fn server_parts(model: &SubtitlesServerModel) -> Parts {
    let secret_ref = Some(SecretEnvSource { name: model.secret.clone(), optional: None });
    Parts {
        // Listen on the pod's IP address, because the server's default address does not work in IPv6 clusters.
        env: vec![env::field("HOST", "status.podIP")],
        env_from: vec![EnvFromSource { secret_ref, ..Default::default() }],
        // The server's debugging options write to `/tmp`.
        volumes: vec![pod::empty_dir("tmp", "/tmp", Some("256Mi"), false)],
        annotations: pod::safe_to_evict("tmp"),
        ..Parts::default()
    }
}
