//! The leader's cache of Kubernetes objects, kept up to date by one watch for each kind.
//!
//! Objects are stored as JSON text, which takes a fraction of the memory of parsed objects. For kinds whose watch
//! carries only metadata, the content of an object is stored when it is read, and dropped when the object changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    pin::pin,
    sync::Arc,
};

use futures_util::TryStreamExt;
use kube::{
    Api, Resource, ResourceExt,
    api::ObjectMeta,
    runtime::{watcher, watcher::Event},
};
use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};

/// Number of objects in one page of a list, which bounds the memory that is needed to parse it.
pub(super) const PAGE_SIZE: u32 = 100;

struct Entry {
    /// The fields of the metadata that identify the object and its owner.
    meta: ObjectMeta,
    content: Option<Arc<str>>,
}

/// The objects of one kind, by namespace and name.
type Objects = BTreeMap<(String, String), Entry>;

#[derive(Default)]
struct Kind {
    objects: Objects,
    /// Whether the watch is running, so that `objects` is up to date. If not, reads bypass `objects`, which is kept
    /// only to find out what has changed once the kind has been listed again.
    is_current: bool,
}

/// The watched objects, by the plural name of their kind.
#[derive(Default)]
pub struct WatchCache(Mutex<BTreeMap<String, Kind>>);

/// Returns the plural name of an API's kind.
pub fn plural<K: Resource>(api: &Api<K>) -> &str {
    api.resource_url().rsplit('/').next().unwrap_or_default()
}

fn key(meta: &ObjectMeta) -> (String, String) {
    (meta.namespace.clone().unwrap_or_default(), meta.name.clone().unwrap_or_default())
}

/// Returns whether labels match a selector whose terms have the forms `key=value`, `key!=value`, `key` and `!key`.
pub(crate) fn matches(meta: &ObjectMeta, selector: &str) -> bool {
    let label = |key: &str| meta.labels.as_ref().and_then(|labels| labels.get(key)).map(String::as_str);
    selector.split_terminator(',').all(|term| match (term.split_once('='), term.strip_prefix('!')) {
        (Some((key, value)), _) => match key.strip_suffix('!') {
            Some(key) => label(key) != Some(value),
            None => label(key) == Some(value),
        },
        (None, Some(key)) => label(key).is_none(),
        (None, None) => label(term).is_some(),
    })
}

impl WatchCache {
    /// Returns the objects that match a label selector. Returns `None` if the caller must query the API server: the
    /// selector is unsupported, the watch is not running, or only the metadata of a matching object is cached.
    pub(super) fn list<K: Resource + DeserializeOwned>(&self, api: &Api<K>, selector: &str) -> Option<Vec<K>> {
        let contents = self.select(api, selector, |entry| entry.content.clone())?;
        contents.into_iter().map(|content| serde_json::from_str(&content?).ok()).collect()
    }

    /// Returns whether the cache would answer this list with other versions of the objects than `fresh`.
    pub(super) fn differs<K: Resource>(&self, api: &Api<K>, selector: &str, fresh: &[K]) -> bool {
        let fresh: BTreeSet<_> = fresh.iter().map(ResourceExt::resource_version).collect();
        let cached = self.select(api, selector, |entry| entry.meta.resource_version.clone());
        cached.is_some_and(|cached| BTreeSet::from_iter(cached) != fresh)
    }

    fn select<K: Resource, T>(&self, api: &Api<K>, selector: &str, pick: impl Fn(&Entry) -> T) -> Option<Vec<T>> {
        let is_unsupported = selector.contains(['(', ' ']) || selector.contains("==");
        if is_unsupported {
            return None;
        }

        let kinds = self.0.lock();
        let namespace = api.namespace()?;
        let kind = kinds.get(plural(api)).filter(|kind| kind.is_current)?;

        let objects = kind.objects.range((namespace.to_owned(), String::new())..);
        let entries = objects.take_while(|(key, _)| key.0 == namespace).map(|(_, entry)| entry);
        Some(entries.filter(|entry| matches(&entry.meta, selector)).map(pick).collect())
    }

    /// Returns an object if it is cached. `None` does not mean that the object is missing from the cluster, because the
    /// watch covers only objects with certain labels.
    pub(super) fn get<K: Resource + DeserializeOwned>(&self, api: &Api<K>, name: &str) -> Option<K> {
        let key = (api.namespace().unwrap_or_default().to_owned(), name.to_owned());
        let content = self.0.lock().get(plural(api)).filter(|kind| kind.is_current)?.objects.get(&key)?.content.clone();
        serde_json::from_str(&content?).ok()
    }

    /// Returns the resource version of an object, or `Some(None)` if the watch is running and has reported no such
    /// object.
    pub(super) fn version<K: Resource>(&self, api: &Api<K>, name: &str) -> Option<Option<String>> {
        let key = (api.namespace().unwrap_or_default().to_owned(), name.to_owned());
        let kinds = self.0.lock();
        let kind = kinds.get(plural(api)).filter(|kind| kind.is_current)?;
        Some(kind.objects.get(&key).and_then(|entry| entry.meta.resource_version.clone()))
    }

    /// Adds the content of an object that was read from the API server to its cache entry. Does nothing unless the
    /// entry has the same resource version and holds only metadata.
    pub(super) fn complete<K: Resource + Serialize>(&self, api: &Api<K>, object: &K) {
        let mut kinds = self.0.lock();
        let entry = kinds.get_mut(plural(api)).and_then(|kind| kind.objects.get_mut(&key(object.meta())));
        let incomplete =
            entry.filter(|one| one.content.is_none() && one.meta.resource_version == object.resource_version());
        if let Some(entry) = incomplete {
            entry.content = serde_json::to_string(object).ok().map(Arc::from);
        }
    }

    /// Lists and watches one kind until the list or the watch fails. `content` returns the text to store for an object.
    /// `changed` is called for each change, and any read that it triggers sees the updated cache.
    pub async fn watch<K>(
        &self,
        api: &Api<K>,
        config: watcher::Config,
        content: impl Fn(K) -> Option<String>,
        changed: impl Fn(&ObjectMeta),
    ) -> watcher::Result<()>
    where
        K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    {
        let entry = |object: K| {
            let meta = ObjectMeta { annotations: None, managed_fields: None, ..object.meta().clone() };
            (key(&meta), Entry { meta, content: content(object).map(Arc::from) })
        };
        let mut events = pin!(watcher(api.clone(), config.page_size(PAGE_SIZE)));
        let mut listed = Objects::new();

        loop {
            let event = events.try_next().await;

            // `changed` is called with this lock held, so a reader that reacts to it waits until the change is stored.
            let mut kinds = self.0.lock();
            let kind = kinds.entry(plural(api).to_owned()).or_default();
            kind.is_current &= matches!(event, Ok(Some(Event::Apply(_) | Event::Delete(_))));

            match event? {
                None => return Ok(()),
                Some(Event::Init) => listed.clear(),
                Some(Event::InitApply(object)) => listed.extend([entry(object)]),
                Some(Event::InitDone) => {
                    let mut before = std::mem::replace(&mut kind.objects, std::mem::take(&mut listed));
                    kind.is_current = true;

                    for (key, entry) in &kind.objects {
                        if before.remove(key).is_none_or(|old| old.meta != entry.meta) {
                            changed(&entry.meta);
                        }
                    }
                    before.values().for_each(|deleted| changed(&deleted.meta));
                }
                Some(Event::Apply(object)) => {
                    changed(object.meta());
                    kind.objects.extend([entry(object)]);
                }
                Some(Event::Delete(object)) => {
                    changed(object.meta());
                    kind.objects.remove(&key(object.meta()));
                }
            }
        }
    }
}
