//! The disk space of a recorder. Under disk pressure, the kubelet first evicts the pods that exceed their request.

use k8s_openapi::{
    api::core::v1::{EnvVar, EnvVarSource, Pod, ResourceFieldSelector},
    apimachinery::pkg::api::resource::Quantity,
};

use crate::model::PodModel;

pub const RESOURCE: &str = "ephemeral-storage";
const DEFAULT_REQUEST: &str = "4Gi";

/// Requests disk space, unless the settings already name some, or a volume for the recordings.
pub(super) fn with_default_request(mut pod: PodModel) -> PodModel {
    let has_limit = pod.resources.limits.iter().any(|limits| limits.contains_key(RESOURCE));
    let has_volume = pod.mounts.iter().any(|mount| ["/storage", "/storage/recordings"].contains(&&*mount.mount_path));

    if !has_limit && !has_volume {
        let requests = pod.resources.requests.get_or_insert_default();
        requests.entry(RESOURCE.to_owned()).or_insert_with(|| Quantity(DEFAULT_REQUEST.to_owned()));
    }
    pod
}

/// Removes the default request, and returns whether the pod had it.
pub fn remove_default_request(pod: &mut Pod) -> bool {
    let container = pod.spec.as_mut().and_then(|spec| spec.containers.first_mut());
    let Some(requests) = container.and_then(|one| one.resources.as_mut()?.requests.as_mut()) else { return false };

    requests.get(RESOURCE).is_some_and(|request| request.0 == DEFAULT_REQUEST) && requests.remove(RESOURCE).is_some()
}

/// Returns the variables that tell `supervise.sh` its space in MiB, including the defaults of a LimitRange.
pub(super) fn variables() -> [EnvVar; 2] {
    [("ROOMPIN_DISK_REQUEST", "requests"), ("ROOMPIN_DISK_LIMIT", "limits")].map(|(name, list)| {
        let divisor = Some(Quantity("1Mi".to_owned()));
        let selector = ResourceFieldSelector { resource: format!("{list}.{RESOURCE}"), divisor, container_name: None };
        let source = EnvVarSource { resource_field_ref: Some(selector), ..Default::default() };

        EnvVar { name: name.to_owned(), value: None, value_from: Some(source) }
    })
}
