//! Requests to the API server. Each has a timeout, and only the leader writes.

pub(crate) mod drift;
mod error;
mod live;
pub(crate) mod merge_patch;
mod objects;
pub mod ownership;
mod write;

use std::time::Duration;

use kube::{
    Api, Client, Resource,
    api::{PatchParams, PostParams},
    core::NamespaceResourceScope,
};

pub use self::{error::Error, live::LiveObjects};
pub(crate) use self::{
    error::Refusals,
    objects::{Change, apply, changes, delete_owned, delete_pod, prune},
    write::{Target, Write},
};
use crate::lease::Leadership;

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
        Ok(result) => result.map_err(|cause| Error::Api { what: what.to_owned(), cause: Box::new(cause) }),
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
    match leadership.write(TIMEOUT, write).await {
        Ok(result) => result.map_err(|cause| Error::Api { what: what.to_owned(), cause: Box::new(cause) }),
        Err(source) => Err(Error::Refused { what: what.to_owned(), source }),
    }
}

/// Sends a command to a pod and returns the pod's response. As with [`write()`], the command has a timeout and is sent
/// only if this replica is the leader.
pub(crate) async fn command_pod<T>(
    leadership: &Leadership,
    what: &str,
    request: impl Future<Output = T>,
) -> Result<T, Error> {
    leadership.write(TIMEOUT, request).await.map_err(|source| Error::Refused { what: what.to_owned(), source })
}
