//! Decides which objects to apply and to delete, and applies them.
//!
//! An object is applied only if one of our fields differs, or if the desired object has changed since the last apply
//! (its checksum is stored in an annotation). As a result, a repeated reconcile writes nothing, manual changes to our
//! fields are reverted, and fields of other managers are preserved. [`drift`] has the exceptions.

use std::collections::BTreeMap;

use controller_api::MANAGER;
use controller_objects::{
    build::{self, Object},
    contains::contains,
    model::Owner,
};
use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::OwnerReference};
use kube::{
    Client, ResourceExt,
    api::{ApiResource, ListParams, Patch, PatchParams, ValidationDirective},
};
use serde_json::{Value, json};

use super::{CHECKSUM, Error, LiveObjects, Refusals, Target, Write, drift, live::target_of, ownership, read, write};
use crate::lease::Leadership;

/// An object that differs from its desired state.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) target: Target,
    owner: Option<Owner>,
    /// The existing object, or null.
    pub(crate) live: Value,
    pub(crate) desired: Value,
    /// Whether the object's pods may carry calls.
    has_calls: bool,
}

impl Change {
    /// Returns the change to apply for `object`, or `None` if the live object needs no update.
    pub(super) fn of(object: &Object, all: &LiveObjects) -> Option<Self> {
        let existing = all.get(&object.kind(), object.name());
        let live = json!(existing);

        let mut desired = object.document();
        desired["metadata"]["annotations"][CHECKSUM] = json!(build::checksum(&desired));
        if existing.is_some_and(|existing| ownership::is_released(&existing.metadata)) {
            desired["metadata"].as_object_mut().map(|metadata| metadata.remove("ownerReferences"));
        }
        if contains(&live, &desired) {
            return None;
        }

        if all.has_calls {
            drift::defer_repair(&live, &mut desired);
        }
        if drift::is_in_effect(&live, &desired) {
            return None;
        }

        let owner = object.meta().owner_references.iter().flatten().next().cloned();
        let owner = owner.map(|OwnerReference { kind, name, uid, .. }| Owner { kind, name, uid });
        let target = Target::new(ApiResource::from_gvk(&object.gvk()), object.meta());
        Some(Self { target, owner, live, desired, has_calls: all.has_calls })
    }

    pub(crate) fn is_new(&self) -> bool {
        self.live.is_null()
    }

    /// Returns the object that the API server would store.
    pub(crate) async fn dry_run(&self, client: &Client) -> Result<Value, Error> {
        self.target.dry_run(client, &drift::request_body(&self.live, &self.desired)).await
    }

    async fn send(&self, client: &Client, leadership: &Leadership) -> Result<(), Error> {
        let Target { resource: ApiResource { kind, .. }, name, .. } = &self.target;
        let api = self.target.api(client);

        let body = drift::request_body(&self.live, &self.desired);
        if self.has_calls && drift::would_admission_restart(&api, &self.live, &body).await {
            tracing::info!(kind, name, "deferring a change, because admission would restart the pods");
            return Ok(());
        }

        let params =
            PatchParams { field_validation: Some(ValidationDirective::Strict), ..PatchParams::apply(MANAGER).force() };
        match write(leadership, &format!("apply {kind} {name}"), api.patch(name, &params, &Patch::Apply(body))).await {
            // The Role was deleted after being listed, which happens when their owner is deleted. If the owner still
            // exists, the next reconcile recreates both objects.
            Err(error) if kind == "RoleBinding" && error.is_not_found() => Ok(()),
            response => {
                let response = response?;
                tracing::info!(kind, name, "applied an object");
                drift::accept(&api, leadership, &json!(response), &self.desired).await
            }
        }
    }
}

/// Returns the changes that turn `live` into the `desired` objects, in the order of those.
pub(crate) fn changes(live: &LiveObjects, desired: &[&Object]) -> Vec<Change> {
    desired.iter().filter_map(|object| Change::of(object, live)).collect()
}

/// Applies the changes. If the API server rejects one, the others are still applied.
pub(crate) async fn apply(client: &Client, leadership: &Leadership, changes: &[Change]) -> Result<(), Error> {
    let mut refusals = Refusals::default();

    // If another application's object has one of our names, existing objects are updated but no new ones are created,
    // because a new pod or RoleBinding could refer to that application's object.
    let may_create = refusals.keep(check_names(client, changes).await)?.is_some();

    for change in changes.iter().filter(|change| may_create || !change.is_new()) {
        refusals.keep(change.send(client, leadership).await)?;
    }
    refusals.end()
}

/// Fails if an object of another owner or application has the name of a new object.
async fn check_names(client: &Client, changes: &[Change]) -> Result<(), Error> {
    let new: Vec<_> = changes.iter().filter(|change| change.is_new()).collect();

    let mut by_kind = BTreeMap::new();
    for Change { target, owner, .. } in &new {
        let kind = &target.resource.kind;
        if !by_kind.contains_key(kind) {
            // The controller's Role allows `list` for every kind, but not `get`.
            let mut params = ListParams::default();
            if new.iter().filter(|change| change.target.resource.kind == *kind).count() == 1 {
                params = params.fields(&format!("metadata.name={}", target.name));
            }
            let what = format!("list {}", target.resource.plural);
            by_kind.insert(kind, read(&what, target.api(client).list_metadata(&params)).await?);
        }

        let existing = by_kind[kind].iter().find(|existing| existing.name_any() == target.name);
        if existing.zip(owner.as_ref()).is_some_and(|(it, owner)| !ownership::belongs_to(&it.metadata, owner)) {
            return Err(Error::Foreign(format!("create {kind} {}", target.name)));
        }
    }
    Ok(())
}

/// Returns the deletions of the objects that this owner controls and that are not in `keep`.
///
/// Secrets stay until their owner is deleted. Their values cannot be built again, and pods of an earlier spec or of
/// another release may still need them.
pub(crate) fn prune(live: &LiveObjects, owner_uid: &str, keep: &[&Object]) -> Vec<Write> {
    let mut deletions = delete_owned(live, owner_uid);
    deletions.retain(|Write { target, .. }| {
        let kind = target.resource.kind.as_str();
        kind != "Secret" && !keep.iter().any(|one| one.kind() == kind && one.name() == target.name)
    });
    deletions
}

/// Returns the deletions of all objects that this owner controls.
pub(crate) fn delete_owned(live: &LiveObjects, owner_uid: &str) -> Vec<Write> {
    let is_controller = |owner: &OwnerReference| owner.controller == Some(true) && owner.uid == owner_uid;
    live.all()
        .filter(|object| object.owner_references().iter().any(is_controller))
        .filter(|object| object.metadata.deletion_timestamp.is_none())
        .filter_map(|object| Some(Write::delete(target_of(object)?, object.uid())))
        .collect()
}

/// Deletes a pod with its own grace period, unless it has changed since it was read.
pub(crate) fn delete_pod(pod: &Pod) -> Write {
    Write::delete(Target::of(pod), pod.uid()).unless_changed(&pod.metadata).ignoring(Error::is_gone)
}
