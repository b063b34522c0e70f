//! The objects that exist in the cluster.

use std::collections::BTreeMap;

use controller_api::MANAGER;
use controller_objects::{model::Owner, resources::object::Object};
use futures_util::{StreamExt, TryStreamExt, stream};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject},
    core::{GroupVersionKind, TypeMeta},
};

use super::{Change, Error, Target, ownership};
use crate::kube_client::reader::Reader;

/// Maximum number of concurrent list requests in one reconcile.
const MAX_CONCURRENT_LISTS: usize = 6;

/// The existing Kubernetes objects of one `Jitsi` or `JitsiShard`, indexed by kind and name.
#[derive(Clone, Debug, Default)]
pub struct LiveObjects {
    objects: BTreeMap<(String, String), DynamicObject>,
    /// Whether the workloads may carry calls. If so, reverting another program's change must not restart them.
    pub(crate) has_calls: bool,
    /// The message with which the API server refuses the pods of a StatefulSet, by the StatefulSet's name.
    pub(crate) refused_pods: BTreeMap<String, String>,
}

impl LiveObjects {
    /// Lists all objects of the given kinds that match the label selector, regardless of their owner.
    ///
    /// # Errors
    /// Fails if any list fails, because an incomplete result would make existing objects look absent.
    pub async fn list(
        reader: &Reader,
        namespace: &str,
        kinds: &[GroupVersionKind],
        selector: &str,
    ) -> Result<Self, Error> {
        let lists = stream::iter(kinds.iter().cloned().map(|kind| async move {
            let resource = ApiResource::from_gvk(&kind);
            let api: Api<DynamicObject> = Api::namespaced_with(reader.client.clone(), namespace, &resource);
            let mut list = reader.list(&api, selector).await?;

            // The API server omits `apiVersion` and `kind` from list items.
            let types = TypeMeta { api_version: resource.api_version.clone(), kind: resource.kind.clone() };
            for object in &mut list {
                object.types = Some(types.clone());
                reader.remember(&api, object);
            }
            Ok::<_, Error>((kind.kind, list))
        }));
        let lists: Vec<_> = lists.buffer_unordered(MAX_CONCURRENT_LISTS).try_collect().await?;

        let objects = lists
            .into_iter()
            .flat_map(|(kind, list)| list.into_iter().map(move |object| ((kind.clone(), object.name_any()), object)));
        Ok(Self { objects: objects.collect(), ..Self::default() })
    }

    /// Removes the controller's own entries from each object's `managedFields`. No reconcile reads these entries, and
    /// every comparison would copy them.
    pub(crate) fn trimmed(mut self) -> Self {
        for entries in self.objects.values_mut().filter_map(|object| object.metadata.managed_fields.as_mut()) {
            entries.retain(|entry| entry.manager.as_deref() != Some(MANAGER));
        }
        self
    }

    /// Fetches by name each of `objects` that was missing from the list results. Such an object may exist without its
    /// labels, and treating it as absent could, for example, regenerate its passwords.
    ///
    /// # Errors
    /// Fails if a request fails.
    pub(crate) async fn look_for(
        &mut self,
        reader: &Reader,
        namespace: &str,
        objects: &[(GroupVersionKind, String)],
    ) -> Result<(), Error> {
        for (kind, name) in objects {
            if self.get(&kind.kind, name).is_some() {
                continue;
            }

            let api: Api<DynamicObject> =
                Api::namespaced_with(reader.client.clone(), namespace, &ApiResource::from_gvk(kind));
            // An object is created only after a fresh observation, which looks for it.
            if !reader.is_absent_from_cache(&api, name)
                && let Some(found) = reader.get(&api, name).await?
            {
                self.objects.insert((kind.kind.clone(), name.clone()), found);
            }
        }

        Ok(())
    }

    /// Drops the objects that do not belong to `owner` from this collection, even if their names or labels match.
    /// Nothing is deleted in the cluster.
    pub(crate) fn retain_own(&mut self, owner: &Owner) {
        self.objects.retain(|_, object| ownership::belongs_to(&object.metadata, owner));
    }

    /// Returns all objects.
    pub(crate) fn all(&self) -> impl Iterator<Item = &DynamicObject> {
        self.objects.values()
    }

    /// Returns whether the object exists in its desired state.
    pub(crate) fn is_applied(&self, object: &Object) -> bool {
        Change::of(object, self).is_none()
    }

    /// Returns the object with this kind and name.
    #[must_use]
    pub fn get(&self, kind: &str, name: &str) -> Option<&DynamicObject> {
        self.objects.get(&(kind.to_owned(), name.to_owned()))
    }

    /// Returns the object with this kind and name, deserialised as `K`.
    #[must_use]
    pub(crate) fn typed<K: serde::de::DeserializeOwned>(&self, kind: &str, name: &str) -> Option<K> {
        serde_json::from_value(serde_json::to_value(self.get(kind, name)?).ok()?).ok()
    }

    /// Returns all objects of a kind.
    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a DynamicObject> {
        self.objects.iter().filter(move |((other, _), _)| other == kind).map(|(_, object)| object)
    }
}

/// Returns the target for a write to an existing object.
pub(super) fn target_of(object: &DynamicObject) -> Option<Target> {
    let kind = GroupVersionKind::try_from(object.types.as_ref()?).ok()?;
    Some(Target::new(ApiResource::from_gvk(&kind), &object.metadata))
}
