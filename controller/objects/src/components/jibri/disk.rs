//! The disk space of a recorder.

use k8s_openapi::{
    api::core::v1::{EnvVar, EnvVarSource, ResourceFieldSelector},
    apimachinery::pkg::api::resource::Quantity,
};

use crate::{
    model::PodModel,
    resources::disk::{FOR_RECORDING, RESOURCE, request_by_default},
};

/// Returns whether the settings name a volume for the recordings.
pub(super) fn has_volume(pod: &PodModel) -> bool {
    pod.mounts.iter().any(|mount| ["/storage", "/storage/recordings"].contains(&&*mount.mount_path))
}

/// Requests disk space, unless the settings already name some, or a volume for the recordings.
pub(super) fn with_default_request(mut pod: PodModel) -> PodModel {
    if !has_volume(&pod) {
        request_by_default(&mut pod.resources, FOR_RECORDING);
    }
    pod
}

/// Returns the variable that tells `supervise.sh` its limit in MiB, which may be the default of a LimitRange.
pub(super) fn limit_variable() -> EnvVar {
    let divisor = Some(Quantity("1Mi".to_owned()));
    let selector = ResourceFieldSelector { resource: format!("limits.{RESOURCE}"), divisor, container_name: None };
    let source = EnvVarSource { resource_field_ref: Some(selector), ..Default::default() };

    EnvVar { name: "ROOMPIN_DISK_LIMIT".to_owned(), value: None, value_from: Some(source) }
}
