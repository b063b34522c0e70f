//! Volumes and mounts of a pod.

use k8s_openapi::{
    api::core::v1::{
        ConfigMapVolumeSource, DownwardAPIVolumeFile, DownwardAPIVolumeSource, EmptyDirVolumeSource, KeyToPath,
        ObjectFieldSelector, SecretVolumeSource, Volume, VolumeMount,
    },
    apimachinery::pkg::api::resource::Quantity,
};

pub(crate) fn mount(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { name: volume.to_owned(), mount_path: path.to_owned(), ..Default::default() }
}

/// Returns an emptyDir volume and its mount.
pub(crate) fn empty_dir(name: &str, path: &str, limit: Option<&str>, memory: bool) -> (Volume, Vec<VolumeMount>) {
    let source = EmptyDirVolumeSource {
        medium: memory.then(|| "Memory".to_owned()),
        size_limit: limit.map(|limit| Quantity(limit.to_owned())),
    };
    (Volume { name: name.to_owned(), empty_dir: Some(source), ..Default::default() }, vec![mount(name, path)])
}

/// Returns the volumes that every official image needs. `tmp` is the size limit of `/tmp`.
pub(crate) fn official_volumes(tmp: &str) -> Vec<(Volume, Vec<VolumeMount>)> {
    vec![
        empty_dir("run", "/run", Some("256Mi"), false),
        empty_dir("tmp", "/tmp", Some(tmp), false),
        empty_dir("config", "/config", Some("256Mi"), false),
    ]
}

/// Like `official_volumes`, but with `/tmp` in memory, as in docker-jitsi-meet's compose files.
///
/// A full memory volume makes writes fail, whereas a full volume on disk gets the pod evicted together with its calls
/// or recording.
pub(crate) fn official_volumes_with_tmpfs(tmp: &str) -> Vec<(Volume, Vec<VolumeMount>)> {
    let mut all = official_volumes(tmp);
    all.retain(|(volume, _)| volume.name != "tmp");
    all.push(empty_dir("tmp", "/tmp", Some(tmp), true));
    all
}

/// Returns a volume and mount for one file of a ConfigMap.
///
/// The mount uses `subPath`, because the images' scripts look for regular files and skip the symlinks of a fully
/// mounted ConfigMap.
pub(crate) fn file(
    volume: &str,
    config_map: &str,
    key: &str,
    path: &str,
    mode: Option<i32>,
) -> (Volume, Vec<VolumeMount>) {
    let source = ConfigMapVolumeSource {
        name: config_map.to_owned(),
        items: Some(vec![KeyToPath { key: key.to_owned(), path: key.to_owned(), mode: None }]),
        default_mode: mode,
        optional: None,
    };
    let file_mount = VolumeMount { sub_path: Some(key.to_owned()), read_only: Some(true), ..mount(volume, path) };
    (Volume { name: volume.to_owned(), config_map: Some(source), ..Default::default() }, vec![file_mount])
}

/// Returns a volume and mount for a whole Secret, which the kubelet keeps up to date.
pub(crate) fn secret_directory(volume: &str, secret: &str, path: &str) -> (Volume, Vec<VolumeMount>) {
    let secret = Some(SecretVolumeSource { secret_name: Some(secret.to_owned()), ..Default::default() });
    (
        Volume { name: volume.to_owned(), secret, ..Default::default() },
        vec![VolumeMount { read_only: Some(true), ..mount(volume, path) }],
    )
}

/// Returns a volume and mount for a file with one of the pod's annotations, which the kubelet keeps up to date.
pub(crate) fn annotation_file(volume: &str, key: &str, directory: &str, file: &str) -> (Volume, Vec<VolumeMount>) {
    let field_path = format!("metadata.annotations['{key}']");
    let field_ref = Some(ObjectFieldSelector { api_version: Some("v1".to_owned()), field_path });
    let items = Some(vec![DownwardAPIVolumeFile { path: file.to_owned(), field_ref, ..Default::default() }]);
    let downward_api = Some(DownwardAPIVolumeSource { items, default_mode: None });

    (Volume { name: volume.to_owned(), downward_api, ..Default::default() }, vec![mount(volume, directory)])
}
