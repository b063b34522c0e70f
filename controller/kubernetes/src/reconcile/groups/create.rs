//! Creates the pods of groups. Their default request for disk space must never keep them from starting.

use controller_objects::resources::disk;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt};

use crate::{
    apply::{self, creating, write},
    observe::PodView,
    reconcile::Context,
};

/// Creates a pod. If a LimitRange or a quota refuses its default request for disk space, it starts without one.
pub(super) async fn create(context: &Context, manager: &str, mut pod: Pod) -> Result<Pod, apply::Error> {
    let api: Api<Pod> = Api::namespaced(context.client.clone(), &pod.namespace().unwrap_or_default());
    let what = format!("create Pod {}", pod.name_any());
    let params = creating(manager);

    let result = write(&context.leadership, &what, api.create(&params, &pod)).await;
    let refusal = result.as_ref().err().and_then(apply::Error::refusal);
    if refusal.is_some_and(|text| text.contains(disk::RESOURCE)) && disk::remove_default_request(&mut pod) {
        return write(&context.leadership, &what, api.create(&params, &pod)).await;
    }
    result
}

/// Returns whether no node has the disk space that the pod requests by default. A kubelet without root offers none.
pub(super) fn lacks_default_disk_space(pod: &Pod) -> bool {
    let view = PodView(pod);
    let lacks_space = view.is_unschedulable() && view.scheduler_message().contains(disk::RESOURCE);

    lacks_space && disk::remove_default_request(&mut pod.clone())
}
