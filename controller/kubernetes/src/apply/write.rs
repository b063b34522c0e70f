//! One write to the API server, as a value.

use controller_api::{JitsiShard, MANAGER};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ApiResource, DeleteParams, DynamicObject, ObjectMeta, Patch, PatchParams, Preconditions},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{Error, creating, drift, patching, read, write};
use crate::lease::Leadership;

/// The object that a write changes.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) resource: ApiResource,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Target {
    pub(crate) fn new(resource: ApiResource, meta: &ObjectMeta) -> Self {
        let [namespace, name] = [&meta.namespace, &meta.name].map(|text| text.clone().unwrap_or_default());
        Self { resource, namespace, name }
    }

    pub(crate) fn of<K: Resource<DynamicType = ()>>(object: &K) -> Self {
        Self::new(ApiResource::erase::<K>(&()), object.meta())
    }

    pub(crate) fn api(&self, client: &Client) -> Api<DynamicObject> {
        Api::namespaced_with(client.clone(), &self.namespace, &self.resource)
    }

    /// Returns the object that the API server would store if the controller applied this document.
    pub(super) async fn dry_run(&self, client: &Client, document: &Value) -> Result<Value, Error> {
        let what = format!("apply {} {} in a dry run", self.resource.kind, self.name);
        let params = PatchParams::apply(MANAGER).force().dry_run();
        Ok(json!(read(&what, self.api(client).patch(&self.name, &params, &Patch::Apply(document))).await?))
    }
}

#[derive(Clone, Debug)]
enum Request {
    Create(Value),
    Merge(Value),
    /// A server-side apply of a shard as the controller, which accepts the changes that admission makes.
    ApplyShard(Value),
    /// A server-side apply as another field manager, which conflicts if a field has changed.
    Share(Value, &'static str),
    /// A server-side apply of the status, as the given field manager.
    Status(Value, &'static str),
    Delete(Preconditions),
}

/// A write that has been decided but not sent.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    /// The operation, for errors and the log, such as "delete Pod a".
    what: String,
    pub(crate) target: Target,
    request: Request,
    /// The resourceVersion that the object must still have.
    pub(crate) version: Option<String>,
    /// Replaces the grace period of a pod that is deleted, in seconds.
    grace_period: Option<u32>,
    is_harmless: fn(&Error) -> bool,
}

impl Write {
    fn new(verb: &str, target: Target, request: Request) -> Self {
        let what = format!("{verb} {} {}", target.resource.kind, target.name);
        Self { what, target, request, version: None, grace_period: None, is_harmless: |_| false }
    }

    pub(crate) fn create<K: Resource<DynamicType = ()> + Serialize>(object: &K) -> Self {
        Self::new("create", Target::of(object), Request::Create(json!(object)))
    }

    /// Returns a JSON merge patch. `verb` completes the phrase "refuses to".
    pub(crate) fn merge(verb: &str, target: Target, patch: Value) -> Self {
        Self::new(verb, target, Request::Merge(patch))
    }

    pub(crate) fn apply_shard(target: Target, document: Value) -> Self {
        Self::new("apply", target, Request::ApplyShard(document))
    }

    /// Makes `manager` a further owner of the document's fields.
    pub(crate) fn share(verb: &str, target: Target, document: Value, manager: &'static str) -> Self {
        Self::new(verb, target, Request::Share(document, manager))
    }

    /// Applies the status. If the resource has been deleted, its status no longer matters.
    pub(crate) fn status(target: Target, uid: Option<&str>, status: &impl Serialize, manager: &'static str) -> Self {
        let ApiResource { api_version, kind, .. } = &target.resource;
        let mut document =
            json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": target.name}, "status": status});
        if let Some(uid) = uid {
            document["metadata"]["uid"] = json!(uid);
        }

        Self::new("write the status of", target, Request::Status(document, manager)).ignoring(Error::is_not_found)
    }

    /// Deletes an object. The UID protects a newer object with the same name.
    pub(crate) fn delete(target: Target, uid: Option<String>) -> Self {
        let preconditions = Preconditions { uid, resource_version: None };
        Self::new("delete", target, Request::Delete(preconditions)).ignoring(Error::is_not_found)
    }

    /// Makes the write fail with a conflict if the object has changed since it was read.
    pub(crate) fn unless_changed(self, meta: &ObjectMeta) -> Self {
        Self { version: meta.resource_version.clone(), ..self }
    }

    /// Makes a deletion end the pod within this many seconds, even if it is already terminating.
    pub(crate) fn within(self, seconds: u32) -> Self {
        Self { grace_period: Some(seconds), ..self }
    }

    /// Treats the errors that pass this test as success.
    pub(crate) fn ignoring(self, is_harmless: fn(&Error) -> bool) -> Self {
        Self { is_harmless, ..self }
    }

    /// Sends the write, provided that this replica is the leader. Returns the object's new resourceVersion.
    pub(crate) async fn send(&self, client: &Client, leadership: &Leadership) -> Result<Option<String>, Error> {
        match self.request(&self.target.api(client), leadership).await {
            Err(error) if (self.is_harmless)(&error) => Ok(None),
            result => result,
        }
    }

    /// Returns the shard that the API server would store, if this write applies one.
    pub(crate) async fn dry_run(&self, client: &Client) -> Result<Option<Value>, Error> {
        let Request::ApplyShard(document) = &self.request else { return Ok(None) };
        self.target.dry_run(client, document).await.map(Some)
    }

    pub(crate) fn is_deletion(&self) -> bool {
        matches!(self.request, Request::Delete(_))
    }

    async fn request(&self, api: &Api<DynamicObject>, leadership: &Leadership) -> Result<Option<String>, Error> {
        let (what, name) = (&self.what, &self.target.name);

        let response = match &self.request {
            Request::Create(object) => {
                let create = async {
                    let object = serde_json::from_value(object.clone()).map_err(kube::Error::SerdeError)?;
                    api.create(&creating(MANAGER), &object).await
                };
                write(leadership, what, create).await?
            }
            Request::Merge(patch) => {
                let patch = Patch::Merge(self.with_version(patch));
                write(leadership, what, api.patch(name, &patching(MANAGER), &patch)).await?
            }
            Request::ApplyShard(document) => {
                let (params, patch) = (PatchParams::apply(MANAGER).force(), Patch::Apply(self.with_version(document)));
                let response = write(leadership, what, api.patch(name, &params, &patch)).await?;

                // The plan compares the parsed shard, in which some fields are written differently.
                let live = response.clone().try_parse::<JitsiShard>().map_or_else(|_| json!(response), |it| json!(it));
                drift::accept(api, leadership, &live, document).await?;
                response
            }
            Request::Share(document, manager) => {
                write(leadership, what, api.patch(name, &PatchParams::apply(manager), &Patch::Apply(document))).await?
            }
            Request::Status(document, manager) => {
                let (params, patch) = (PatchParams::apply(manager).force(), Patch::Apply(self.with_version(document)));
                write(leadership, what, api.patch_status(name, &params, &patch)).await?
            }
            Request::Delete(preconditions) => {
                let preconditions = Preconditions { resource_version: self.version.clone(), ..preconditions.clone() };
                let mut params = DeleteParams::background().preconditions(preconditions);
                params.grace_period_seconds = self.grace_period;
                write(leadership, what, api.delete(name, &params)).await?;
                return Ok(None);
            }
        };
        Ok(response.resource_version())
    }

    fn with_version(&self, document: &Value) -> Value {
        let mut document = document.clone();
        // The API server rejects a null resourceVersion.
        if let Some(version) = &self.version {
            document["metadata"]["resourceVersion"] = json!(version);
        }
        document
    }

    /// Describes the write for the log, unless it only updates a status.
    pub(crate) fn log_text(&self) -> Option<&str> {
        (!matches!(self.request, Request::Status(..))).then_some(&self.what)
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;

    use super::*;

    #[test]
    fn resource_version_is_omitted_without_precondition() {
        let patch = json!({"metadata": {"finalizers": []}});
        let write = Write::merge("patch", Target::of(&Pod::default()), patch.clone());
        assert_eq!(write.with_version(&patch), patch);

        let write = write.unless_changed(&ObjectMeta { resource_version: Some("7".to_owned()), ..Default::default() });
        assert_eq!(write.with_version(&patch), json!({"metadata": {"finalizers": [], "resourceVersion": "7"}}));
    }
}
