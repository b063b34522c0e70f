//! Writes to the API server: applies objects that differ from the desired state, and deletes those that are no longer
//! desired.
//!
//! An object is applied only if one of our fields differs, or if the desired object has changed since the last apply
//! (its checksum is stored in an annotation). As a result, a repeated reconcile writes nothing, manual changes to our
//! fields are reverted, and fields of other managers are preserved. [`drift`] has the exceptions.

pub(crate) mod drift;
mod error;
mod live;
pub mod ownership;
mod refusals;

use std::time::Duration;

use controller_api::MANAGER;
use controller_objects::{
    build::{self, Object},
    contains::contains,
};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions},
    core::{GroupVersionKind, NamespaceResourceScope},
};
use serde_json::{Value, json};

pub(crate) use self::refusals::Refusals;
pub use self::{error::Error, live::LiveObjects};
use crate::{kube_client::pass, lease::Leadership};

/// Field manager for status updates.
pub(crate) const STATUS_MANAGER: &str = "roompin-controller-status";
/// Annotation that stores the checksum of the last applied object.
pub const CHECKSUM: &str = "apps.jit.si/applied";
/// Timeout for each request to the API server.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the parameters for creating an object as the given field manager.
#[must_use]
pub(crate) fn creating(manager: &str) -> PostParams {
    PostParams { field_manager: Some(manager.to_owned()), ..PostParams::default() }
}

/// Returns the parameters for patching an object as the given field manager, without server-side apply.
#[must_use]
pub(crate) fn patching(manager: &str) -> PatchParams {
    PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() }
}

/// Returns an `Api` for one namespace, or for all namespaces if `namespace` is `None`.
#[must_use]
pub fn scoped<K>(client: &Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// Runs a read request with a timeout.
///
/// # Errors
/// Fails if the request fails or times out.
pub async fn read<T>(what: &str, read: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
    match tokio::time::timeout(TIMEOUT, read).await {
        Ok(result) => result.map_err(|source| Error::Api { what: what.to_owned(), source: Box::new(source) }),
        Err(_) => Err(Error::Slow(what.to_owned())),
    }
}

/// Runs a write request with a timeout, provided that this replica is the leader.
///
/// # Errors
/// Fails if this replica is not the leader, or if the request fails or times out.
pub async fn write<T>(
    leadership: &Leadership,
    what: &str,
    write: impl Future<Output = kube::Result<T>>,
) -> Result<T, Error> {
    pass::restart_if_cached().await;
    send(leadership, what, write).await
}

/// Like [`write()`], but also sends the request during a cached pass (a reconcile that reads from the watch cache).
/// Because the cache may be stale, the request must have the resourceVersion of its object as a precondition, and must
/// only publish what was polled from a pod.
pub(crate) async fn write_report<T>(
    leadership: &Leadership,
    what: &str,
    write: impl Future<Output = kube::Result<T>>,
) -> Result<T, Error> {
    let result = send(leadership, what, write).await;
    if result.as_ref().is_err_and(Error::is_gone) {
        pass::restart_if_cached().await;
    }
    result
}

/// Sends a command to a pod and returns the pod's response. As with [`write()`], the command has a timeout and is sent
/// only if this replica is the leader.
pub(crate) async fn command_pod<T>(
    leadership: &Leadership,
    what: &str,
    request: impl Future<Output = T>,
) -> Result<T, Error> {
    pass::restart_if_cached().await;
    leadership.write(TIMEOUT, request).await.map_err(|source| Error::Refused { what: what.to_owned(), source })
}

async fn send<T>(
    leadership: &Leadership,
    what: &str,
    write: impl Future<Output = kube::Result<T>>,
) -> Result<T, Error> {
    match leadership.write(TIMEOUT, write).await {
        Ok(result) => result.map_err(|source| Error::Api { what: what.to_owned(), source: Box::new(source) }),
        Err(source) => Err(Error::Refused { what: what.to_owned(), source }),
    }
}

/// Returns the document to apply for an object, with its checksum added as an annotation.
#[must_use]
pub(crate) fn stamped(object: &Object) -> Value {
    let mut document = object.document();
    let checksum = build::checksum(&document);

    if let Some(annotations) = document["metadata"]
        .as_object_mut()
        .map(|meta| meta.entry("annotations").or_insert_with(|| json!({})))
        .and_then(Value::as_object_mut)
    {
        annotations.insert(CHECKSUM.to_owned(), json!(checksum));
    }
    document
}

/// The live and the desired document of an object that must be applied.
struct Change {
    live: Value,
    desired: Value,
}

impl Change {
    /// Returns the change to apply for `object`, or `None` if the live object needs no update.
    fn of(object: &Object, all: &LiveObjects) -> Option<Self> {
        let existing = all.get(&object.kind(), object.name());
        let live = json!(existing);

        let mut desired = stamped(object);
        if existing.is_some_and(|existing| ownership::is_released(&existing.metadata)) {
            desired["metadata"].as_object_mut().map(|metadata| metadata.remove("ownerReferences"));
        }
        if contains(&live, &desired) {
            return None;
        }

        if all.has_calls {
            drift::defer_repair(&live, &mut desired);
        }
        (!drift::is_in_effect(&live, &desired)).then_some(Self { live, desired })
    }
}

/// Applies the objects that differ from their live state, and returns how many were written.
///
/// # Errors
/// Fails if an object cannot be written. If the API server rejected it, the remaining objects are still applied.
pub async fn apply(
    client: &Client,
    leadership: &Leadership,
    live: &LiveObjects,
    objects: &[&Object],
) -> Result<usize, Error> {
    let mut written = 0;
    let mut refusals = Refusals::default();

    // If another application's object has one of our names, existing objects are updated but no new ones are created,
    // because a new pod or RoleBinding could refer to that application's object.
    let may_create = refusals.keep(ownership::check_names(client, live, objects).await)?.is_some();

    for object in objects {
        let kind = object.gvk();
        let name = object.name();
        let Some(change) = Change::of(object, live).filter(|change| may_create || !change.live.is_null()) else {
            continue;
        };

        let resource = ApiResource::from_gvk(&kind);
        let namespace = object.meta().namespace.as_deref().unwrap_or_default();
        let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, &resource);
        let params = PatchParams {
            field_validation: Some(kube::api::ValidationDirective::Strict),
            ..PatchParams::apply(MANAGER).force()
        };
        let what = format!("apply {} {name}", kind.kind);
        tracing::debug!(kind = kind.kind, name, "apply");

        let body = drift::request_body(&change.live, &change.desired);
        if live.has_calls && drift::would_admission_restart(&api, &change.live, &body).await {
            tracing::info!(kind = kind.kind, name, "deferring a change, because admission would restart the pods");
            continue;
        }

        let patch = Patch::Apply(body);
        let result = write(leadership, &what, api.patch(name, &params, &patch)).await;
        // A RoleBinding fails with "not found" if its Role was deleted after being listed, which happens when their
        // owner is deleted. If the owner still exists, the next reconcile recreates both objects.
        if matches!(object, Object::RoleBinding(_)) && result.as_ref().is_err_and(Error::is_not_found) {
            continue;
        }
        let Some(response) = refusals.keep(result)? else { continue };

        written += 1;
        refusals.keep(drift::accept(&api, leadership, &response, &change.desired).await)?;
    }

    refusals.end().map(|()| written)
}

/// Deletes the objects that this owner controls and that are not in `keep`. Returns how many were deleted.
///
/// Secrets stay until their owner is deleted. Their values cannot be built again, and pods of an earlier spec or of
/// another release may still need them.
///
/// # Errors
/// Fails if an object cannot be deleted.
pub(crate) async fn prune(
    client: &Client,
    leadership: &Leadership,
    live: &LiveObjects,
    owner_uid: &str,
    keep: &[&Object],
) -> Result<usize, Error> {
    let is_kept =
        |kind: &str, name: &str| kind == "Secret" || keep.iter().any(|one| one.kind() == kind && one.name() == name);
    delete_owned(client, leadership, live, owner_uid, is_kept).await
}

/// Deletes the objects that this owner controls, unless `is_kept` accepts their kind and name. Returns how many were
/// deleted.
pub(crate) async fn delete_owned(
    client: &Client,
    leadership: &Leadership,
    live: &LiveObjects,
    owner_uid: &str,
    is_kept: impl Fn(&str, &str) -> bool,
) -> Result<usize, Error> {
    let mut deleted = 0;
    for ((kind, name), object) in &live.objects {
        let ours =
            object.owner_references().iter().any(|owner| owner.controller == Some(true) && owner.uid == owner_uid);
        if is_kept(kind, name) || !ours || object.metadata.deletion_timestamp.is_some() {
            continue;
        }

        let Some(resource) = resource_of(object) else { continue };
        let api: Api<DynamicObject> =
            Api::namespaced_with(client.clone(), &object.namespace().unwrap_or_default(), &resource);
        // The UID precondition protects a newer object with the same name.
        let params = DeleteParams {
            preconditions: Some(Preconditions { uid: object.uid(), resource_version: None }),
            ..DeleteParams::background()
        };

        match write(leadership, &format!("delete {kind} {name}"), api.delete(name, &params)).await {
            Ok(_) => deleted += 1,
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }

    Ok(deleted)
}

fn resource_of(object: &DynamicObject) -> Option<ApiResource> {
    Some(ApiResource::from_gvk(&GroupVersionKind::try_from(object.types.as_ref()?).ok()?))
}

/// Deletes a pod with its own grace period, unless it has changed since it was read.
pub(crate) async fn delete_pod(client: &Client, leadership: &Leadership, pod: &Pod) -> Result<(), Error> {
    let api = Api::<Pod>::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let name = pod.name_any();
    let params = DeleteParams::default()
        .preconditions(Preconditions { uid: pod.uid(), resource_version: pod.resource_version() });

    match write(leadership, &format!("delete Pod {name}"), api.delete(&name, &params)).await {
        Err(error) if !error.is_gone() => Err(error),
        _ => Ok(()),
    }
}
