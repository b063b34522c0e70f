//! The default requests for disk space of the pods that carry calls and recordings.
//!
//! Under disk pressure, the kubelet first evicts the pods that exceed their request, as every pod without one does.
//! Only pods that the controller creates itself get a default, because it can leave that out if the cluster refuses it.

use k8s_openapi::{
    api::core::v1::{Pod, ResourceRequirements},
    apimachinery::pkg::api::resource::Quantity,
};

/// The name of the resource.
pub const RESOURCE: &str = "ephemeral-storage";
/// The request of a recorder.
pub(crate) const FOR_RECORDING: &str = "4Gi";
/// The request of a bridge or Jigasi instance, whose logs and files stay far below it.
pub(crate) const FOR_CALLS: &str = "500Mi";

/// Requests this much disk space, unless the resources already name some.
pub(crate) fn request_by_default(resources: &mut ResourceRequirements, amount: &str) {
    if resources.limits.iter().all(|limits| !limits.contains_key(RESOURCE)) {
        let requests = resources.requests.get_or_insert_default();
        requests.entry(RESOURCE.to_owned()).or_insert_with(|| Quantity(amount.to_owned()));
    }
}

/// Removes a default request, and returns whether the pod had one.
pub fn remove_default_request(pod: &mut Pod) -> bool {
    let container = pod.spec.as_mut().and_then(|spec| spec.containers.first_mut());
    let Some(requests) = container.and_then(|one| one.resources.as_mut()?.requests.as_mut()) else { return false };

    let is_default = requests.get(RESOURCE).is_some_and(|request| [FOR_RECORDING, FOR_CALLS].contains(&&*request.0));
    is_default && requests.remove(RESOURCE).is_some()
}
