//! Finds the pod that a report is for, and verifies the report's source address.

use std::{net::IpAddr, sync::Arc};

use controller_api::{GroupKind, SHARD_LABEL};
use controller_objects::validate::Adoption;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, ResourceExt,
    core::SelectorExt,
    runtime::reflector::{ObjectRef, Store},
};

use super::{Refusal, Target, WebhookState};
use crate::{apply::read, observe::PodView};

/// Owner of a recorder pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecorderOwner {
    /// Created by this controller.
    Managed,
    /// Adopted from an existing Deployment.
    Adopted,
}

/// Returns the target pod if it is a recorder and the report comes from its address.
pub(super) async fn find(
    hooks: &WebhookState,
    target: &Target<'_>,
    peer: IpAddr,
) -> Result<(Arc<Pod>, RecorderOwner), Refusal> {
    let rest = &hooks.rest;
    let namespace = match (target.namespace, rest.namespace.as_deref()) {
        (Some(given), Some(managed)) if given != managed => return Err(Refusal::Namespace),
        (Some(given), _) => Some(given),
        (None, managed) => managed,
    };

    let Some(namespace) = namespace else {
        // The path has no namespace, so find the pod by name and source address.
        let named = |pod: &Pod| {
            pod.metadata.name.as_deref() == Some(target.pod) && PodView(pod).assigned_addresses().contains(&peer)
        };
        return stores(hooks)
            .find_map(|store| store.find(named))
            .ok_or(Refusal::Address)
            .and_then(|pod| verify_source(hooks, pod, peer));
    };

    let key = ObjectRef::new(target.pod).within(namespace);
    let cached = stores(hooks).find_map(|store| store.get(&key));
    let from_cache = cached.map_or(Err(Refusal::NoPod), |pod| verify_source(hooks, pod, peer));

    // The cache may lag. Query the API server in case the pod was just created or just got its address.
    let Err(refusal @ (Refusal::NoPod | Refusal::Address)) = from_cache else { return from_cache };
    if !hooks.rest.door.limits.allow_lookup(peer) {
        return Err(refusal);
    }

    let api: Api<Pod> = Api::namespaced(rest.client.clone(), namespace);
    let found = read("get a recorder", api.get_opt(target.pod)).await.map_err(|error| {
        tracing::warn!(%error, "cannot look up the pod for a webhook report");
        Refusal::ApiError
    })?;

    let from_api = found.map_or(Err(Refusal::NoPod), |pod| verify_source(hooks, Arc::new(pod), peer));
    if from_api.is_err() {
        hooks.rest.door.limits.suspend_lookups(peer);
    }
    from_api
}

fn stores(hooks: &WebhookState) -> impl Iterator<Item = &Store<Pod>> {
    [&hooks.rest.pods].into_iter().chain(&hooks.rest.adopted)
}

fn verify_source(hooks: &WebhookState, pod: Arc<Pod>, peer: IpAddr) -> Result<(Arc<Pod>, RecorderOwner), Refusal> {
    let recorder_owner = recorder_owner(&pod, hooks.rest.defaults.adoption.as_ref()).ok_or(Refusal::NotRecorder)?;
    if PodView(&pod).assigned_addresses().contains(&peer) { Ok((pod, recorder_owner)) } else { Err(Refusal::Address) }
}

/// Returns the recorder's owner, or `None` if the pod is neither one of this controller's recorders nor an adopted one.
pub(crate) fn recorder_owner(pod: &Pod, adoption: Option<&Adoption>) -> Option<RecorderOwner> {
    let labels = pod.labels();
    let view = PodView(pod);
    let recorder_kinds = [GroupKind::Jibri, GroupKind::SipJibri];
    let of_kind = recorder_kinds.iter().any(|kind| view.component() == Some(kind.as_str()));
    let owned = pod.owner_references().iter().any(|owner| owner.controller == Some(true) && owner.kind == "JitsiShard");
    let managed = view.label("app.kubernetes.io/managed-by") == Some("roompin-controller");

    let is_own_recorder = of_kind && owned && managed && labels.contains_key(SHARD_LABEL);
    if is_own_recorder {
        return Some(RecorderOwner::Managed);
    }
    adoption.filter(|adoption| adoption.selector.matches(labels)).map(|_| RecorderOwner::Adopted)
}
